//! Sends the standbys of a job away once they have nothing left to do. A start that repeats the job always has.

use super::RunEnd;
use crate::records::holding::Holding;
use crate::records::job::{Job, JobRefusal, JobStart, RunOutcome};
use crate::records::request::Waiter;
use crate::rules::effects::Effects;
use crate::rules::wait::WaitFailure;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::ResourceName;

fn start_of(standby: &Waiter) -> Option<&JobStart> {
    standby.role.start().map(|start| &**start)
}

fn is_repeat(standby: &Waiter) -> bool {
    start_of(standby).is_some_and(|start| start.options.is_again)
}

impl LockTable {
    pub(super) fn standbys_of(&self, name: &ResourceName) -> impl Iterator<Item = &Waiter> {
        self.waiters_at(name).filter(|waiter| waiter.role.is_standby())
    }

    pub(super) fn is_repeat_waiting(&self, name: &ResourceName) -> bool {
        self.standbys_of(name).any(is_repeat)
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
        let Some(job) = self.store.job(name).filter(|_| self.store.queue(name).is_some()).cloned() else {
            return;
        };
        let again_in_ms = job.opens_at_ms().saturating_sub(job.time_of_day_ms(now));
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobStandbysStay) && job.is_done {
            return;
        } else if crate::injected::is(crate::injected::Bug::JobNotTakenOver) && !job.is_done {
            let refusal = JobRefusal::AttemptsUsed { attempts: job.attempts, again_in_ms };
            return self.dismiss_standbys(effects, name, |_| Some(refusal.clone()));
        }
        let closed = delay.filter(|delay| delay.stays_closed());
        let has_succeeded = run.is_some_and(|run| run.outcome == RunOutcome::Done);
        if job.is_done || closed.is_some() {
            let again_in_ms = closed.map_or(again_in_ms, |delay| delay.until.ms_since(now));
            // The standbys of an earlier time have seen no success for it.
            self.end_standbys_of_past_times(effects, &job);
            self.dismiss_standbys(effects, name, |standby| {
                Some(job.refusal_as_done(start_of(standby), again_in_ms))
            });
        } else if has_succeeded {
            // The run has outlasted its period, so only the standbys of that period are done.
            let scheduled_ms =
                job.last_success.as_ref().and_then(|last| last.run.scheduled).map(|time| time.ms);
            self.dismiss_standbys(effects, name, |standby| {
                let own_ms = start_of(standby).and_then(JobStart::scheduled).map(|time| time.ms);
                let is_done =
                    standby.place <= job.period_revision && (own_ms.is_none() || own_ms == scheduled_ms);
                is_done.then_some(JobRefusal::Done { again_in_ms: 0 })
            });
            self.end_standbys_of_past_times(effects, &job);
        } else {
            self.end_standbys_of_past_times(effects, &job);
            if let Some(refusal) = run.and_then(|_| self.attempts_refusal(&job, again_in_ms)) {
                self.dismiss_standbys(effects, name, |_| Some(refusal.clone()));
            }
        }
    }

    /// Ends the waits for a scheduled time whose period is over, since no run may begin for it any more. Returns whether there was one.
    pub(super) fn end_standbys_of_past_times(&mut self, effects: &mut Effects, job: &Job) -> bool {
        let earlier = self.waiters_at(&job.name).take_while(|waiter| waiter.place <= job.period_revision);
        let has_time = |standby: &&Waiter| start_of(standby).is_some_and(|start| start.occurrence.is_some());
        let past: Vec<_> = earlier.filter(has_time).filter(|standby| !is_repeat(standby)).cloned().collect();
        past.iter().for_each(|standby| self.end_wait(effects, standby, WaitFailure::TimedOut));
        !past.is_empty()
    }

    /// Ends the wait of each standby for which `refusal_of` has a reason.
    pub(super) fn dismiss_standbys(
        &mut self,
        effects: &mut Effects,
        name: &ResourceName,
        refusal_of: impl Fn(&Waiter) -> Option<JobRefusal>,
    ) {
        let standbys = self.standbys_of(name).filter(|standby| !is_repeat(standby));
        let refused: Vec<_> =
            standbys.filter_map(|standby| Some((standby.clone(), refusal_of(standby)?))).collect();
        for (standby, refusal) in refused {
            self.end_wait(effects, &standby, WaitFailure::Job(&refusal));
        }
    }
}
