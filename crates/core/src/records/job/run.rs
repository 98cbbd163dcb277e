//! The runs of a job: how they begin and end, what is remembered of them, and the pauses between them.

use super::{Job, Period, ScheduledTime};
use crate::records::feature_level::FeatureLevel;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use kunci_types::{ClusterTime, FencingToken, LeaseEnd, Owner, Reason};

/// The default pauses after the first failure of a period and after each further one.
const PAUSES_MS: [u64; 2] = [10_000, 60_000];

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

/// One run of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub owner: Owner,
    pub token: FencingToken,
    /// When it was granted, in ms since 1970.
    pub began_ms: u64,
    /// The time of its calendar that it stands for.
    pub scheduled: Option<ScheduledTime>,
}

impl Run {
    pub(super) fn is_for(&self, scheduled_ms: u64) -> bool {
        self.scheduled.is_some_and(|scheduled| scheduled.ms == scheduled_ms)
    }
}

/// A run that is over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedRun {
    pub run: Run,
    /// In ms since 1970.
    pub ended_ms: u64,
    pub outcome: RunOutcome,
    /// How its lease has ended. A failure that was released is one that its holder has reported.
    pub how: LeaseEnd,
    /// Why it has failed, in the words of its holder, or of the operator who has forced it.
    pub cause: Option<Reason>,
}

impl EndedRun {
    /// How many ended runs a job remembers, besides its last success and its last failure.
    pub const KEPT: usize = 10;
}

/// The run that was granted last, until its lease ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CurrentRun {
    pub(crate) run: Run,
    /// The end of the period in which it began.
    pub(crate) due_ms: u64,
    /// Whether it is for an earlier period, so that its success doesn't count for this one.
    pub(crate) is_outdated: bool,
}

impl Job {
    /// Counts a lease as a run, and returns its scheduled time. `start` is unknown for a standby of feature level 9.
    pub(crate) fn begin_run(
        &mut self,
        (owner, token): (Owner, FencingToken),
        start: Option<&super::JobStart>,
        now: ClusterTime,
    ) -> Option<ScheduledTime> {
        let began_ms = self.time_of_day_ms(now);
        if let Some(ms) = self.schedule.at_least_ms().filter(|_| !self.is_done) {
            self.period = Period::first(began_ms, ms);
        }
        // Hosts in two zones can share a calendar, and all its attempts get the time in one form.
        let own = self.occurrence.map(|occurrence| occurrence.scheduled);
        let scheduled = match start {
            Some(start) if start.options.is_again || !self.has_schedule_of(start) => start.scheduled(),
            Some(_) | None => own,
        };
        #[cfg(kunci_inject)]
        let scheduled =
            scheduled.map(|time| match crate::injected::is(crate::injected::Bug::JobScheduledAtGrant) {
                true if self.attempts > 0 => ScheduledTime { ms: began_ms, ..time },
                true | false => time,
            });
        // A repeat just before the next time is for the last one, even if an early host has begun the next.
        let is_outdated = start.is_some_and(|start| start.options.is_again)
            && scheduled.zip(own).is_some_and(|(scheduled, own)| scheduled.ms < own.ms);
        self.attempts = self.attempts.saturating_add(u32::from(!is_outdated));
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobAttemptsNotCounted) {
            self.attempts = 0;
        }
        let run = Run { owner, token, began_ms, scheduled };
        self.run = Some(CurrentRun { run, due_ms: self.period.due_ms, is_outdated });
        scheduled
    }

    pub(crate) fn end_run(
        &mut self,
        (outcome, how, cause): (RunOutcome, LeaseEnd, Option<&Reason>),
        now: ClusterTime,
        level: FeatureLevel,
    ) {
        let Some(CurrentRun { run, is_outdated, .. }) = self.run.take() else { return };
        if how == LeaseEnd::Abandoned {
            // Nobody has got the grant, so nothing has run.
            self.attempts = self.attempts.saturating_sub(u32::from(!is_outdated));
            return;
        }
        let mut ended = EndedRun { run, ended_ms: self.time_of_day_ms(now), outcome, how, cause: None };
        if level >= FeatureLevel::SCHEDULES {
            ended.cause = cause.filter(|_| outcome == RunOutcome::Failed).cloned();
            let earlier = self.ended_runs();
            self.history =
                Some([&ended].into_iter().chain(&*earlier).take(EndedRun::KEPT).cloned().collect());
        }
        match outcome {
            RunOutcome::Done => {
                (self.last_success, self.is_done) = (Some(ended), self.is_done || !is_outdated);
            }
            RunOutcome::Failed => self.last_failure = Some(ended),
        }
    }

    /// The last runs that have ended, the newest first.
    pub(crate) fn ended_runs(&self) -> Arc<[EndedRun]> {
        self.history.clone().unwrap_or_else(|| {
            let mut known: Vec<_> = self.last_success.iter().chain(&self.last_failure).cloned().collect();
            known.sort_by_key(|ended| Reverse(ended.run.token));
            known.into()
        })
    }

    pub(super) fn has_success_for(&self, scheduled_ms: u64) -> bool {
        let mut known = self.history.iter().flat_map(|runs| runs.iter()).chain(&self.last_success);
        known.any(|ended| ended.outcome == RunOutcome::Done && ended.run.is_for(scheduled_ms))
    }

    /// Whether this is the token of the last success or of the last failure.
    pub(crate) fn has_ended_run(&self, token: FencingToken) -> bool {
        self.last_success.iter().chain(&self.last_failure).any(|ended| ended.run.token == token)
    }

    /// When the next attempt may begin, if the last run has failed and this period has another attempt. A fault that lasts for a few
    /// seconds would otherwise use up all of them.
    pub(crate) fn retry_at_ms(&self) -> Option<u64> {
        let last = self.history.as_ref()?.first().filter(|last| last.outcome == RunOutcome::Failed)?;
        let gap_ms = self.schedule.at_least_ms().unwrap_or_else(|| self.gap_ms());
        let usual_ms = PAUSES_MS[usize::from(self.attempts > 1)].min(gap_ms / 10);
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobRetriesAtOnce) {
            return None;
        }
        (!self.is_done && self.attempts > 0 && !self.has_used_attempts())
            .then(|| last.ended_ms.saturating_add(self.retry_after_ms.unwrap_or(usual_ms)))
    }

    /// Lets a release's closing time lengthen the time of a job without a period.
    pub(crate) fn stay_done_for(&mut self, ms: u64) {
        if self.schedule.at_least_ms().is_some_and(|own| ms > own) {
            self.period = Period::first(self.period.began_ms, ms);
        }
    }

    /// The job in a table that has lost its later history, and with it the lease of its run.
    pub(crate) fn restored(&self, now: ClusterTime, level: FeatureLevel) -> Self {
        let (mut job, cause) = (self.clone(), Reason::from_log("the cluster was restored from a backup"));
        job.end_run((RunOutcome::Failed, LeaseEnd::Expired, Some(&cause)), now, level);
        job
    }
}
