//! `BLPOP`: waits for an element of a list. Lock clients push such an element, called a signal here, to wake a waiter.
//!
//! No signal is missed, a client that has left takes none, and one signal costs a node few requests however many clients wait.
//! Waiters aren't ordered: the first whose transaction is committed gets the signal.

use super::{Hangup, RedisConnection, Served, until};
use crate::redis::answer::RedisAnswer;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::job::KeyJob;
use crate::redis::limits::{EVENTS_AT_ONCE_MAX, WATCHES_MAX};
use crate::{DoorResult, Keys};
use bytes::Bytes;
use futures::stream::{self, BoxStream, SelectAll};
use futures::{FutureExt as _, StreamExt as _};
use kunci_core::key::{KeyEvent, KeySelection};
use kunci_types::ResourceName;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::unconstrained;
use tokio::time::Instant;

/// A longer timeout means no timeout.
const WAIT_SECONDS_MAX: f64 = 1e8;
/// Keys are hashed to this many mutexes. That bounds the memory, and sometimes delays the waiter of another key by one commit.
const TURNS: usize = 256;

/// Mutexes that let a node's waiters try to pop one at a time. A signal wakes them all, and the later ones then see that it is
/// gone and send no request.
pub(crate) struct PopTurns([Mutex<()>; TURNS]);

impl Default for PopTurns {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Mutex::default()))
    }
}

impl PopTurns {
    fn of(&self, keys: &[Bytes]) -> &Mutex<()> {
        let hash = keys.iter().flatten().fold(0_usize, |hash, byte| (hash * 31 + usize::from(*byte)) % TURNS);
        &self.0[hash]
    }
}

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
            KeyEvent { after: Some(key), .. } => self.filled.insert(key.name),
            KeyEvent { before, .. } => before.is_some_and(|key| self.filled.remove(&key.name)),
        };
        Ok(())
    }

    /// Whether a list may have a signal, by the changes that have arrived.
    fn may_have_signal(&mut self) -> Result<bool, Hangup> {
        for _ in 0..EVENTS_AT_ONCE_MAX {
            let Some(noted) = unconstrained(self.note_change()).now_or_never() else { break };
            noted?;
        }
        Ok(!std::mem::take(&mut self.filled).is_empty())
    }
}

impl RedisConnection {
    pub(super) async fn pop_waiting(&mut self, keys: &[Bytes], timeout: &[u8]) -> Served {
        let deadline = deadline(timeout)?;
        if keys.len() > WATCHES_MAX {
            return Err(CommandFault::refused(format_args!("BLPOP takes at most {WATCHES_MAX} keys")).into());
        }
        // The watches begin before the first attempt to pop, so no push in between is missed.
        let mut lists = AwaitedLists::default();
        for key in keys {
            lists.events.push(watch_changes(&*self.user.keys, self.user.database.name(key)?).await?);
        }
        self.wire.flush().await?;
        let (job, turns) = (KeyJob::Pop(keys.to_vec()), self.door.pop_turns.clone());
        let mut answer = self.try_to_pop(&job).await?;
        while answer == RedisAnswer::NilList {
            let Some(noted) = self.wait_for(lists.note_change(), deadline).await? else { break };
            noted?;
            if !lists.filled.is_empty() {
                let Some(_turn) = self.wait_for(turns.of(keys).lock(), deadline).await? else { break };
                if lists.may_have_signal()? {
                    answer = self.try_to_pop(&job).await?;
                }
            }
        }
        Ok(answer)
    }

    async fn try_to_pop(&mut self, job: &KeyJob) -> Served {
        // Reads all pending input first, to notice a client that has closed the connection. It must not take a signal.
        while let Some(read) = unconstrained(self.wire.read()).now_or_never() {
            read?;
        }
        self.decide(job).await
    }

    /// Waits for the output of `awaited`; `None` at the deadline.
    async fn wait_for<F: Future>(
        &mut self,
        awaited: F,
        deadline: Option<Instant>,
    ) -> Result<Option<F::Output>, Hangup> {
        let mut awaited = std::pin::pin!(awaited);
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(Hangup::NodeStops),
                () = until(deadline) => return Ok(None),
                // Polled before the client's input, so that a client can't hold its mutex in `PopTurns` longer by sending bytes.
                output = &mut awaited => return Ok(Some(output)),
                read = self.wire.read() => read?,
            }
        }
    }
}

/// The changes of a key, and `None` when the watch has ended.
pub(super) type KeyChanges = BoxStream<'static, Option<KeyEvent>>;

/// Watches a key from now on.
pub(super) async fn watch_changes(keys: &dyn Keys, name: ResourceName) -> DoorResult<KeyChanges> {
    let events = keys.watch(KeySelection::One(name), None).await?.events;
    Ok(events.map(Result::ok).chain(stream::iter([None])).boxed())
}

fn deadline(timeout: &[u8]) -> CommandResult<Option<Instant>> {
    match str::from_utf8(timeout)
        .ok()
        .and_then(|text| text.parse::<f64>().ok())
        .filter(|seconds| seconds.is_finite())
    {
        None => Err(CommandFault::mistake("timeout is not a float or out of range")),
        Some(..0.0) => Err(CommandFault::mistake("timeout is negative")),
        Some(0.0 | WAIT_SECONDS_MAX..) => Ok(None),
        Some(seconds) => Ok(Some(kunci_process::now() + Duration::from_secs_f64(seconds))),
    }
}
