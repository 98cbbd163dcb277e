//! The cluster's time of day, for Redis clients. No lease or key ends by it.
//!
//! Each reading is a command in the log, so a new leader continues from the last one.

use kunci_types::ClusterTime;

/// The least that the time of day advances in a millisecond of cluster time. If it is ahead of the wall clocks, they catch up.
const US_PER_MS_MIN: u64 = 900;

/// One reading of the time of day.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeOfDay {
    /// Microseconds since 1970.
    pub(crate) us: u64,
    pub(crate) read_at: ClusterTime,
}

impl TimeOfDay {
    /// The reading after `last`. It is always larger, because scripts order their clients by it.
    pub(crate) fn after(last: Option<Self>, now: ClusterTime, wall_us: u64) -> Self {
        #[cfg(kunci_inject)]
        let last = last.filter(|_| !crate::injected::is(crate::injected::Bug::TimeOfDayForgotten));
        let least = last.map_or(0, |last| {
            last.us.saturating_add(now.ms_since(last.read_at).saturating_mul(US_PER_MS_MIN).max(1))
        });
        Self { us: wall_us.max(least), read_at: now }
    }
}
