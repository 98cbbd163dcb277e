//! What a start may expect, given the time of day at which it was decided.

use kunci_core::LockTable;
use kunci_core::job::JobStart;
use kunci_types::{JobOptions, Schedule};
use std::sync::Arc;

/// A start in the log.
#[derive(Clone)]
pub(super) struct DecidedStart {
    start: Arc<JobStart>,
    /// The table's time of day in ms since 1970. Feature level 9 has none.
    pub(super) decided_ms: Option<u64>,
}

impl DecidedStart {
    pub(super) fn of(start: &Arc<JobStart>, table: &LockTable) -> Self {
        Self { start: Arc::clone(start), decided_ms: table.view().time_of_day_ms() }
    }

    pub(super) fn options(&self) -> &JobOptions {
        &self.start.options
    }

    pub(super) fn time_of_day_ms(&self) -> u64 {
        self.decided_ms.unwrap_or(self.start.time_of_day_ms)
    }

    pub(super) fn scheduled_ms(&self) -> Option<u64> {
        self.start.occurrence.map(|occurrence| occurrence.scheduled.ms)
    }

    /// Whether a run for this scheduled time serves it. A start whose own time ended on its way to the log may join a later one.
    pub(super) fn is_served_by(&self, scheduled_ms: u64) -> bool {
        self.scheduled_ms()
            .is_some_and(|own_ms| own_ms == scheduled_ms || (own_ms < scheduled_ms && self.is_overtaken()))
    }

    /// The time of day by which its wait as a standby is over, if it has such a time.
    pub(super) fn wait_ends_ms(&self) -> Option<u64> {
        let period_ms = match (self.start.occurrence, &self.options().schedule) {
            (Some(own), _) if !self.is_overtaken() => return Some(own.next_ms),
            (Some(own), _) => own.next_ms - own.scheduled.ms,
            (None, Schedule::Every(period_ms)) => *period_ms,
            (None, _) => return None,
        };
        Some(self.decided_ms? + period_ms * 3 / 2)
    }

    fn is_overtaken(&self) -> bool {
        self.start.occurrence.is_some_and(|own| self.time_of_day_ms() >= own.ends_ms)
    }
}
