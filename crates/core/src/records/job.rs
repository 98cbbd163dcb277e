//! A job: a resource whose holders are runs, of which one is to succeed in each period.
//!
//! A *start* is an acquire with a schedule. If it has to wait, it is a *standby*. A job's times are in ms since 1970, by the time
//! of day that starts bring along, because cluster time stands still without a leader.

mod overdue;
mod period;

pub(crate) use period::Period;

use kunci_types::{
    ClientNetwork, ClusterTime, FencingToken, LeaseEnd, Owner, ResourceName, Revision, Schedule,
};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// What makes an acquire the start of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobStart {
    pub schedule: Schedule,
    /// The time that the wall clocks of a majority have reached, in ms since 1970.
    pub time_of_day_ms: u64,
}

/// Why a start gets no run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobRefusal {
    /// A run has succeeded. The job can run again in this many ms.
    Done { again_in_ms: u64 },
    /// So many runs of this period have failed. The job can run again in this many ms.
    AttemptsUsed { attempts: u32, again_in_ms: u64 },
}

/// How a run has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunOutcome {
    Done,
    Failed,
}

impl RunOutcome {
    /// The reason of the run's `released` event.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Failed => "failed",
        }
    }
}

/// The answer to the removal of a job's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoveJobReply {
    Removed,
    NoJob,
    /// The job has a run or a standby.
    InUse,
}

/// One run of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub owner: Owner,
    pub token: FencingToken,
    /// When it was granted, in ms since 1970.
    pub began_ms: u64,
}

/// A run that is over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedRun {
    pub run: Run,
    /// In ms since 1970.
    pub ended_ms: u64,
    /// How its lease has ended. A failure that was released is one that its holder has reported.
    pub how: LeaseEnd,
}

/// The run that was granted last, until its lease ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CurrentRun {
    pub(crate) run: Run,
    /// The end of the period in which it began.
    pub(crate) due_ms: u64,
    /// Whether another period has begun since, for which its success doesn't count.
    pub(crate) is_outdated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Job {
    pub(crate) name: ResourceName,
    /// That of the newest start, with the fewest attempts that a start of this period has named.
    pub(crate) schedule: Schedule,
    /// Without a period in the schedule, this is the time from the last grant.
    pub(crate) period: Period,
    /// Standbys with a later place have come for this period.
    pub(crate) period_revision: Revision,
    /// The runs that were granted in this period.
    pub(crate) attempts: u32,
    pub(crate) is_done: bool,
    pub(crate) run: Option<CurrentRun>,
    pub(crate) last_success: Option<EndedRun>,
    pub(crate) last_failure: Option<EndedRun>,
    /// When a period last began on schedule at a weekend; 0 if none has.
    pub(crate) weekend_ms: u64,
    /// One instant by both clocks, from which the time of day of later events is worked out.
    pub(crate) seen: (ClusterTime, u64),
    pub(crate) forget_at: ClusterTime,
    /// The network whose share of the state's bytes the record counts for.
    pub(crate) source: Option<ClientNetwork>,
}

impl Job {
    /// The job whose first start this is.
    pub(crate) fn new(
        name: ResourceName,
        start: &JobStart,
        (now, revision): (ClusterTime, Revision),
        source: Option<ClientNetwork>,
    ) -> Self {
        Self {
            name,
            schedule: start.schedule,
            period: Period::first(start.time_of_day_ms, start.schedule.as_ms()),
            period_revision: revision,
            attempts: 0,
            is_done: false,
            run: None,
            last_success: None,
            last_failure: None,
            weekend_ms: 0,
            seen: (now, start.time_of_day_ms),
            forget_at: now.plus_ms(kept_ms(start.schedule)),
            source,
        }
    }

    /// The job after a further start, which may begin a period.
    pub(crate) fn started(&self, start: &JobStart, (now, revision): (ClusterTime, Revision)) -> Self {
        let (JobStart { schedule, time_of_day_ms: at_ms }, mut job) = (*start, self.clone());
        #[cfg(kunci_inject)]
        let at_ms = if crate::injected::is(crate::injected::Bug::JobCountsInClusterTime) {
            self.time_of_day_ms(now)
        } else {
            at_ms
        };
        job.schedule = schedule;
        if schedule.as_ms() != self.schedule.as_ms() {
            job.period = Period::first(job.period.began_ms, schedule.as_ms());
        }
        // Cluster time never runs ahead of real time, so the time of day has gone back by this much. The period goes back with it.
        let back_ms = self.time_of_day_ms(now).saturating_sub(at_ms);
        #[cfg(kunci_inject)]
        let back_ms = if crate::injected::is(crate::injected::Bug::JobWaitsForClock) { 0 } else { back_ms };
        if back_ms > schedule.as_ms() / Period::TOLERANCE {
            job.period = job.period.earlier_by(back_ms);
            job.seen = (now, at_ms);
        }
        if at_ms >= job.opens_at_ms() {
            job.begin_period(at_ms, revision);
        } else if let (Schedule::Every { attempts, .. }, Some(earlier)) =
            (&mut job.schedule, self.schedule.attempts())
        {
            *attempts = earlier.min(*attempts);
        }
        if !job.is_done {
            (job.seen, job.forget_at) = ((now, at_ms), now.plus_ms(kept_ms(schedule)));
        }
        job
    }

    fn begin_period(&mut self, at_ms: u64, revision: Revision) {
        if let Some(period_ms) = self.schedule.every_ms() {
            self.period = self.period.next(at_ms, period_ms);
            self.period_revision = revision;
            self.run.iter_mut().for_each(|run| run.is_outdated = true);
            self.note_weekend(period_ms);
        }
        (self.is_done, self.attempts) = (false, 0);
    }

    /// From when a start runs the job again, whatever has become of this period.
    pub(crate) fn opens_at_ms(&self) -> u64 {
        self.schedule.every_ms().map_or(self.period.due_ms, |period_ms| self.period.opens_at_ms(period_ms))
    }

    /// The time of day at `now`. After a time without a leader, it is too early until the next start.
    pub(crate) fn time_of_day_ms(&self, now: ClusterTime) -> u64 {
        self.seen.1.saturating_add(now.ms_since(self.seen.0))
    }

    pub(crate) fn has_used_attempts(&self) -> bool {
        self.schedule.attempts().is_some_and(|most| self.attempts >= most)
    }

    /// For how long a start at this time stands by at most, in ms.
    pub(crate) fn standby_ms(&self, at_ms: u64) -> u64 {
        match self.schedule {
            Schedule::Every { .. } => self.period.due_ms.max(self.opens_at_ms()).saturating_sub(at_ms).max(1),
            // The time is usually half of the period, and a run may take longer than it.
            Schedule::AtLeast(ms) => ms.saturating_mul(2).max(HOUR_MS),
        }
    }

    pub(crate) fn begin_run(&mut self, owner: Owner, token: FencingToken, now: ClusterTime) {
        let began_ms = self.time_of_day_ms(now);
        if let Some(ms) = self.schedule.at_least_ms() {
            self.period = Period::first(began_ms, ms);
        }
        self.attempts = self.attempts.saturating_add(1);
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobAttemptsNotCounted) {
            self.attempts = 0;
        }
        let run = Run { owner, token, began_ms };
        self.run = Some(CurrentRun { run, due_ms: self.period.due_ms, is_outdated: false });
    }

    pub(crate) fn end_run(&mut self, outcome: RunOutcome, how: LeaseEnd, now: ClusterTime) {
        let Some(CurrentRun { run, is_outdated, .. }) = self.run.take() else { return };
        let ended = Some(EndedRun { run, ended_ms: self.time_of_day_ms(now), how });
        match outcome {
            RunOutcome::Done => (self.last_success, self.is_done) = (ended, !is_outdated),
            // Nobody has got the grant, so nothing has run.
            RunOutcome::Failed if how == LeaseEnd::Abandoned => {
                self.attempts = self.attempts.saturating_sub(u32::from(!is_outdated));
            }
            RunOutcome::Failed => self.last_failure = ended,
        }
    }

    /// Lets a release's closing time lengthen the time of a job without a period.
    pub(crate) fn stay_done_for(&mut self, ms: u64) {
        if self.schedule.at_least_ms().is_some_and(|own| ms > own) {
            self.period = Period::first(self.period.began_ms, ms);
        }
    }

    /// The job in a table that has lost its later history, and with it the lease of its run.
    pub(crate) fn restored(&self, now: ClusterTime) -> Self {
        let mut job = self.clone();
        job.end_run(RunOutcome::Failed, LeaseEnd::Expired, now);
        job
    }
}

/// For how long a record is kept after a start. A job with a period must stay long enough to be seen as overdue. Names of the
/// others often have a date or an id in them, so there may be many.
fn kept_ms(schedule: Schedule) -> u64 {
    match schedule {
        Schedule::Every { period_ms, .. } => period_ms.saturating_mul(16).max(30 * DAY_MS),
        Schedule::AtLeast(ms) => ms.saturating_mul(8).max(HOUR_MS),
    }
}
