//! Limits how often a kind of log line is written, so that a flood of one failure neither fills a log nor hides another.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The time between two lines of one kind.
const EVERY: Duration = Duration::from_secs(10);

/// Lets one line of each kind through every 10 seconds. Kinds are constants of the program, so there are few.
#[derive(Debug, Default)]
pub struct LogThrottle {
    kinds: Mutex<BTreeMap<&'static str, ThrottledKind>>,
}

#[derive(Debug)]
struct ThrottledKind {
    logged_at: Instant,
    left_out: u64,
}

impl LogThrottle {
    /// How often this kind came up since it was last logged, including now; `None` if it isn't to be logged now.
    pub fn times(&self, kind: &'static str) -> Option<u64> {
        let now = crate::now();
        let mut kinds = self.kinds.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(seen) = kinds.get_mut(kind) else {
            kinds.insert(kind, ThrottledKind { logged_at: now, left_out: 0 });
            return Some(1);
        };
        seen.left_out += 1;
        if now.saturating_duration_since(seen.logged_at) < EVERY {
            return None;
        }
        seen.logged_at = now;
        Some(std::mem::take(&mut seen.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_kind_is_logged_once_in_a_while_with_its_count() {
        let log = LogThrottle::default();
        assert_eq!(log.times("busy"), Some(1));
        assert_eq!(log.times("busy"), None);
        assert_eq!(log.times("removed"), Some(1));

        tokio::time::advance(EVERY).await;
        assert_eq!(log.times("busy"), Some(2));
    }
}
