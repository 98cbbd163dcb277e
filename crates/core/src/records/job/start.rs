//! What a start brings along. The leader has evaluated its calendar, so the table needs no time zones.

use super::Period;
use crate::records::feature_level::FeatureLevel;
use kunci_types::{JobOptions, Schedule};

/// What makes an acquire the start of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobStart {
    pub options: JobOptions,
    /// The time that the wall clocks of a majority have reached, in ms since 1970.
    pub time_of_day_ms: u64,
    /// It is there exactly if the schedule is a calendar.
    pub occurrence: Option<Occurrence>,
}

/// One time of a calendar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledTime {
    /// In ms since 1970.
    pub ms: u64,
    /// How far the calendar's zone is then ahead of UTC, in seconds.
    pub offset_s: i32,
}

/// The scheduled time that a start stands for, with its neighbours. All times are in ms since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occurrence {
    pub previous_ms: u64,
    pub scheduled: ScheduledTime,
    /// From when a start stands for the next time.
    pub ends_ms: u64,
    pub next_ms: u64,
    /// From when the job is overdue, unless a start has come for a later time.
    pub overdue_ms: u64,
    /// A hash of the values that the expression's fields allow. It is equal for `@daily` and `0 0 * * *`.
    pub pattern: u64,
}

impl Occurrence {
    /// How long after its time a run must have begun, if the nearest other time is `gap_ms` away.
    pub fn patience_ms(gap_ms: u64) -> u64 {
        (gap_ms / 2).min(super::HOUR_MS)
    }
}

impl JobStart {
    /// The start of a job that has no calendar.
    pub const fn new(options: JobOptions, time_of_day_ms: u64) -> Self {
        Self { options, time_of_day_ms, occurrence: None }
    }

    pub(crate) fn feature_level(&self) -> FeatureLevel {
        let JobOptions { schedule, attempts, retry_after_ms, is_again, has_terminal } = &self.options;
        let is_new = match schedule {
            Schedule::Calendar(_) => true,
            Schedule::Every(_) => false,
            Schedule::AtLeast(_) => *attempts != JobOptions::ATTEMPTS_DEFAULT,
        };
        if is_new || retry_after_ms.is_some() || *is_again || *has_terminal {
            FeatureLevel::SCHEDULES
        } else {
            FeatureLevel::JOBS
        }
    }

    pub(crate) fn scheduled(&self) -> Option<ScheduledTime> {
        self.occurrence.map(|occurrence| occurrence.scheduled)
    }

    /// The period that this start begins at `at_ms`, whatever was before.
    pub(super) fn period_from(&self, at_ms: u64) -> Period {
        let Some(Occurrence { scheduled, ends_ms, next_ms, .. }) = self.occurrence else {
            let schedule = &self.options.schedule;
            return Period::first(at_ms, schedule.every_ms().or(schedule.at_least_ms()).unwrap_or_default());
        };
        Period { began_ms: scheduled.ms, due_ms: next_ms, early_ms: next_ms.saturating_sub(ends_ms) }
    }

    /// The time between two starts of its schedule, in ms.
    pub(super) fn gap_ms(&self) -> u64 {
        let before = |one: Occurrence| one.scheduled.ms.saturating_sub(one.previous_ms);
        self.occurrence.map_or_else(|| usual_gap_ms(&self.options.schedule), before)
    }
}

/// The time between two starts without a calendar, in ms. The time for which a job stays done is usually half of that.
pub(super) fn usual_gap_ms(schedule: &Schedule) -> u64 {
    schedule.every_ms().or(schedule.at_least_ms().map(|ms| ms.saturating_mul(2))).unwrap_or_default()
}
