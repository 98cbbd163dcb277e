//! Limits the requests per second of each caller.

use kunci_types::CallerName;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The burst size: a caller that was idle may send this much time's worth of requests at once.
const BURST: Duration = Duration::from_secs(1);
/// With more callers than this, the idle ones are forgotten.
const REMEMBERED_MAX: usize = 20_000;
/// The longest delay of the error for a request over the limit.
const PAUSE_MS_MAX: u64 = 100;

/// The requests of all callers that have a limit.
#[derive(Debug, Default)]
pub(super) struct RequestRates {
    /// When the next request of each caller would be on time, by the generic cell rate algorithm.
    due: Mutex<HashMap<CallerName, Instant>>,
    pauses: AtomicU64,
}

impl RequestRates {
    /// Whether the caller may send one more request now, of at most `per_second_max`; 0 is no limit.
    pub(super) fn take(&self, caller: &CallerName, per_second_max: u64, now: Instant) -> bool {
        let Some(per_second_max) = u32::try_from(per_second_max).ok().filter(|max| *max > 0) else {
            return true;
        };
        let between = BURST / per_second_max;
        let mut due = self.due.lock().unwrap_or_else(PoisonError::into_inner);
        if due.len() >= REMEMBERED_MAX {
            due.retain(|_, due| *due > now);
        }
        let next = due.entry(caller.clone()).or_insert(now);
        let at = (*next).max(now);
        let is_in_time = at + between <= now + BURST;
        if is_in_time {
            *next = at + between;
        }
        is_in_time
    }

    /// Delays the error for a request over the limit. Clients that retry as soon as they are refused would otherwise take more
    /// processor time than those that are served. The delays differ, so that these clients don't all come back at the same
    /// moment.
    pub(super) async fn pause(&self) {
        let ms = 1 + self.pauses.fetch_add(1, Ordering::Relaxed) % PAUSE_MS_MAX;
        kunci_process::sleep(Duration::from_millis(ms)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_has_a_burst_of_a_second_and_then_its_rate() {
        let rates = RequestRates::default();
        let (loud, quiet) = (CallerName::from_log("loud"), CallerName::from_log("quiet"));
        let now = kunci_process::now();
        let taken = |caller, now| (0..100).filter(|_| rates.take(caller, 10, now)).count();
        assert_eq!(taken(&loud, now), 10);
        assert_eq!(taken(&loud, now + Duration::from_millis(300)), 3);
        assert_eq!(taken(&quiet, now), 10, "one caller's flood costs another nothing");
        assert_eq!(taken(&loud, now + Duration::from_secs(60)), 10);
        assert!(rates.take(&loud, 0, now), "0 is no limit");
    }
}
