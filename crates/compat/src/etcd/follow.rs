//! Follows the node's events for one watch of a client, and begins again where that loses no event.
//!
//! Go's recipes give up when a watch ends, and `Campaign` then leaves its key in the queue, where it blocks all later candidates.

use crate::etcd::call::{EtcdCall, outcome};
use crate::etcd::refusal;
use crate::{KeyWatch, ProtocolResult};
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use kunci_api::{Code, Problem};
use kunci_core::key::{KeyEvent, KeyOperation, KeyRange, KeySelection};
use kunci_types::Revision;
use std::time::Duration;

/// The pause before a busy node is asked for the watch again.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// What the node says about one watch.
pub(super) enum Heard {
    Event(Box<ProtocolResult<KeyEvent>>),
    Progress(Revision),
    Stopped,
}

struct FollowedWatch {
    call: EtcdCall,
    keys: KeySelection,
    /// Every event up to this revision was passed on.
    after: Revision,
    heard: BoxStream<'static, Heard>,
}

/// What is heard after a revision about a watch that the node has begun or refused.
pub(super) fn follow(
    call: EtcdCall,
    keys: KeySelection,
    after: Revision,
    begun: ProtocolResult<KeyWatch>,
) -> BoxStream<'static, Heard> {
    let watch = FollowedWatch { call, keys, after, heard: heard_of(begun) };
    stream::unfold(watch, async |mut watch| Some((watch.next().await?, watch))).boxed()
}

fn heard_of(begun: ProtocolResult<KeyWatch>) -> BoxStream<'static, Heard> {
    match begun {
        Ok(KeyWatch { events, progress, .. }) => {
            let events = events.map(Box::new).map(Heard::Event).chain(stream::iter([Heard::Stopped]));
            stream::select(events, progress.map(Heard::Progress)).boxed()
        }
        Err(problem) => stream::iter([Heard::Event(Box::new(Err(problem)))]).boxed(),
    }
}

impl FollowedWatch {
    async fn next(&mut self) -> Option<Heard> {
        loop {
            let heard = self.heard.next().await?;
            let reached = match &heard {
                Heard::Event(event) => match &**event {
                    Ok(event) => event.revision,
                    Err(problem) => match Box::pin(self.begin_again(problem.clone())).await {
                        Ok(()) => continue,
                        Err(problem) => return Some(Heard::Event(Box::new(Err(problem)))),
                    },
                },
                Heard::Progress(revision) => *revision,
                Heard::Stopped => self.after,
            };
            self.after = self.after.max(reached);
            return Some(heard);
        }
    }

    async fn begin_again(&mut self, problem: Box<Problem>) -> ProtocolResult<()> {
        let mut missed = None;
        if refusal::is_busy(&problem) {
            kunci_process::sleep(AGAIN_AFTER).await;
        } else if problem.code == Code::Compacted {
            missed = self.skip_lost_events(problem).await?;
        } else {
            return Err(problem);
        }
        let begun = self.call.keys.watch(self.keys.clone(), Some(self.after)).await;
        let missed = stream::iter(missed.map(Ok).map(Box::new).map(Heard::Event));
        self.heard = missed.chain(heard_of(begun)).boxed();
        Ok(())
    }

    /// Moves on to the newest revision if the watched key shows that no lost event was about it, or only its creation, which is
    /// then returned. Unlike etcd, a node loses events when it restarts.
    async fn skip_lost_events(&mut self, compacted: Box<Problem>) -> ProtocolResult<Option<KeyEvent>> {
        let KeySelection::One(_) = self.keys else { return Err(compacted) };
        let read = vec![KeyOperation::Range(KeyRange::of(self.keys.clone()))];
        let answer = self.call.insist(&self.call.transaction(vec![], read, vec![])).await?;
        let Ok((found, revision)) = outcome(answer) else { return Err(compacted) };
        // A restore may have set back a key without a session.
        let key = found.results.into_iter().flat_map(|result| result.keys).find(|key| key.session.is_some());
        let missed = match key.filter(|_| revision > self.after) {
            Some(key) if key.changed <= self.after => None,
            Some(key) if key.changed.get() == self.after.get() + 1 && key.version == 1 => {
                Some(KeyEvent { revision: key.changed, before: None, after: Some(key) })
            }
            _ => return Err(compacted),
        };
        self.after = revision;
        Ok(missed)
    }
}
