//! `BLPOP`: waits for a signal in a list.
//!
//! Owns: that no signal is missed, and that a client that has left takes none. Never: an order among waiters; the first
//! whose transaction is committed gets the signal.

use super::{Hangup, RedisConnection, Served, until};
use crate::answer::RedisAnswer;
use crate::fault::{CommandFault, CommandResult};
use crate::job::KeyJob;
use crate::limits::WATCHES_MAX;
use bytes::Bytes;
use futures::stream::{self, BoxStream, SelectAll};
use futures::{FutureExt as _, StreamExt as _};
use kunci_core::key::{KeySelection, KeyView};
use kunci_door::{DoorResult, Keys};
use kunci_types::ResourceName;
use std::time::Duration;
use tokio::time::Instant;

/// A longer wait is one without end.
const WAIT_SECONDS_MAX: f64 = 1e8;

impl RedisConnection {
    pub(super) async fn pop_waiting(&mut self, keys: &[Bytes], timeout: &[u8]) -> Served {
        let deadline = deadline(timeout)?;
        if keys.len() > WATCHES_MAX {
            return Err(CommandFault::refused(format_args!("BLPOP takes at most {WATCHES_MAX} keys")).into());
        }
        // The watches begin before the first try, so nothing is pushed unseen in between.
        let mut puts = SelectAll::new();
        for key in keys {
            puts.push(watch_puts(&*self.user.keys, self.user.database.name(key)?).await?);
        }
        self.wire.flush().await?;
        let job = KeyJob::Pop(keys.to_vec());
        loop {
            // The end of the connection may be behind bytes that aren't read yet.
            while let Some(read) = tokio::task::unconstrained(self.wire.read()).now_or_never() {
                read?;
            }
            let answer = self.decide(&job).await?;
            if answer != RedisAnswer::NilList || !self.wait_for_put(&mut puts, deadline).await? {
                return Ok(answer);
            }
        }
    }

    /// Whether a key was put before the deadline.
    async fn wait_for_put(
        &mut self,
        puts: &mut SelectAll<PutStream>,
        deadline: Option<Instant>,
    ) -> Result<bool, Hangup> {
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(Hangup::NodeStops),
                () = until(deadline) => return Ok(false),
                read = self.wire.read() => read?,
                put = puts.next() => return put.flatten().map(|_| true).ok_or(Hangup::WatchEnded),
            }
        }
    }
}

/// A key after each of its puts, and `None` when the watch has ended.
pub(super) type PutStream = BoxStream<'static, Option<KeyView>>;

/// Watches the puts of a key from now on.
pub(super) async fn watch_puts(keys: &dyn Keys, name: ResourceName) -> DoorResult<PutStream> {
    let events = keys.watch(KeySelection::One(name), None).await?.events;
    let puts = events
        .filter_map(|event| std::future::ready(event.map_or(Some(None), |event| event.after.map(Some))));
    Ok(puts.chain(stream::iter([None])).boxed())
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
