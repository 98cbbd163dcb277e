//! The runs of one job, and the checks of each further step.

use super::{JobStep, RunEnd};
use crate::report::{FederationStep, RarePath};
use crate::simulation::Simulation;
use crate::workload::now_us;
use kunci_core::LockTable;
use kunci_core::job::{JobRefusal, JobStart};
use kunci_types::{FencingToken, ResourceName, Schedule};

/// One job since its first start, or since its cell was lost.
pub(super) struct JobHistory {
    name: ResourceName,
    schedule: Schedule,
    since_us: u64,
    /// Whether the job may have had runs that are unknown here, and none has succeeded since.
    is_after_loss: bool,
    last_start: StartTime,
    /// The most time that any clock allows for, from the first start to the last one, in ms.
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

/// When a start came, by all clocks, in ms.
#[derive(Clone, Copy)]
struct StartTime {
    of_day_ms: u64,
    simulated_ms: u64,
    cluster_ms: u64,
    /// The place of the cluster.
    place: usize,
}

#[derive(Clone, Copy)]
struct LedgerRun {
    token: FencingToken,
    /// `passed_ms` at a time when its period wasn't over.
    not_over_ms: u64,
    /// `passed_ms` at a time when its period had begun.
    begun_ms: u64,
}

impl StartTime {
    fn of(sim: &Simulation, start: JobStart, cluster_ms: u64) -> Self {
        Self {
            of_day_ms: start.time_of_day_ms,
            simulated_ms: now_us(sim) / 1_000,
            cluster_ms,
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
    pub(super) fn new(sim: &Simulation, name: &ResourceName, start: JobStart, table: &LockTable) -> Self {
        Self {
            name: name.clone(),
            schedule: start.schedule,
            since_us: now_us(sim),
            is_after_loss: sim.ledger().history_lost_us(name.as_str()).is_some(),
            last_start: StartTime::of(sim, start, table.now().as_ms()),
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

    /// Checks a step that was taken at this cluster time.
    pub(super) fn take(&mut self, sim: &Simulation, step: JobStep, now_ms: u64) {
        match step {
            JobStep::Started(start) => self.take_start(sim, StartTime::of(sim, start, now_ms)),
            JobStep::Admitted => self.admitted_ms = self.passed_ms,
            JobStep::Granted(token) => self.take_grant(sim, token, now_ms),
            JobStep::Ended(how) => self.take_end(sim, how, now_ms),
            JobStep::Refused(JobRefusal::Done { again_in_ms }) => {
                self.check_done(sim, now_ms);
                self.barred_until_ms = self.admitted_ms + again_in_ms;
            }
            JobStep::Refused(JobRefusal::AttemptsUsed { again_in_ms, .. }) => {
                self.check_attempts_used(sim);
                self.barred_until_ms = self.admitted_ms + again_in_ms;
            }
        }
    }

    fn require(&self, sim: &Simulation, holds: bool, property: &'static str, what: impl FnOnce() -> String) {
        if !holds {
            sim.broken(property, || format!("{} ({:?}) {}", self.name, self.schedule, what()));
        }
    }

    fn take_start(&mut self, sim: &Simulation, time: StartTime) {
        if time.place != self.last_start.place {
            (self.granted_ms, self.ended_ms) = (None, None);
            sim.counts().add_cell_step(FederationStep::JobMoved);
        }
        self.passed_ms += time.most_ms_since(self.last_start);
        self.last_start = time;
    }

    fn take_grant(&mut self, sim: &Simulation, token: FencingToken, now_ms: u64) {
        let run = LedgerRun { token, not_over_ms: self.admitted_ms, begun_ms: self.passed_ms };
        if let Some(other) = self.current.replace(run) {
            self.require(sim, false, "job_runs_apart", || {
                format!("has the run {token} beside {}", other.token)
            });
        }
        // The table overlooks a small step back of the time of day.
        let early_ms = self.barred_until_ms.saturating_sub(self.passed_ms);
        self.require(sim, early_ms <= self.schedule.as_ms() / 8, "job_one_success", || {
            format!("has the run {token} {early_ms} ms sooner than a start was told")
        });
        let is_taken_over = self.ended_ms == Some(now_ms) && self.failures_in_a_row() > 0;
        sim.counts().add_path(RarePath::JobTakenOver, u64::from(is_taken_over));
        self.granted_ms = Some(now_ms);
    }

    fn take_end(&mut self, sim: &Simulation, how: RunEnd, now_ms: u64) {
        let Some(run) = self.current.take().filter(|_| how != RunEnd::Abandoned) else { return };
        self.ended.push((run, how));
        self.ended_ms = Some(now_ms);
        if let Some(attempts) = self.schedule.attempts() {
            let runs: Vec<_> = self.ended.iter().map(|(run, _)| *run).collect();
            self.check_rate(sim, "job_attempts", &runs, attempts.into());
        }
        if how == RunEnd::Succeeded {
            self.is_after_loss = false;
            self.check_rate(sim, "job_one_success", &self.successes().collect::<Vec<_>>(), 1);
        }
    }

    fn successes(&self) -> impl Iterator<Item = LedgerRun> {
        self.ended.iter().filter(|(_, how)| *how == RunEnd::Succeeded).map(|(run, _)| *run)
    }

    fn failures_in_a_row(&self) -> usize {
        self.ended.iter().rev().take_while(|(_, how)| *how == RunEnd::Failed).count()
    }

    /// Checks the last of these runs against each earlier one, if a period may have `each` of them.
    fn check_rate(&self, sim: &Simulation, property: &'static str, runs: &[LedgerRun], each: u64) {
        let (Some((last, earlier)), period_ms) = (runs.split_last(), self.schedule.as_ms()) else { return };
        // The first run may be at the end of its period, and the period of the last one may begin early.
        let spare_ms = if self.schedule.every_ms().is_some() { period_ms * 3 / 2 } else { period_ms / 8 };
        for (count, first) in (2..).zip(earlier.iter().rev()) {
            let span_ms = last.begun_ms - first.not_over_ms;
            if span_ms + spare_ms < (count - 1) / each * period_ms {
                let (from, to) = (first.token, last.token);
                return self.require(sim, false, property, || {
                    format!("had {count} runs in {span_ms} ms, from {from} to {to}")
                });
            }
        }
    }

    fn check_done(&self, sim: &Simulation, now_ms: u64) {
        let has_succeeded = matches!(self.ended.last(), Some((_, RunEnd::Succeeded)));
        // A run may outlast its period. Its own standbys are done all the same.
        if self.is_after_loss || (has_succeeded && self.ended_ms == Some(now_ms)) {
            return;
        }
        self.require(sim, has_succeeded && self.current.is_none(), "job_done", || {
            "is done, although its last run hasn't succeeded".to_owned()
        });
        let age_ms = self.granted_ms.map_or(0, |granted_ms| now_ms - granted_ms);
        self.require(sim, age_ms <= self.schedule.as_ms() * 5 / 4, "job_done", || {
            format!("is done by a run that began {age_ms} ms ago")
        });
    }

    fn check_attempts_used(&self, sim: &Simulation) {
        sim.counts().add_path(RarePath::JobAttemptsUsed, 1);
        let failures = self.failures_in_a_row();
        let are_used =
            self.current.is_none() && self.schedule.attempts().is_some_and(|most| failures >= most as usize);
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
        // No host asks for a lock-delay, so only a success leaves a delay.
        let is_done = status.lock_delay_ms.is_some();
        let is_free = status.holder.is_none() && !is_done && status.closure.is_none();
        for standby in standbys {
            let (owner, left_ms) = (&standby.owner, standby.wait_remaining_ms);
            self.require(sim, !(is_free && standby.attached), "job_taken_over", || {
                format!("is free, and {owner} waits")
            });
            let ends_in_time = schedule.every_ms().is_none_or(|period_ms| left_ms <= period_ms * 3 / 2);
            self.require(sim, !is_done && ends_in_time, "job_standbys_leave", || {
                format!("keeps {owner} waiting for {left_ms} ms more, with the status {status:?}")
            });
        }
    }
}
