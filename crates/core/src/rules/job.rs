//! Decides which start of a job runs, which stand by, and when the job is done.
//!
//! A run is an ordinary lease of one resource and a standby an ordinary waiter, so runs never overlap. A success also leaves the delay of a release
//! with a closing time, which keeps other clients out. Starts go by the job's record instead, since that delay counts in cluster time.
//!
//! Invariants:
//!
//! 1. A job that is done, or that has used its attempts and has no run, has no standby.
//! 2. A record is removed only while its job has no run and no standby.

pub(crate) mod view;

use crate::records::command::Acquire;
use crate::records::event::EventKind;
use crate::records::holding::{Holding, HoldingKind};
use crate::records::job::{CurrentRun, Job, JobRefusal, JobStart, RemoveJobReply, RunOutcome};
use crate::records::reply::{AcquireRefusal, LeaseEnd};
use crate::records::request::{Waiter, WaiterRole};
use crate::rules::effects::Effects;
use crate::rules::wait::WaitFailure;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{ClientNetwork, CloseFor, ClusterTime, FencingToken, ResourceName, ResourceScope};

/// How long a record that is due to be forgotten stays, if its job has a run or a standby.
const KEPT_IN_USE_MS: u64 = 3_600_000;

/// What the end of a run means for its job.
#[derive(Clone, Copy)]
pub(crate) struct RunEnd {
    pub(crate) outcome: RunOutcome,
    /// Until when the resource stays closed, if the job is now done.
    pub(crate) done_until: Option<ClusterTime>,
}

impl LockTable {
    /// Records a start that may run or stand by, and returns for how long it stands by at most, in ms.
    pub(crate) fn admit_start(
        &mut self,
        effects: &mut Effects,
        acquire: &Acquire,
        start: &JobStart,
        source: Option<ClientNetwork>,
    ) -> Result<u64, AcquireRefusal> {
        let (name, at) = (acquire.locks.first(), (self.now(), self.head.revision));
        let known = self.store.job(name);
        let is_new = known.is_none();
        let job =
            known.map_or_else(|| Job::new(name.clone(), start, at, source), |job| job.started(start, at));
        let again_in_ms = job.opens_at_ms().saturating_sub(start.time_of_day_ms);
        if job.is_done {
            self.store.put_job(job);
            return Err(AcquireRefusal::Job(JobRefusal::Done { again_in_ms }));
        }
        let delay = self.holdings_at(name).find(|holding| holding.is_released()).cloned();
        let is_own =
            |delay: &Holding| job.last_success.as_ref().is_some_and(|last| last.run.token == delay.token);
        if let Some(delay) = delay.as_ref().filter(|delay| !is_own(delay)) {
            // A client that knows no jobs has said so with its closing time.
            return Err(AcquireRefusal::Job(JobRefusal::Done {
                again_in_ms: delay.until.ms_since(self.now()),
            }));
        }
        if self.head.closures.over(name).is_some() {
            return Err(AcquireRefusal::Blocked { resource: name.clone(), by: self.view().obstacle(name) });
        }
        if is_new {
            self.check_room_for_job(name, source).map_err(AcquireRefusal::OverLimit)?;
        }
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobRunsBesideHangingRun)
            && let Some(old) = self.run_of(&job).filter(|run| run.is_outdated)
        {
            self.store.set_holding(&acquire.locks, old.run.token, None);
        }
        let standby_ms = job.standby_ms(start.time_of_day_ms);
        let refusal = self.attempts_refusal(&job, again_in_ms);
        self.store.put_job(job);
        if let Some(refusal) = refusal {
            // This start may have named fewer attempts than those before it.
            self.dismiss_standbys(effects, name, |_| true, refusal);
        }
        if let Some(delay) = delay {
            self.store.set_holding(&delay.terms.locks, delay.token, None);
            self.hand_off(effects, &delay.terms.locks);
        } else if refusal.is_some() {
            self.hand_off(effects, &name.clone().into());
        }
        refusal.map_or(Ok(standby_ms), |refusal| Err(AcquireRefusal::Job(refusal)))
    }

    fn attempts_refusal(&self, job: &Job, again_in_ms: u64) -> Option<JobRefusal> {
        (job.has_used_attempts() && self.run_of(job).is_none())
            .then_some(JobRefusal::AttemptsUsed { attempts: job.attempts, again_in_ms })
    }

    /// A job's run, if its lease is current. A merge may have dropped that lease.
    fn run_of<'a>(&self, job: &'a Job) -> Option<&'a CurrentRun> {
        job.run.as_ref().filter(|current| self.store.lease(&job.name, current.run.token).is_some())
    }

    fn standbys_of(&self, name: &ResourceName) -> impl Iterator<Item = &Waiter> {
        self.waiters_at(name).filter(|waiter| waiter.role == WaiterRole::Standby)
    }

    /// Counts the lease that a start has just got as a run.
    pub(crate) fn begin_run(&mut self, name: &ResourceName, token: FencingToken) {
        let Some((mut job, lease)) = self.store.job(name).cloned().zip(self.store.lease(name, token)) else {
            return;
        };
        job.begin_run(lease.terms.owner.clone(), token, self.now());
        self.store.put_job(job);
    }

    /// The job whose run this lease is.
    fn job_of(&self, lease: &Holding) -> Option<Job> {
        let job = self.store.job(lease.terms.locks.first())?;
        job.run.as_ref().is_some_and(|current| current.run.token == lease.token).then(|| job.clone())
    }

    /// Lets a run go on under the lease to which it was transferred.
    pub(crate) fn transfer_run(&mut self, old: &Holding, new: &Holding) {
        let Some(mut job) = self.job_of(old) else { return };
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
    ) -> Option<RunEnd> {
        let mut job = self.job_of(lease).filter(|_| how != LeaseEnd::Transferred)?;
        let (now, outcome) =
            (self.now(), if close_for.is_some() { RunOutcome::Done } else { RunOutcome::Failed });
        #[cfg(kunci_inject)]
        let outcome = if crate::injected::is(crate::injected::Bug::JobDoneByCrash) && how == LeaseEnd::Expired
        {
            RunOutcome::Done
        } else {
            outcome
        };
        job.end_run(outcome, how, now);
        if let Some(close_for) = close_for {
            job.stay_done_for(close_for.as_ms());
        }
        let done_until =
            job.is_done.then(|| now.plus_ms(job.opens_at_ms().saturating_sub(job.time_of_day_ms(now))));
        self.store.put_job(job);
        Some(RunEnd { outcome, done_until })
    }

    /// Sends the standbys away for which the end of this lease has left nothing to do. The caller must then serve the lease's queues.
    pub(crate) fn settle_standbys(
        &mut self,
        effects: &mut Effects,
        lease: &Holding,
        run: Option<RunEnd>,
        delay: Option<&Holding>,
    ) {
        let (name, now) = (lease.terms.locks.first(), self.now());
        let Some(job) = self.store.job(name).filter(|_| self.store.queue(name).is_some()) else { return };
        let again_in_ms = job.opens_at_ms().saturating_sub(job.time_of_day_ms(now));
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobStandbysStay) && job.is_done {
            return;
        } else if crate::injected::is(crate::injected::Bug::JobNotTakenOver) && !job.is_done {
            let refusal = JobRefusal::AttemptsUsed { attempts: job.attempts, again_in_ms };
            return self.dismiss_standbys(effects, name, |_| true, refusal);
        }
        let closed = delay.filter(|delay| delay.kind == HoldingKind::StaysClosed);
        if job.is_done || closed.is_some() {
            let again_in_ms = closed.map_or(again_in_ms, |delay| delay.until.ms_since(now));
            self.dismiss_standbys(effects, name, |_| true, JobRefusal::Done { again_in_ms });
        } else if run.is_some_and(|run| run.outcome == RunOutcome::Done) {
            // The run has outlasted its period, so only the standbys of that period are done.
            let last = job.period_revision;
            self.dismiss_standbys(
                effects,
                name,
                |standby| standby.place <= last,
                JobRefusal::Done { again_in_ms: 0 },
            );
        } else if let Some(refusal) = run.and_then(|_| self.attempts_refusal(job, again_in_ms)) {
            self.dismiss_standbys(effects, name, |_| true, refusal);
        }
    }

    fn dismiss_standbys(
        &mut self,
        effects: &mut Effects,
        name: &ResourceName,
        is_meant: impl Fn(&Waiter) -> bool,
        refusal: JobRefusal,
    ) {
        let standbys: Vec<_> = self.standbys_of(name).filter(|standby| is_meant(standby)).cloned().collect();
        for standby in standbys {
            self.end_wait(effects, &standby, WaitFailure::Job(refusal));
        }
    }

    /// Lets a job run again in its period. Returns whether anything kept it from that.
    pub(crate) fn reopen_job(&mut self, name: &ResourceName) -> bool {
        let is_barred = |job: &&Job| job.is_done || (job.has_used_attempts() && self.run_of(job).is_none());
        let Some(job) = self.store.job(name).filter(is_barred) else { return false };
        self.store.put_job(Job { is_done: false, attempts: 0, ..job.clone() });
        true
    }

    fn is_in_use(&self, job: &Job) -> bool {
        self.run_of(job).is_some() || self.standbys_of(&job.name).next().is_some()
    }

    /// Removes a job's record, and the delay of its last success, so that its next start is a first one.
    pub(crate) fn remove_job(&mut self, effects: &mut Effects, name: &ResourceName) -> RemoveJobReply {
        let Some(job) = self.store.job(name) else { return RemoveJobReply::NoJob };
        if self.is_in_use(job) {
            return RemoveJobReply::InUse;
        }
        let delay =
            job.last_success.as_ref().and_then(|last| self.store.holding(name, last.run.token)).cloned();
        self.store.remove_job(name);
        self.add_event(effects, EventKind::Opened { scope: ResourceScope::Resource(name.clone()), id: None });
        if let Some(delay) = delay {
            self.store.set_holding(&delay.terms.locks, delay.token, None);
            self.hand_off(effects, &delay.terms.locks);
        }
        RemoveJobReply::Removed
    }

    /// Forgets a job that has had no start for long. While its name moves to another cell, the record must stay as it is sent.
    pub(crate) fn forget_job(&mut self, name: &ResourceName) {
        let Some(job) = self.store.job(name) else { return };
        if self.is_in_use(job) || self.head.is_frozen(name) {
            self.store.put_job(Job { forget_at: self.now().plus_ms(KEPT_IN_USE_MS), ..job.clone() });
        } else {
            self.store.remove_job(name);
        }
    }
}
