//! A job: a resource whose holders are runs, of which one is to succeed in each period.
//!
//! A *start* is an acquire with a schedule. If it has to wait, it is a *standby*. The *period* of a job with a calendar is the time
//! for which starts stand for one scheduled time. A job's times are in ms since 1970, by the time of day that starts bring along,
//! because cluster time stands still without a leader.

mod level_9;
mod overdue;
mod period;
mod run;
mod start;

pub(crate) use period::{LastStart, Period};
pub(crate) use run::CurrentRun;
pub use run::{EndedRun, Run, RunOutcome};
pub use start::{JobStart, Occurrence, ScheduledTime};

use crate::records::feature_level::FeatureLevel;
use alloc::sync::Arc;
use kunci_types::{ClientNetwork, ClusterTime, JobOptions, ResourceName, Revision, Schedule};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Why a start gets no run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobRefusal {
    /// A run has succeeded. The job's next run is due in this many ms.
    Done { again_in_ms: u64 },
    /// So many runs of this period have failed. The job can run again in this many ms.
    AttemptsUsed { attempts: u32, again_in_ms: u64 },
    /// The job is done by its own schedule, and the start has another one.
    OtherSchedule { of_job: Arc<Schedule>, of_start: Arc<Schedule> },
}

/// The answer to the removal of a job's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoveJobReply {
    Removed,
    NoJob,
    /// The job has a run or a standby.
    InUse,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Job {
    pub(crate) name: ResourceName,
    /// That of the start which has begun the period.
    pub(crate) schedule: Schedule,
    /// With a calendar: the scheduled time that the period is for.
    pub(crate) occurrence: Option<Occurrence>,
    /// With neither calendar nor period in the schedule, this is the time from the last grant.
    pub(crate) period: Period,
    /// Standbys with a later place have come for this period.
    pub(crate) period_revision: Revision,
    /// `None` until the job's first start at feature level 10.
    pub(crate) last_start: Option<LastStart>,
    /// The fewest attempts that a start of this period has named.
    pub(crate) attempts_max: u32,
    /// The pause that the newest start has named.
    pub(crate) retry_after_ms: Option<u64>,
    /// The runs that were granted in this period.
    pub(crate) attempts: u32,
    pub(crate) is_done: bool,
    pub(crate) run: Option<CurrentRun>,
    pub(crate) last_success: Option<EndedRun>,
    pub(crate) last_failure: Option<EndedRun>,
    /// The last runs, the newest first. It is `None` until a run ends at feature level 10.
    pub(crate) history: Option<Arc<[EndedRun]>>,
    /// When a period last began on schedule at a weekend; 0 if none has.
    pub(crate) weekend_ms: u64,
    /// One instant by both clocks, from which the time of day of later events is worked out.
    pub(crate) seen: (ClusterTime, u64),
    pub(crate) forget_at: ClusterTime,
    /// The network whose share of the state's bytes the record counts for.
    pub(crate) source: Option<ClientNetwork>,
}

impl Job {
    /// The job whose first start this is. `seen` is the present instant by both clocks.
    pub(crate) fn new(
        name: ResourceName,
        start: &JobStart,
        (seen, revision): ((ClusterTime, u64), Revision),
        source: Option<ClientNetwork>,
    ) -> Self {
        let JobOptions { schedule, attempts, retry_after_ms, is_again, has_terminal } = &start.options;
        let mut job = Self {
            name,
            schedule: schedule.clone(),
            occurrence: start.occurrence,
            period: start.period_from(seen.1),
            period_revision: revision,
            last_start: Some(LastStart { at_ms: seen.1, only_terminals: *has_terminal || *is_again }),
            attempts_max: *attempts,
            retry_after_ms: *retry_after_ms,
            attempts: 0,
            is_done: false,
            run: None,
            last_success: None,
            last_failure: None,
            history: None,
            weekend_ms: 0,
            seen,
            forget_at: seen.0,
            source,
        };
        job.keep_longer();
        job
    }

    /// The lowest feature level whose form of a record can hold this one.
    pub(crate) fn feature_level(&self) -> FeatureLevel {
        let has_time = self.run.as_ref().is_some_and(|current| current.run.scheduled.is_some());
        if self.last_start.is_some() || self.history.is_some() || has_time {
            FeatureLevel::SCHEDULES
        } else {
            FeatureLevel::JOBS
        }
    }

    /// Keeps the record for long enough after a start to show the job as overdue. The names of jobs that can't be overdue often have a
    /// date or an id in them, so there may be many.
    fn keep_longer(&mut self) {
        let (now, at_ms) = self.seen;
        self.forget_at = now.plus_ms(match self.schedule {
            Schedule::Calendar(_) => self.period.due_ms.saturating_sub(at_ms).saturating_add(30 * DAY_MS),
            Schedule::Every(period_ms) => period_ms.saturating_mul(16).max(30 * DAY_MS),
            Schedule::AtLeast(ms) => ms.saturating_mul(8).max(HOUR_MS),
        });
    }

    /// The time of day at `now`. After a time without a leader, it is too early until the record is told the time again.
    pub(crate) fn time_of_day_ms(&self, now: ClusterTime) -> u64 {
        self.seen.1.saturating_add(now.ms_since(self.seen.0))
    }

    /// How many runs a period may have. Below feature level 10, a job without a period has no bound.
    pub(crate) fn attempts_bound(&self) -> Option<u32> {
        (self.last_start.is_some() || self.schedule.every_ms().is_some()).then_some(self.attempts_max)
    }

    pub(crate) fn has_used_attempts(&self) -> bool {
        self.attempts_bound().is_some_and(|most| self.attempts >= most)
    }

    /// For how long a start at this time stands by at most, in ms.
    pub(crate) fn standby_ms(&self, at_ms: u64) -> u64 {
        match self.schedule {
            Schedule::Calendar(_) | Schedule::Every(_) => {
                self.period.due_ms.max(self.opens_at_ms()).saturating_sub(at_ms).max(1)
            }
            // The time is usually half of the period, and a run may take longer than it.
            Schedule::AtLeast(ms) => ms.saturating_mul(2).max(HOUR_MS),
        }
    }

    /// The answer to a start that finds the job done.
    pub(crate) fn refusal_as_done(&self, start: Option<&JobStart>, again_in_ms: u64) -> JobRefusal {
        #[cfg(kunci_inject)]
        let start = start.filter(|_| !crate::injected::is(crate::injected::Bug::JobSkipsOtherSchedule));
        match start.filter(|start| !self.has_schedule_of(start)) {
            Some(start) => JobRefusal::OtherSchedule {
                of_job: self.schedule.clone().into(),
                of_start: start.options.schedule.clone().into(),
            },
            None => JobRefusal::Done { again_in_ms },
        }
    }
}
