//! `BLPOP` and the other commands that wait for an element. Lock clients push such an element, called a signal here, to wake a waiter.
//!
//! No signal is missed, a client that has left takes none, and one signal costs a node few requests however many clients wait.
//! Waiters aren't ordered: the first whose transaction is committed gets the signal.

use super::pushes::{KeyChanges, watch_changes};
use super::{Hangup, RedisConnection, Served, Unanswered, until};
use crate::Keys;
use crate::redis::answer::RedisAnswer;
use crate::redis::command::{KeyCommand, awaited};
use crate::redis::fault::CommandFault;
use crate::redis::job::KeyJob;
use crate::redis::limits::{AWAITED_MAX, EVENTS_AT_ONCE_MAX};
use bytes::Bytes;
use futures::stream::SelectAll;
use futures::{FutureExt as _, StreamExt as _};
use kunci_core::key::{KeyEvent, KeySelection};
use kunci_types::ResourceName;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::unconstrained;
use tokio::time::Instant;

/// How often a client asks again for a closed list. No event of a key tells of an opening.
const CLOSED_RETRY_EVERY: Duration = Duration::from_millis(500);

/// The lists that one client waits for.
#[derive(Default)]
struct AwaitedLists {
    events: SelectAll<KeyChanges>,
    /// The lists that were written since the last attempt to pop, and not deleted since.
    filled: BTreeSet<ResourceName>,
}

impl AwaitedLists {
    async fn note_change(&mut self) -> Result<(), Hangup> {
        match self.events.next().await.flatten().ok_or(Hangup::WatchEnded)? {
            KeyEvent { after: Some(key), .. } if key.value.form().is_signal() => self.filled.insert(key.name),
            KeyEvent { before, .. } => before.is_some_and(|key| self.filled.remove(&key.name)),
        };
        Ok(())
    }

    /// Takes the changes that have arrived, and returns whether a list may have a signal by them.
    fn take_signal_hint(&mut self) -> Result<bool, Hangup> {
        for _ in 0..EVENTS_AT_ONCE_MAX {
            let Some(noted) = unconstrained(self.note_change()).now_or_never() else { break };
            noted?;
        }
        Ok(!std::mem::take(&mut self.filled).is_empty())
    }
}

/// Ends when a lock that a closure has just kept from the client is open. That lock may be free, so that no release will send a signal.
async fn opening(keys: Arc<dyn Keys>, closed: Option<ResourceName>) {
    let Some(name) = closed else { return std::future::pending().await };
    while keys.is_closed(&name) {
        kunci_process::sleep(CLOSED_RETRY_EVERY).await;
    }
}

impl RedisConnection {
    pub(super) async fn pop_waiting(&mut self, command: &'static KeyCommand, words: &[Bytes]) -> Served {
        command.check(words)?;
        let (keys, longest) = awaited(command.effect, words)?;
        let deadline = longest.map(|longest| kunci_process::now() + longest);
        if keys.len() > AWAITED_MAX {
            return Err(CommandFault::refused(format_args!(
                "a command waits for at most {AWAITED_MAX} keys"
            ))
            .into());
        }
        // The watches begin before the first attempt to pop, so no push in between is missed.
        let mut lists = AwaitedLists::default();
        for key in keys {
            let list = KeySelection::One(self.user.database.name(key)?);
            lists.events.push(watch_changes(&*self.user.keys, list, None).await?);
        }
        self.wire.flush().await?;
        let job = KeyJob::Command(command, words.to_vec());
        match self.pop_at_signal(&job, keys, lists, deadline).await {
            // What ends a watch, such as a move to another cell, usually refuses the command too, and its error says why.
            Err(Unanswered::Hangup(Hangup::WatchEnded)) if !self.stop.is_cancelled() => {
                match self.pop_when_open(&job, deadline).await? {
                    RedisAnswer::NilList => Err(Hangup::WatchEnded.into()),
                    answer => Ok(answer),
                }
            }
            served => served,
        }
    }

    async fn pop_at_signal(
        &mut self,
        job: &KeyJob,
        keys: &[Bytes],
        mut lists: AwaitedLists,
        deadline: Option<Instant>,
    ) -> Served {
        let server = self.user.server.clone();
        let mut opening = std::pin::pin!(opening(Arc::clone(&self.user.keys), self.closed_out_of.take()));
        let mut answer = self.pop_when_open(job, deadline).await?;
        while answer == RedisAnswer::NilList {
            let change = async {
                tokio::select! {
                    biased;
                    noted = lists.note_change() => Some(noted),
                    () = &mut opening => None,
                }
            };
            let Some(Some(noted)) = self.wait_for(change, deadline).await? else { break };
            noted?;
            if !lists.filled.is_empty() {
                let Some(_turn) =
                    self.wait_for(server.pop_turns.mutex_for(keys).lock_owned(), deadline).await?
                else {
                    break;
                };
                if lists.take_signal_hint()? {
                    self.user.keys.allow_late(true);
                    let popped = self.pop_when_open(job, deadline).await;
                    self.user.keys.allow_late(false);
                    answer = popped?;
                }
            }
        }
        Ok(answer)
    }

    /// Tries to pop once. If a closure refuses that, the client goes on waiting, as for an empty list.
    async fn pop_when_open(&mut self, job: &KeyJob, deadline: Option<Instant>) -> Served {
        loop {
            // Reads all pending input first, to notice a client that has closed the connection. It must not take a signal.
            while let Some(read) = unconstrained(self.wire.read()).now_or_never() {
                read?;
            }
            match self.decide_unless_closed(job).await? {
                Ok(RedisAnswer::Nil) => return Ok(RedisAnswer::NilList),
                Ok(answer) => return Ok(answer),
                Err(_)
                    if self.wait_for(kunci_process::sleep(CLOSED_RETRY_EVERY), deadline).await?.is_none() =>
                {
                    return Ok(RedisAnswer::NilList);
                }
                Err(_) => {}
            }
        }
    }

    /// Waits for the output of `awaited`; `None` at the deadline.
    async fn wait_for<F: Future>(
        &mut self,
        awaited: F,
        deadline: Option<Instant>,
    ) -> Result<Option<F::Output>, Hangup> {
        let mut awaited = std::pin::pin!(awaited);
        let mut cut_off = std::pin::pin!(self.user.server.sentinel.loses_quorum());
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(Hangup::NodeStops),
                () = &mut cut_off => return Err(Hangup::NoQuorum),
                () = until(deadline) => return Ok(None),
                // Polled before the client's input, so that a client can't hold its turn longer by sending bytes.
                output = &mut awaited => return Ok(Some(output)),
                read = self.wire.read() => read?,
            }
        }
    }
}
