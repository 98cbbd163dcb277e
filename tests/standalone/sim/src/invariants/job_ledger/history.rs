//! The runs of one job, and the checks of each further step.

use super::{DecidedStart, JobStep, RunEnd};
use crate::report::{FederationStep, RarePath};
use crate::simulation::Simulation;
use crate::workload::now_us;
use kunci_core::job::{EndedRun, JobRefusal};
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::{FencingToken, ResourceName, Schedule};

/// One job since its first start, or since its cell was lost.
pub(super) struct JobHistory {
    name: ResourceName,
    /// The schedule and the attempts of its first start.
    schedule: Schedule,
    attempts: u32,
    /// Whether all starts had that schedule, and none was by hand.
    is_regular: bool,
    /// Whether a start was admitted at feature level 10 or higher.
    has_schedules: bool,
    /// How often a start may have begun anew, regardless of the earlier runs.
    beginnings: u64,
    /// The scheduled time of the last start.
    scheduled_ms: Option<u64>,
    since_us: u64,
    /// Whether the job may have had runs that are unknown here, and none has succeeded since.
    is_after_loss: bool,
    last_step: StepTime,
    /// The most time that any clock allows for, from the first start to the last step, in ms.
    passed_ms: u64,
    /// `passed_ms` at the last start that was decided as a new one.
    admitted_ms: u64,
    /// No run may begin before `passed_ms` has reached this.
    barred_until_ms: u64,
    /// The cluster times of the last grant and of the last end of a run, unless the job has moved since.
    granted_ms: Option<u64>,
    ended_ms: Option<u64>,
    current: Option<LedgerRun>,
    /// The runs that have reached a host, and ended.
    ended: Vec<(LedgerRun, RunEnd)>,
}

/// When a step was taken, by all clocks, in ms.
#[derive(Clone, Copy)]
struct StepTime {
    of_day_ms: u64,
    simulated_ms: u64,
    cluster_ms: u64,
    /// The place of the cluster.
    place: usize,
}

#[derive(Clone, Copy)]
struct LedgerRun {
    token: FencingToken,
    scheduled_ms: Option<u64>,
    /// `beginnings` at its grant.
    beginning: u64,
    /// `passed_ms` at a time when its period wasn't over.
    not_over_ms: u64,
    /// `passed_ms` at a time when its period had begun.
    begun_ms: u64,
}

impl StepTime {
    fn of(sim: &Simulation, of_day_ms: u64, table: &LockTable) -> Self {
        Self {
            of_day_ms,
            simulated_ms: now_us(sim) / 1_000,
            cluster_ms: table.now().as_ms(),
            place: sim.place(),
        }
    }

    fn most_ms_since(self, last: Self) -> u64 {
        let of_cluster_ms = if self.place == last.place { self.cluster_ms - last.cluster_ms } else { 0 };
        self.of_day_ms
            .saturating_sub(last.of_day_ms)
            .max(self.simulated_ms - last.simulated_ms)
            .max(of_cluster_ms)
    }
}

impl JobHistory {
    pub(super) fn new(
        sim: &Simulation,
        name: &ResourceName,
        start: &DecidedStart,
        table: &LockTable,
    ) -> Self {
        Self {
            name: name.clone(),
            schedule: start.options().schedule.clone(),
            attempts: start.options().attempts,
            is_regular: true,
            has_schedules: has_schedules(table),
            beginnings: 0,
            scheduled_ms: None,
            since_us: now_us(sim),
            is_after_loss: sim.ledger().history_lost_us(name.as_str()).is_some(),
            last_step: StepTime::of(sim, start.time_of_day_ms(), table),
            passed_ms: 0,
            admitted_ms: 0,
            barred_until_ms: 0,
            granted_ms: None,
            ended_ms: None,
            current: None,
            ended: Vec::new(),
        }
    }

    /// Whether the cells have lost the job's history since this one began.
    pub(super) fn is_lost(&self, sim: &Simulation) -> bool {
        sim.ledger().history_lost_us(self.name.as_str()) > Some(self.since_us)
    }

    /// Checks a step of the entry that the table has just applied.
    pub(super) fn take(&mut self, sim: &Simulation, step: &JobStep, table: &LockTable) {
        let now_ms = table.now().as_ms();
        let of_day_ms = if let JobStep::Started(start) = step {
            Some(start.time_of_day_ms())
        } else {
            table.view().time_of_day_ms()
        };
        if let Some(of_day_ms) = of_day_ms {
            self.take_time(sim, StepTime::of(sim, of_day_ms, table));
        }
        match step {
            JobStep::Started(start) => self.take_start(start, table),
            JobStep::Admitted => {
                sim.counts().add_path(
                    RarePath::JobCrossedRaise,
                    u64::from(has_schedules(table) && !self.has_schedules),
                );
                (self.admitted_ms, self.has_schedules) = (self.passed_ms, has_schedules(table));
            }
            JobStep::StillWaits(start) => {
                let late_ms =
                    of_day_ms.zip(start.wait_ends_ms()).and_then(|(at_ms, end_ms)| at_ms.checked_sub(end_ms));
                self.require(
                    sim,
                    late_ms.is_none() || table.is_behind() || !self.is_regular,
                    "job_standbys_leave",
                    || format!("has a standby {late_ms:?} ms after the end of its period"),
                );
            }
            JobStep::DoneAgain(start) => self.check_served(sim, start),
            JobStep::TimedOut(start, waited_ms) => {
                let is_by_day =
                    start.decided_ms.is_some_and(|since_ms| of_day_ms > Some(since_ms + waited_ms + 1_000));
                sim.counts().add_path(RarePath::JobStandbyEndedByDay, u64::from(is_by_day));
            }
            JobStep::Granted(start, token, scheduled_ms) => {
                let is_right =
                    scheduled_ms.map_or(start.scheduled_ms().is_none(), |ms| start.is_served_by(ms));
                self.require(sim, is_right || !self.is_regular, "job_scheduled_time", || {
                    format!("has the run {token} for {scheduled_ms:?}: expected {:?}", start.scheduled_ms())
                });
                self.take_grant(sim, *token, *scheduled_ms, now_ms);
            }
            JobStep::Ended(how) => self.take_end(sim, *how, now_ms),
            JobStep::Refused(start, refusal) => self.take_refusal(sim, start, refusal, now_ms),
        }
    }

    fn require(&self, sim: &Simulation, holds: bool, property: &'static str, what: impl FnOnce() -> String) {
        if !holds {
            sim.broken(property, || format!("{} ({:?}) {}", self.name, self.schedule, what()));
        }
    }

    /// The period, or the time for which a success counts, unless the job has a calendar or has had an irregular start.
    fn period_ms(&self) -> Option<u64> {
        self.schedule.every_ms().or(self.schedule.at_least_ms()).filter(|_| self.is_regular)
    }

    fn take_time(&mut self, sim: &Simulation, time: StepTime) {
        if time.place != self.last_step.place {
            (self.granted_ms, self.ended_ms) = (None, None);
            sim.counts().add_cell_step(FederationStep::JobMoved);
        }
        self.passed_ms += time.most_ms_since(self.last_step);
        self.last_step = time;
    }

    fn take_start(&mut self, start: &DecidedStart, table: &LockTable) {
        let options = start.options();
        self.is_regular &= options.schedule == self.schedule && !options.is_again && !options.has_terminal;
        let was_quiet = self.schedule.every_ms().is_some_and(|ms| self.passed_ms - self.admitted_ms > ms / 2);
        let is_other_time = start.scheduled_ms() != self.scheduled_ms;
        if has_schedules(table) && (was_quiet || is_other_time || !self.has_schedules) {
            (self.beginnings, self.barred_until_ms) = (self.beginnings + 1, 0);
        }
        self.scheduled_ms = start.scheduled_ms();
    }

    fn take_refusal(&mut self, sim: &Simulation, start: &DecidedStart, refusal: &JobRefusal, now_ms: u64) {
        match refusal {
            JobRefusal::Done { again_in_ms } => {
                self.check_served(sim, start);
                self.check_done(sim, now_ms);
                self.barred_until_ms = self.admitted_ms + again_in_ms;
            }
            JobRefusal::AttemptsUsed { again_in_ms, .. } => {
                self.check_attempts_used(sim);
                self.barred_until_ms = self.admitted_ms + again_in_ms;
            }
            JobRefusal::OtherSchedule { .. } => {
                sim.counts().add_path(RarePath::JobOtherSchedule, 1);
                self.require(sim, !self.is_regular, "job_other_schedule", || {
                    "refuses its only schedule".to_owned()
                });
            }
        }
    }

    fn take_grant(&mut self, sim: &Simulation, token: FencingToken, scheduled_ms: Option<u64>, now_ms: u64) {
        let run = LedgerRun {
            token,
            scheduled_ms,
            beginning: self.beginnings,
            not_over_ms: self.admitted_ms,
            begun_ms: self.passed_ms,
        };
        if let Some(other) = self.current.replace(run) {
            self.require(sim, false, "job_runs_apart", || {
                format!("has the run {token} beside {}", other.token)
            });
        }
        // The table overlooks a small step back of the time of day.
        let early_ms = self.barred_until_ms.saturating_sub(self.passed_ms);
        self.require(sim, self.period_ms().is_none_or(|ms| early_ms <= ms / 8), "job_one_success", || {
            format!("has the run {token} {early_ms} ms sooner than a start was told")
        });
        // The table knows the scheduled times of its last runs. Only a time of day that has gone far back asks for an older one.
        let mut recent = self.ended.iter().rev().take(EndedRun::KEPT);
        let is_repeated = recent.any(|(run, how)| {
            *how == RunEnd::Succeeded && scheduled_ms.is_some() && run.scheduled_ms == scheduled_ms
        });
        self.require(sim, !(is_repeated && self.is_regular), "job_one_success", || {
            format!("has the run {token} for {scheduled_ms:?}, which has had its success")
        });
        let is_taken_over = self
            .ended
            .last()
            .is_some_and(|(last, how)| *how == RunEnd::Failed && last.not_over_ms == run.not_over_ms);
        sim.counts().add_path(RarePath::JobTakenOver, u64::from(is_taken_over));
        self.granted_ms = Some(now_ms);
    }

    fn take_end(&mut self, sim: &Simulation, how: RunEnd, now_ms: u64) {
        let Some(run) = self.current.take().filter(|_| how != RunEnd::Abandoned) else { return };
        self.ended.push((run, how));
        self.ended_ms = Some(now_ms);
        if self.has_bound() {
            self.check_rate(
                sim,
                "job_attempts",
                self.ended.iter().map(|(run, _)| *run),
                self.attempts.into(),
            );
        }
        if how == RunEnd::Succeeded {
            self.is_after_loss = false;
            self.check_rate(sim, "job_one_success", self.successes(), 1);
        }
    }

    /// At feature level 9, only a job with a period has a bound on its attempts.
    const fn has_bound(&self) -> bool {
        self.has_schedules || self.schedule.every_ms().is_some()
    }

    fn successes(&self) -> impl DoubleEndedIterator<Item = LedgerRun> {
        self.ended.iter().filter(|(_, how)| *how == RunEnd::Succeeded).map(|(run, _)| *run)
    }

    fn failures_in_a_row(&self) -> usize {
        self.ended.iter().rev().take_while(|(_, how)| *how == RunEnd::Failed).count()
    }

    /// Checks the last of these runs against each earlier one of its beginning, if a period may have `each` of them.
    fn check_rate(
        &self,
        sim: &Simulation,
        property: &'static str,
        mut runs: impl DoubleEndedIterator<Item = LedgerRun>,
        each: u64,
    ) {
        let Some(last) = runs.next_back().filter(|_| self.is_regular) else { return };
        let earlier = runs
            .rev()
            .take_while(|run| (run.beginning, run.scheduled_ms) == (last.beginning, last.scheduled_ms));
        let Some(period_ms) = self.period_ms() else {
            let count = 1 + earlier.count() as u64;
            return self.require(sim, count <= each, property, || {
                format!("had {count} runs for {:?}", last.scheduled_ms)
            });
        };
        // The first run may be at the end of its period, and the period of the last one may begin early.
        let spare_ms = if self.schedule.every_ms().is_some() { period_ms * 3 / 2 } else { period_ms / 8 };
        for (count, first) in (2..).zip(earlier) {
            let span_ms = last.begun_ms - first.not_over_ms;
            if span_ms + spare_ms < (count - 1) / each * period_ms {
                let (from, to) = (first.token, last.token);
                return self.require(sim, false, property, || {
                    format!("had {count} runs in {span_ms} ms, from {from} to {to}")
                });
            }
        }
    }

    /// Checks that a start which is told `done` has had a success, and with a calendar one for its own time.
    fn check_served(&self, sim: &Simulation, start: &DecidedStart) {
        let is_served = self.successes().any(|run| run.scheduled_ms.is_none_or(|ms| start.is_served_by(ms)));
        self.require(sim, is_served || self.is_after_loss || !self.is_regular, "job_done", || {
            format!("is done without a success for {:?}", start.scheduled_ms())
        });
    }

    fn check_done(&self, sim: &Simulation, now_ms: u64) {
        let Some(period_ms) = self.period_ms() else { return };
        let has_succeeded = matches!(self.ended.last(), Some((_, RunEnd::Succeeded)));
        // A run may outlast its period. Its own standbys are done all the same.
        if self.is_after_loss || (has_succeeded && self.ended_ms == Some(now_ms)) {
            return;
        }
        self.require(sim, has_succeeded && self.current.is_none(), "job_done", || {
            "is done, although its last run hasn't succeeded".to_owned()
        });
        let age_ms = self.granted_ms.map_or(0, |granted_ms| now_ms - granted_ms);
        self.require(sim, age_ms <= period_ms * 5 / 4, "job_done", || {
            format!("is done by a run that began {age_ms} ms ago")
        });
    }

    fn check_attempts_used(&self, sim: &Simulation) {
        sim.counts().add_path(RarePath::JobAttemptsUsed, 1);
        let failures = self.failures_in_a_row();
        let are_used = self.current.is_none() && self.has_bound() && failures >= self.attempts as usize;
        self.require(sim, are_used || self.is_after_loss, "job_taken_over", || {
            format!("has no attempt left after {failures} failures")
        });
    }

    /// Checks what the table shows after an entry.
    pub(super) fn check_table(&self, sim: &Simulation, table: &LockTable) {
        let (view, Self { name, schedule, .. }) = (table.view(), self);
        let (status, standbys) = (view.status(name), view.queue(name));
        if self.is_after_loss {
            return;
        }
        let shown = view.job(name, 0).and_then(|job| job.last_success).map(|ended| ended.run.token);
        let last = self.successes().last().map(|run| run.token);
        self.require(sim, shown == last, "job_record", || {
            format!("shows the success {shown:?}: expected {last:?}")
        });
        // No host asks for a lock-delay, so a delay is a pause, or follows a success.
        let is_done = status.lock_delay_ms.is_some() && !status.is_paused;
        let is_free = status.holder.is_none() && status.lock_delay_ms.is_none() && status.closure.is_none();
        for standby in standbys {
            let (owner, left_ms) = (&standby.owner, standby.wait_remaining_ms);
            self.require(sim, !(is_free && standby.attached), "job_taken_over", || {
                format!("is free, and {owner} waits")
            });
            let ends_in_time = !self.is_regular || schedule.every_ms().is_none_or(|ms| left_ms <= ms * 3 / 2);
            self.require(sim, !is_done && ends_in_time, "job_standbys_leave", || {
                format!("keeps {owner} waiting for {left_ms} ms more, with the status {status:?}")
            });
        }
    }
}

fn has_schedules(table: &LockTable) -> bool {
    table.feature_level() >= FeatureLevel::SCHEDULES
}
