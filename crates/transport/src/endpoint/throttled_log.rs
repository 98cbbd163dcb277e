//! Warnings about failed connections, limited in number.
//!
//! Owns: one line for each kind of failure in an interval, with the number of failures. Never: unbounded text from a
//! peer.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// From one line of a kind to the next.
const EVERY: Duration = Duration::from_secs(10);

/// The warnings by kind. Kinds are constants of this program, so there are few.
#[derive(Debug, Default)]
pub(super) struct ThrottledLog {
    kinds: Mutex<BTreeMap<&'static str, ThrottledKind>>,
}

#[derive(Debug)]
struct ThrottledKind {
    at: Instant,
    unsaid: u64,
}

impl ThrottledLog {
    /// The peer in warnings that no peer caused.
    pub(super) const NOBODY: &'static str = "nobody";

    /// Logs the failure, or only counts it.
    pub(super) fn warn(&self, kind: &'static str, from: &dyn Display, what: &dyn Display) {
        if let Some(times) = self.times(kind) {
            tracing::warn!(%from, times, "a connection to the peer address failed: {what}");
        }
    }

    /// How often this kind came up since it was last logged, including now; `None` if it isn't to be logged now.
    fn times(&self, kind: &'static str) -> Option<u64> {
        let now = kunci_process::now();
        let mut kinds = self.kinds.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(log) = kinds.get_mut(kind) else {
            kinds.insert(kind, ThrottledKind { at: now, unsaid: 0 });
            return Some(1);
        };
        log.unsaid += 1;
        if now.saturating_duration_since(log.at) < EVERY {
            return None;
        }
        log.at = now;
        Some(std::mem::take(&mut log.unsaid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A flood of one kind of trouble neither fills the log nor hides another kind.
    #[tokio::test(start_paused = true)]
    async fn each_kind_is_said_once_in_a_while_with_its_count() {
        let log = ThrottledLog::default();
        assert_eq!(log.times("busy"), Some(1));
        assert_eq!(log.times("busy"), None);
        assert_eq!(log.times("removed"), Some(1));

        tokio::time::advance(EVERY).await;
        assert_eq!(log.times("busy"), Some(2));
    }
}
