//! Which entries were committed while this node was away. The node applies them late, so it leaves them out of its metrics.
//! Otherwise old expiries would look like new ones.

use kunci_types::LogIndex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A node that has heard no leader for longer than this was away.
const AWAY_AFTER: Duration = Duration::from_secs(10);
/// For this long after its return, a node may still read requests that have waited in its sockets.
const RETURN_TAKES: Duration = Duration::from_secs(2);

/// The last entry that this node has missed.
#[derive(Debug, Default)]
pub(crate) struct MissedEntries {
    last: AtomicU64,
    /// `None` until a leader is heard.
    contact: Mutex<Option<LeaderContact>>,
}

#[derive(Clone, Copy, Debug)]
struct LeaderContact {
    heard_at: Instant,
    returned_at: Option<Instant>,
}

impl MissedEntries {
    /// Notes a request of a quorum's leader, which has committed the entries up to `committed`.
    pub(crate) fn note_leader(&self, committed: LogIndex, now: Instant) {
        let mut contact = self.contact.lock().unwrap_or_else(PoisonError::into_inner);
        let returned_at = contact.and_then(|last| {
            if now.saturating_duration_since(last.heard_at) > AWAY_AFTER {
                Some(now)
            } else {
                last.returned_at
            }
        });
        let is_first = contact.replace(LeaderContact { heard_at: now, returned_at }).is_none();
        if is_first || returned_at.is_some_and(|at| now.saturating_duration_since(at) < RETURN_TAKES) {
            self.last.fetch_max(committed.get(), Ordering::Relaxed);
        }
    }

    /// Notes that a node of a priority cluster is catching up, and has got as far as `index`.
    pub(crate) fn note_catching_up(&self, index: LogIndex) {
        self.last.store(index.get(), Ordering::Relaxed);
    }

    pub(crate) fn contains(&self, index: LogIndex) -> bool {
        index.get() <= self.last.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_missed_before_the_first_request_and_during_a_long_silence() {
        let (missed, start) = (MissedEntries::default(), kunci_process::now());
        let is_missed = |(second, committed)| {
            missed.note_leader(LogIndex::new(committed), start + Duration::from_secs(second));
            missed.contains(LogIndex::new(committed))
        };

        assert_eq!([(0, 50), (0, 51), (10, 60)].map(is_missed), [true, false, false]);
        // The first request after a pause is an old one.
        assert_eq!([(300, 61), (301, 900), (302, 901)].map(is_missed), [true, true, false]);
    }
}
