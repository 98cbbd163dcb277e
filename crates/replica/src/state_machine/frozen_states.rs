//! Freezes the states whose digests the members compare.
//!
//! The choice depends only on the log, so all members freeze the same states. Only the latest one is kept.

use kunci_core::{LockTable, Snapshot};
use kunci_types::{ClusterTime, LogIndex};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;

/// The latest frozen state, until `next` takes it.
pub(crate) struct FrozenStates {
    every_ms: u64,
    latest: Mutex<Option<(LogIndex, Snapshot)>>,
    is_there: Notify,
}

impl FrozenStates {
    pub(super) fn new(every: Duration) -> Self {
        let every_ms = u64::try_from(every.as_millis()).unwrap_or(u64::MAX).max(1);
        Self { every_ms, latest: Mutex::default(), is_there: Notify::new() }
    }

    /// Freezes the table if the entry at `index` has moved its time from `before` past a multiple of the interval.
    pub(super) fn after_entry(&self, index: LogIndex, before: ClusterTime, table: &LockTable) {
        if before.as_ms() / self.every_ms < table.now().as_ms() / self.every_ms {
            *self.latest.lock().unwrap_or_else(PoisonError::into_inner) = Some((index, table.snapshot()));
            self.is_there.notify_one();
        }
    }

    /// Waits for the next state.
    pub(crate) async fn next(&self) -> (LogIndex, Snapshot) {
        loop {
            self.is_there.notified().await;
            if let Some(latest) = self.latest.lock().unwrap_or_else(PoisonError::into_inner).take() {
                return latest;
            }
        }
    }
}
