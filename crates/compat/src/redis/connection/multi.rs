//! `MULTI`, `EXEC`, `DISCARD` and `WATCH`. The queued commands become one job.

use super::pushes::{Push, PushSource};
use super::{RedisConnection, Served};
use crate::Keys;
use crate::redis::answer::RedisAnswer;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::job::KeyJob;
use crate::redis::limits::{COMMAND, QUEUED_MAX, WATCHED_MAX};
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _};
use kunci_core::key::KeySelection;
use kunci_types::{ResourceName, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Most transactions end sooner, and need no watch of the node's events.
const FOLLOW_AFTER: Duration = Duration::from_millis(50);

/// What a connection has prepared for its next `EXEC`.
#[derive(Default)]
pub(super) struct MultiState {
    /// Each name of `WATCH`, with the revision of its last change.
    watched: BTreeMap<ResourceName, u64>,
    absent: BTreeMap<ResourceName, AbsentKey>,
    queue: Option<MultiQueue>,
}

/// A watched name that had no key.
struct AbsentKey {
    /// It has got none up to this revision.
    until: watch::Receiver<Revision>,
    _follower: PushSource,
}

#[derive(Default)]
struct MultiQueue {
    jobs: Vec<KeyJob>,
    bytes: usize,
    /// A command was refused, so none will run.
    is_spoiled: bool,
}

/// Whether the command is carried out at once, also after `MULTI`.
pub(super) fn is_never_queued(name: &[u8]) -> bool {
    matches!(name, b"exec" | b"discard" | b"multi" | b"watch" | b"quit" | b"reset")
}

impl MultiState {
    pub(super) fn is_open(&self) -> bool {
        self.queue.is_some()
    }

    pub(super) fn open(&mut self) -> CommandResult {
        if self.is_open() {
            return Err(CommandFault::mistake("MULTI calls can not be nested"));
        }
        self.queue = Some(MultiQueue::default());
        Ok(RedisAnswer::OK)
    }

    /// Queues a job whose words took `bytes`.
    pub(super) fn queue(&mut self, job: CommandResult<KeyJob>, bytes: usize) -> CommandResult {
        let queue = self.queue.get_or_insert_default();
        queue.bytes = queue.bytes.saturating_add(bytes);
        let job =
            job.and_then(|job| match queue.jobs.len() < QUEUED_MAX && queue.bytes <= COMMAND.bytes_max {
                true => Ok(job),
                false => Err(CommandFault::refused(format_args!(
                    "too much after MULTI: expected at most {QUEUED_MAX} commands of {} bytes together",
                    COMMAND.bytes_max
                ))),
            });
        queue.is_spoiled |= job.is_err();
        queue.jobs.push(job?);
        Ok(RedisAnswer::status("QUEUED"))
    }

    pub(super) fn discard(&mut self) -> CommandResult {
        self.queue.take().ok_or_else(|| CommandFault::mistake("DISCARD without MULTI"))?;
        Ok(self.unwatch())
    }

    pub(super) fn unwatch(&mut self) -> RedisAnswer {
        self.watched.clear();
        self.absent.clear();
        RedisAnswer::OK
    }
}

impl RedisConnection {
    pub(super) async fn exec(&mut self) -> Served {
        let queue = self.multi.queue.take().ok_or_else(|| CommandFault::mistake("EXEC without MULTI"))?;
        let watched = std::mem::take(&mut self.multi.watched);
        let absent = std::mem::take(&mut self.multi.absent).into_iter();
        let absent = absent.map(|(name, key)| (name, *key.until.borrow())).collect();
        if queue.is_spoiled {
            return Ok(RedisAnswer::Error(
                "EXECABORT Transaction discarded because of previous errors.".into(),
            ));
        }
        self.decide(&KeyJob::Exec { watched, absent, jobs: queue.jobs }).await
    }

    pub(super) async fn watch(&mut self, keys: &[Bytes]) -> Served {
        if self.multi.is_open() {
            return Err(CommandFault::mistake("WATCH inside MULTI is not allowed").into());
        }
        if self.multi.watched.len() + keys.len() > WATCHED_MAX {
            let too_many = format!("too many keys: a connection can WATCH {WATCHED_MAX}");
            return Err(CommandFault::refused(too_many).into());
        }
        let names = keys.iter().map(|key| self.user.database.name(key)).collect::<CommandResult<Vec<_>>>()?;
        let (outcome, read_at) = self.user.read(&names).await?;
        for (name, result) in names.into_iter().zip(outcome.results) {
            if self.multi.watched.contains_key(&name) {
                continue;
            }
            if result.keys.is_empty() {
                let (progress, until) = watch::channel(read_at);
                let follower = follow(Arc::clone(&self.user.keys), name.clone(), progress);
                let _follower = self.pushes.add(follower.into_stream().filter_map(async |()| None::<Push>));
                self.multi.absent.insert(name.clone(), AbsentKey { until, _follower });
            }
            self.multi.watched.insert(name, result.keys.first().map_or(0, |key| key.changed.get()));
        }
        Ok(RedisAnswer::OK)
    }
}

/// Advances `until` for as long as a name gets no key. A busy node soon forgets its events, and an `EXEC` that needs those is aborted.
async fn follow(keys: Arc<dyn Keys>, name: ResourceName, until: watch::Sender<Revision>) {
    kunci_process::sleep(FOLLOW_AFTER).await;
    let after = *until.borrow();
    let Ok(mut watch) = keys.watch(KeySelection::One(name), Some(after)).await else { return };
    loop {
        tokio::select! {
            biased;
            _ = watch.events.next() => return,
            Some(revision) = watch.progress.next() => until.send_modify(|until| *until = revision.max(*until)),
        }
    }
}
