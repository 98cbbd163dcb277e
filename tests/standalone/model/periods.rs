//! Starts a job on the lock table by thousands of random schedules, and checks which starts run it.
//!
//! Most phases lie near a sixteenth of the period, because the borders of periods do. A failure names its seed.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use kunci_core::command::{
    Acquire, Command, Entry, LeaseLasts, Proof, RaiseFeatureLevel, Release, RequestIdFrom,
};
use kunci_core::job::{JobRefusal, JobStart};
use kunci_core::reply::{AcquireRefusal, AcquireReply, Reply};
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::{
    Attempt, Caller, CloseFor, ClusterTime, LeaseId, LockDelay, Owner, RequestId, ResourceName, Schedule,
    Wait,
};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use std::ops::Range;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The time of day at which each schedule begins: a time in 2027.
const BEGINS_MS: u64 = 1_800_000_000_000;
/// How many schedules each test draws.
const SCHEDULES: u64 = 2_000;

/// One job on a table of its own. All times are real ms since the schedule began.
struct TestedJob {
    seed: u64,
    random: Xoshiro256PlusPlus,
    table: LockTable,
    period_ms: u64,
    starts: u64,
    /// The time so far in which the cluster had no leader, and so its time stood still.
    outages_ms: u64,
    /// How far the cluster's time of day is ahead.
    ahead_ms: u64,
    /// The skew of each host's clock.
    skews_ms: Vec<u64>,
    /// The most that a host's start is later than its clock says.
    jitter_ms: u64,
}

impl TestedJob {
    fn new(seed: u64, period_ms: Option<u64>) -> Self {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let any_ms = [1_000, 9_000, 60_000, HOUR_MS, DAY_MS][random.random_range(0..5)];
        let period_ms = period_ms.unwrap_or(any_ms);
        // Skew and jitter together are up to a sixteenth of the period.
        let jitter_ms = period_ms / [32, 100, 1_000][random.random_range(0..3)];
        let skews_ms = (0..random.random_range(1..=5)).map(|_| random.random_range(0..=jitter_ms)).collect();
        let (mut table, level) = (LockTable::new(), FeatureLevel::JOBS);
        table.apply(&Entry::new(
            ClusterTime::START,
            vec![Command::RaiseFeatureLevel(RaiseFeatureLevel { level })],
        ));
        Self { seed, random, table, period_ms, starts: 0, outages_ms: 0, ahead_ms: 0, skews_ms, jitter_ms }
    }

    fn draw(&mut self, range: Range<u64>) -> u64 {
        self.random.random_range(range)
    }

    /// A time within a period.
    fn phase_ms(&mut self) -> u64 {
        let period_ms = self.period_ms;
        if self.draw(0..3) == 0 {
            return self.draw(0..period_ms);
        }
        let near_ms = [1, period_ms / 1_000, period_ms / 40][self.random.random_range(0..3)];
        (self.draw(1..17) * period_ms / 16 + self.draw(0..2 * near_ms + 1) - near_ms) % period_ms
    }

    /// Starts the job, and returns whether it ran. A run ends at once, with a success unless `close_for` is `None`.
    fn start_and_end(&mut self, at_ms: u64, close_for: Option<CloseFor>) -> bool {
        self.starts += 1;
        let (resource, owner) = (ResourceName::from_log("job"), Owner::from_log("host"));
        let lease_id = LeaseId::from_bytes(u128::from(self.starts).to_be_bytes());
        let schedule = Schedule::Every { period_ms: self.period_ms, attempts: Schedule::ATTEMPTS_DEFAULT };
        let start = Acquire {
            locks: resource.clone().into(),
            caller: Caller::Unproven(owner.clone()),
            owner,
            request_id: RequestId::from_log(&self.starts.to_string()),
            request_id_from: RequestIdFrom::Client,
            ttl: None,
            lasts: LeaseLasts::ForTtl,
            job: Some(JobStart { schedule, time_of_day_ms: BEGINS_MS + at_ms + self.ahead_ms }),
            wait: Wait::Try,
            lock_delay: LockDelay::from_ms(0),
            metadata: None,
            lease_id,
            attempt: Attempt::new(self.starts),
            session: None,
        };
        let release =
            Release { resource, proof: Proof::LeaseId(lease_id), close_for, session: None, report: None };
        let now = ClusterTime::from_ms(at_ms - self.outages_ms);
        let applied =
            self.table.apply(&Entry::new(now, vec![Command::Acquire(start), Command::Release(release)]));
        match &applied.replies.first().unwrap().value {
            Reply::Acquire(AcquireReply::Granted(_)) => true,
            Reply::Acquire(AcquireReply::Refused(AcquireRefusal::Job(JobRefusal::Done { .. }))) => false,
            other => panic!("seed {}: the start at {at_ms} ms was answered {other:?}", self.seed),
        }
    }

    fn start(&mut self, at_ms: u64) -> bool {
        self.start_and_end(at_ms, Some(CloseFor::from_ms(0)))
    }

    /// Lets the crontabs of all hosts fire, and returns how many runs that made.
    fn fire(&mut self, at_ms: u64) -> usize {
        let late = |skew_ms: &u64| at_ms + skew_ms + self.random.random_range(0..=self.jitter_ms);
        let mut starts_ms: Vec<_> = self.skews_ms.iter().map(late).collect();
        starts_ms.sort_unstable();
        starts_ms.into_iter().filter(|at_ms| self.start(*at_ms)).count()
    }

    /// Lets the crontabs fire in `count` periods, each of which must have one run. Returns their next time.
    fn expect_runs(&mut self, first_ms: u64, count: u64) -> u64 {
        for at_ms in (0..count).map(|number| first_ms + number * self.period_ms).collect::<Vec<_>>() {
            let runs = self.fire(at_ms);
            assert_eq!(
                runs, 1,
                "seed {}: the runs at {at_ms} ms, with a period of {} ms",
                self.seed, self.period_ms
            );
        }
        first_ms + count * self.period_ms
    }

    /// Lets the crontabs fire once, when an earlier run may count for their period. Returns their next time.
    fn expect_one_run_at_most(&mut self, at_ms: u64) -> u64 {
        assert!(self.fire(at_ms) <= 1, "seed {}: several runs at {at_ms} ms", self.seed);
        at_ms + self.period_ms
    }

    /// Runs the job by hand, and then from crontabs at any phase for a few periods. Returns their next time.
    fn begin_crontab(&mut self, periods: Range<u64>) -> u64 {
        assert!(self.start(0), "seed {}: the first start is skipped", self.seed);
        let (phase_ms, periods) = (self.phase_ms(), self.draw(periods));
        let next_ms = self.expect_one_run_at_most(phase_ms);
        self.expect_runs(next_ms, periods)
    }

    /// The starts of interval timers with random phases, in order. Their clocks drift, and each sleeps a little too long.
    fn timers(&mut self, hosts: u64, until_ms: u64) -> Vec<u64> {
        let (period_ms, mut starts_ms) = (self.period_ms, Vec::new());
        for _ in 0..hosts {
            let own_ms = period_ms - period_ms / 1_000 + self.draw(0..period_ms / 500 + 1);
            let mut at_ms = self.phase_ms();
            while at_ms < until_ms {
                starts_ms.push(at_ms);
                at_ms += own_ms + self.draw(0..period_ms / 200);
            }
        }
        starts_ms.sort_unstable();
        starts_ms
    }

    /// Any runs that follow each other take a period each, except that the first may be late and the last early.
    fn check_no_burst(&self, runs_ms: &[u64]) {
        for (place, first_ms) in runs_ms.iter().enumerate() {
            for (between, last_ms) in (0..).zip(&runs_ms[place + 1..]) {
                let least_ms =
                    (between * self.period_ms).saturating_sub(self.period_ms / 4).max(self.period_ms / 8);
                assert!(
                    last_ms - first_ms >= least_ms,
                    "seed {}: a burst from {first_ms} ms on: {runs_ms:?}",
                    self.seed
                );
            }
        }
    }
}

fn for_each_schedule(period_ms: Option<u64>, test: impl Fn(&mut TestedJob)) {
    let batch: u64 = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    (batch * SCHEDULES..(batch + 1) * SCHEDULES).for_each(|seed| test(&mut TestedJob::new(seed, period_ms)));
}

#[test]
fn a_crontab_runs_once_in_each_period_whenever_the_first_run_was() {
    for_each_schedule(None, |job| {
        job.begin_crontab(12..13);
    });
}

#[test]
fn a_daily_crontab_runs_once_a_day_across_daylight_saving() {
    for_each_schedule(Some(DAY_MS), |job| {
        let mut next_ms = job.begin_crontab(1..5);
        let is_spring_first = job.draw(0..2) == 0;
        for is_spring in [is_spring_first, !is_spring_first] {
            let days = job.draw(3..6);
            next_ms = job.expect_runs(if is_spring { next_ms - HOUR_MS } else { next_ms + HOUR_MS }, days);
        }
    });
}

#[test]
fn a_late_run_does_not_cost_the_next_one() {
    for_each_schedule(None, |job| {
        let next_ms = job.begin_crontab(3..6);
        let late_ms = job.phase_ms() * 3 / 4;
        assert!(
            job.start(next_ms + job.skews_ms[0] + late_ms),
            "seed {}: the late start is skipped",
            job.seed
        );
        job.expect_runs(next_ms + job.period_ms, 3);
    });
}

#[test]
fn a_run_by_hand_after_a_failure_does_not_cost_the_next_one() {
    for_each_schedule(None, |job| {
        let next_ms = job.begin_crontab(3..6);
        let (failed_ms, later_ms) = (next_ms + job.skews_ms[0], job.phase_ms() * 5 / 8);
        assert!(job.start_and_end(failed_ms, None), "seed {}: the start on schedule is skipped", job.seed);
        assert!(job.start(failed_ms + later_ms), "seed {}: the start by hand is skipped", job.seed);
        job.expect_runs(next_ms + job.period_ms, 3);
    });
}

#[test]
fn many_interval_timers_together_keep_the_rate_of_one() {
    const PERIODS: u64 = 30;
    for_each_schedule(None, |job| {
        let hosts = [1, 2, 3, 3, 5, 12][job.random.random_range(0..6)];
        let mut runs_ms = job.timers(hosts, PERIODS * job.period_ms);
        runs_ms.retain(|at_ms| job.start(*at_ms));
        job.check_no_burst(&runs_ms);
        assert!(runs_ms.len() as u64 >= PERIODS - 1, "seed {}: {hosts} timers ran at {runs_ms:?}", job.seed);
    });
}

#[test]
fn after_an_outage_a_crontab_runs_at_its_next_time() {
    for_each_schedule(None, |job| {
        let next_ms = job.begin_crontab(3..6);
        let missed_ms = job.draw(0..5) * job.period_ms;
        job.outages_ms = missed_ms + job.phase_ms() * 7 / 8;
        job.expect_runs(next_ms + missed_ms, 4);
    });
}

#[test]
fn after_an_outage_interval_timers_make_no_burst() {
    for_each_schedule(None, |job| {
        let (hosts, period_ms) = (job.draw(1..8), job.period_ms);
        let begins_ms = 3 * period_ms + job.phase_ms();
        let outage = begins_ms..begins_ms + job.draw(0..6) * period_ms + job.phase_ms();
        let mut runs_ms = job.timers(hosts, 16 * period_ms);
        runs_ms.retain(|at_ms| {
            job.outages_ms = if *at_ms < outage.end { 0 } else { outage.end - outage.start };
            !outage.contains(at_ms) && job.start(*at_ms)
        });
        job.check_no_burst(&runs_ms);
        let first_ms = runs_ms.iter().find(|at_ms| **at_ms >= outage.end).unwrap();
        assert!(*first_ms < outage.end + 2 * period_ms, "seed {}: after {outage:?}: {runs_ms:?}", job.seed);
    });
}

#[test]
fn a_clock_that_jumps_ahead_and_back_blocks_a_job_for_a_period_at_most() {
    for_each_schedule(None, |job| {
        let (mut next_ms, period_ms) = (job.begin_crontab(1..4), job.period_ms);
        job.ahead_ms = [0, 1, 1_000][job.random.random_range(0..3)] * period_ms + job.phase_ms();
        for _ in 0..job.draw(1..4) {
            next_ms = job.expect_one_run_at_most(next_ms);
        }
        job.ahead_ms = 0;
        // The last start that saw the wrong clock was a period before `next_ms`, apart from skew and jitter.
        next_ms = job.expect_one_run_at_most(next_ms);
        job.expect_runs(next_ms, 4);
    });
}
