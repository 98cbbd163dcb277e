//! Follows the lease of a job's run from its grant to its end, and to the delay that it leaves.

use crate::records::feature_level::FeatureLevel;
use crate::records::holding::{Holding, HoldingKind};
use crate::records::job::{CurrentRun, Job, JobStart, RunOutcome, ScheduledTime};
use crate::records::reply::{Grant, LeaseEnd};
use crate::rules::clock::CLOSING_MARGIN_MS;
use crate::state::table::LockTable;
use kunci_types::{CloseFor, ClusterTime, FencingToken, Reason, ResourceName};

/// What the end of a run means for its job.
#[derive(Clone, Copy)]
pub(crate) struct RunEnd {
    pub(crate) outcome: RunOutcome,
    /// Until when the resource stays closed, if the job is now done.
    pub(crate) done_until: Option<ClusterTime>,
}

impl LockTable {
    /// A copy of a job's record that knows the present time of day.
    fn current_job(&self, job: &Job) -> Job {
        let mut job = job.clone();
        if let Some(at_ms) = self.view().time_of_day_ms() {
            job.see_time(self.now(), at_ms);
        }
        job
    }

    /// Counts the lease that a start has just got as a run, and completes its grant.
    pub(crate) fn begin_run(&mut self, name: &ResourceName, start: Option<&JobStart>, grant: &mut Grant) {
        let Some((job, lease)) = self.store.job(name).zip(self.store.lease(name, grant.token)) else {
            return;
        };
        let mut job = self.current_job(job);
        grant.scheduled = job.begin_run((lease.terms.owner.clone(), grant.token), start, self.now());
        self.store.put_job(job);
    }

    /// The job whose run this lease is, with that run.
    fn job_of(&self, name: &ResourceName, token: FencingToken) -> Option<(&Job, &CurrentRun)> {
        let job = self.store.job(name)?;
        Some((job, job.run.as_ref().filter(|current| current.run.token == token)?))
    }

    /// The scheduled time of a lease that is a run.
    pub(crate) fn scheduled_time_of(&self, lease: &Holding) -> Option<ScheduledTime> {
        self.job_of(lease.terms.locks.first(), lease.token)?.1.run.scheduled
    }

    /// Lets a run go on under the lease to which it was transferred.
    pub(crate) fn transfer_run(&mut self, old: &Holding, new: &Holding) {
        let Some(mut job) = self.job_of(old.terms.locks.first(), old.token).map(|(job, _)| job.clone())
        else {
            return;
        };
        if let Some(CurrentRun { run, .. }) = &mut job.run {
            (run.owner, run.token) = (new.terms.owner.clone(), new.token);
        }
        self.store.put_job(job);
    }

    /// Records the end of a lease, if it is a run. It has succeeded if its release names a closing time.
    pub(crate) fn end_run(
        &mut self,
        lease: &Holding,
        how: LeaseEnd,
        close_for: Option<CloseFor>,
        cause: Option<&Reason>,
    ) -> Option<RunEnd> {
        let (job, _) =
            self.job_of(lease.terms.locks.first(), lease.token).filter(|_| how != LeaseEnd::Transferred)?;
        let (mut job, now) = (self.current_job(job), self.now());
        let outcome = if close_for.is_some() { RunOutcome::Done } else { RunOutcome::Failed };
        #[cfg(kunci_inject)]
        let outcome = if crate::injected::is(crate::injected::Bug::JobDoneByCrash) && how == LeaseEnd::Expired
        {
            RunOutcome::Done
        } else {
            outcome
        };
        job.end_run((outcome, how, cause), now, self.feature_level());
        if let Some(close_for) = close_for {
            job.stay_done_for(close_for.as_ms());
        }
        let done_until = self.done_until(&job);
        self.store.put_job(job);
        Some(RunEnd { outcome, done_until })
    }

    /// Until when a job that is done keeps its resource closed. It doesn't while a start waits to repeat it.
    fn done_until(&self, job: &Job) -> Option<ClusterTime> {
        let is_closed = job.is_done && !self.is_repeat_waiting(&job.name);
        is_closed
            .then(|| self.now().plus_ms(job.opens_at_ms().saturating_sub(job.time_of_day_ms(self.now()))))
    }

    /// The delay that a job needs once a lease or a lock-delay on its name is over. Its standbys may have to wait for the pause after a
    /// failure. And if a repeat of a job that is done has failed, the resource is closed as it was before.
    pub(crate) fn delay_of_job(&self, ended: &Holding) -> Option<Holding> {
        let (locks, now) = (&ended.terms.locks, self.now());
        let job =
            self.store.job(locks.first()).filter(|_| self.feature_level() >= FeatureLevel::SCHEDULES)?;
        if locks.is_several() || !locks.mode().is_exclusive() {
            return None;
        }
        let job = self.current_job(job);
        if job.is_done {
            let is_repeat = job.last_failure.as_ref().is_some_and(|last| last.run.token == ended.token);
            let until = self.done_until(&job).filter(|until| is_repeat && *until > now)?;
            let end_ms = job.opens_at_ms().saturating_add(CLOSING_MARGIN_MS);
            return Some(ended.with(until, HoldingKind::StaysClosed(Some(end_ms))));
        }
        let is_awaited = self.standbys_of(&job.name).next().is_some() && !self.is_repeat_waiting(&job.name);
        self.pause_of(&job).filter(|_| is_awaited).map(|(until, kind)| ended.with(until, kind))
    }

    /// The end and the kind of the delay that keeps standbys waiting, if a job pauses now.
    pub(super) fn pause_of(&self, job: &Job) -> Option<(ClusterTime, HoldingKind)> {
        let (now, end_ms) = (self.now(), job.retry_at_ms()?);
        let until = now.plus_ms(end_ms.saturating_sub(job.time_of_day_ms(now)));
        (until > now).then_some((until, HoldingKind::Pause(Some(end_ms.saturating_add(CLOSING_MARGIN_MS)))))
    }
}
