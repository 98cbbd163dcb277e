//! Decides which start of a job runs, which stand by, and when the job is done.
//!
//! A run is an ordinary lease of one resource and a standby an ordinary waiter, so runs never overlap. A success also leaves the delay of a release
//! with a closing time, which keeps other clients out. Starts go by the job's record instead. The pause after a failure is a delay
//! only once a standby waits for its end, so until then it keeps no ordinary holder out.
//!
//! Invariants:
//!
//! 1. A job that is done, or that has used its attempts and has no run, has no standby but those that repeat it.
//! 2. A record is removed only while its job has no run and no standby.

mod runs;
mod standbys;
pub(crate) mod view;

pub(crate) use runs::RunEnd;

use crate::records::command::Acquire;
use crate::records::event::EventKind;
use crate::records::feature_level::FeatureLevel;
use crate::records::holding::{ENDED_BY_RESTORE, Holding, HoldingKind};
use crate::records::job::{CurrentRun, Job, JobRefusal, JobStart, RemoveJobReply};
use crate::records::reply::{AcquireRefusal, Obstacle};
use crate::rules::effects::Effects;
use crate::rules::restore::closed;
use crate::state::table::LockTable;
use kunci_types::{ClientNetwork, ResourceName, ResourceScope, Wait};

/// How long a record that is due to be forgotten stays, if its job has a run or a standby.
const KEPT_IN_USE_MS: u64 = 3_600_000;

impl LockTable {
    /// Records a start that may run or stand by. Returns for how long it stands by at most, in ms, unless it repeats the job.
    pub(crate) fn admit_start(
        &mut self,
        effects: &mut Effects,
        acquire: &Acquire,
        start: &JobStart,
        source: Option<ClientNetwork>,
    ) -> Result<Option<u64>, AcquireRefusal> {
        let (name, is_again) = (acquire.locks.first(), start.options.is_again);
        let is_new = self.store.job(name).is_none();
        let (job, at_ms) = self.job_after(name, start, source);
        let again_in_ms = job.opens_at_ms().saturating_sub(at_ms);
        if job.is_done && !is_again {
            let start = Some(start).filter(|_| self.feature_level() >= FeatureLevel::SCHEDULES);
            let refusal = job.refusal_as_done(start, again_in_ms);
            // With a calendar, such a start tells the record nothing, and most starts are such.
            if start.is_none_or(|start| start.occurrence.is_none())
                || self.store.job(name).is_some_and(|known| known.period != job.period)
            {
                self.store.put_job(job);
            }
            return Err(AcquireRefusal::Job(refusal));
        }
        let delay = self.delay_in_way(&job, start)?;
        if self.head.closures.over(name).is_some() {
            return Err(AcquireRefusal::Blocked { resource: name.clone(), by: self.view().obstacle(name) });
        }
        if is_new {
            self.check_room_for_job(&job).map_err(AcquireRefusal::OverLimit)?;
        }
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobRunsBesideHangingRun)
            && let Some(old) = self.run_of(&job).filter(|run| run.is_outdated)
        {
            self.store.set_holding(&acquire.locks, old.run.token, None);
        }
        let standby_ms = job.standby_ms(at_ms);
        let refusal = self.attempts_refusal(&job, again_in_ms);
        let mut has_left = self.run_of(&job).is_none() && self.end_standbys_of_past_times(effects, &job);
        let paused = if is_again { Ok(()) } else { self.begin_pause(&job, acquire) };
        self.store.put_job(job);
        paused?;
        if let Some(refusal) = &refusal {
            // This start may have named fewer attempts than those before it.
            self.dismiss_standbys(effects, name, |_| Some(refusal.clone()));
            has_left = true;
        }
        if let Some(delay) = delay {
            self.end_delay(effects, &delay);
        } else if has_left {
            self.hand_off(effects, &name.clone().into());
        }
        match refusal {
            _ if is_again => Ok(None),
            Some(refusal) => Err(AcquireRefusal::Job(refusal)),
            None => Ok(Some(standby_ms)),
        }
    }

    /// The record after a start, and the time of day of that start.
    fn job_after(&self, name: &ResourceName, start: &JobStart, source: Option<ClientNetwork>) -> (Job, u64) {
        let (now, revision) = (self.now(), self.head.revision);
        let has_schedules = self.feature_level() >= FeatureLevel::SCHEDULES;
        let at_ms = self.view().time_of_day_ms().unwrap_or(start.time_of_day_ms);
        let job = match self.store.job(name).cloned() {
            Some(mut job) if has_schedules => {
                job.see_time(now, at_ms);
                job.take_start(start, revision);
                job
            }
            Some(mut job) => {
                job.take_start_at_level_9(start, now, revision);
                job
            }
            None => {
                let job = Job::new(name.clone(), start, ((now, at_ms), revision), source);
                Job { last_start: job.last_start.filter(|_| has_schedules), ..job }
            }
        };
        (job, at_ms)
    }

    /// The delay that a start ends: that of a success which no longer counts, or the pause of an earlier period. A repeat ends any pause.
    fn delay_in_way(&self, job: &Job, start: &JobStart) -> Result<Option<Holding>, AcquireRefusal> {
        let Some(delay) = self.holdings_at(&job.name).find(|delay| delay.is_released() || delay.is_pause())
        else {
            return Ok(None);
        };
        let is_again = start.options.is_again;
        if delay.is_pause() {
            return Ok((is_again || job.attempts == 0).then(|| delay.clone()));
        }
        if job.has_ended_run(delay.token) {
            return Ok(Some(delay.clone()));
        }
        if is_again {
            return Ok(None);
        }
        // A client that knows no jobs has said so with its closing time.
        Err(AcquireRefusal::Job(JobRefusal::Done { again_in_ms: self.view().remaining_ms_of(delay) }))
    }

    /// Keeps a start from a resource that is free, if its job pauses.
    fn begin_pause(&mut self, job: &Job, acquire: &Acquire) -> Result<(), AcquireRefusal> {
        let pause = self.pause_of(job).filter(|_| self.store.shown_occupants(&job.name).is_none());
        let Some(((until, kind), failed)) = pause.zip(job.last_failure.as_ref()) else { return Ok(()) };
        if acquire.wait == Wait::Try {
            let by = Obstacle::Pause { remaining_ms: until.ms_since(self.now()) };
            return Err(AcquireRefusal::Blocked { resource: job.name.clone(), by });
        }
        let delay =
            closed(acquire.locks.clone(), &failed.run.owner, ENDED_BY_RESTORE, failed.run.token, until);
        self.put_holding(&Holding { kind, ..delay });
        Ok(())
    }

    fn end_delay(&mut self, effects: &mut Effects, delay: &Holding) {
        self.store.set_holding(&delay.terms.locks, delay.token, None);
        self.hand_off(effects, &delay.terms.locks);
    }

    fn attempts_refusal(&self, job: &Job, again_in_ms: u64) -> Option<JobRefusal> {
        (!job.is_done && job.has_used_attempts() && self.run_of(job).is_none())
            .then_some(JobRefusal::AttemptsUsed { attempts: job.attempts, again_in_ms })
    }

    /// A job's run, if its lease is current. A merge may have dropped that lease.
    fn run_of<'a>(&self, job: &'a Job) -> Option<&'a CurrentRun> {
        job.run.as_ref().filter(|current| self.store.lease(&job.name, current.run.token).is_some())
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

    /// Removes a job's record, and the delay of its last run, so that its next start is a first one.
    pub(crate) fn remove_job(&mut self, effects: &mut Effects, name: &ResourceName) -> RemoveJobReply {
        let Some(job) = self.store.job(name) else { return RemoveJobReply::NoJob };
        if self.is_in_use(job) {
            return RemoveJobReply::InUse;
        }
        let is_of_success =
            |delay: &Holding| job.last_success.as_ref().is_some_and(|last| last.run.token == delay.token);
        // The lock-delay of a failed run stays, because that run may still write.
        let is_of_failure = |delay: &Holding| {
            delay.is_pause()
                || (job.has_ended_run(delay.token) && matches!(delay.kind, HoldingKind::StaysClosed(Some(_))))
        };
        let delay =
            self.holdings_at(name).find(|delay| is_of_success(delay) || is_of_failure(delay)).cloned();
        self.store.remove_job(name);
        self.add_event(effects, EventKind::Opened { scope: ResourceScope::Resource(name.clone()), id: None });
        if let Some(delay) = delay {
            self.end_delay(effects, &delay);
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
