//! Fleets of hosts that start the same job, from crontabs on skewed clocks or from interval timers.
//!
//! During the faults their runs succeed, fail, crash and hang, and `invariants/job_ledger.rs` checks the log. Afterwards
//! `fleets/trial.rs` checks what the hosts of new fleets see.

mod calls;
mod crontabs;
mod host;
mod trial;

pub(crate) use trial::run as run_trial;

use super::finish::Finish;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use host::{JobHost, RunFate};
use kunci_types::{Calendar, JobOptions, Schedule};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The prefix of all jobs. No other client uses these names, since only the checks of jobs know when they are free.
pub(crate) const JOBS: &str = "jobs/";
/// The hosts, each of which starts every job.
const HOSTS: u64 = 4;

/// What starts a job on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Timer {
    /// All hosts start it at the same time by their own clocks.
    Crontab,
    /// Each host starts it a period after its own last start.
    Interval,
}

/// One job, and how its hosts start it.
#[derive(Clone, Debug)]
struct Fleet {
    job: String,
    options: JobOptions,
    /// The time between two starts of a host.
    period_ms: u64,
    ttl_ms: u64,
    /// For how long a host repeats a start that no node answers.
    patience: Duration,
    /// Each run meets one of these.
    fates: &'static [RunFate],
}

/// Starts the fleets, if the run's plan says so.
pub(super) fn begin(sim: &Simulation, finish: &Finish, clients: &mut JoinSet<()>) {
    use RunFate::{Crashes, Fails, Hangs, Succeeds};
    if !sim.plan().has_jobs {
        return;
    }
    let mut random = sim.random("fleets");
    let hosts = JobHost::all(sim, "j");
    for name in ["crontab", "timers", "at-least", "calendar"] {
        let period_ms =
            if name == "calendar" { 1_000 * random.between(4, 6) } else { random.between(3_000, 7_000) };
        let mut options = JobOptions::of(match name {
            "at-least" => Schedule::AtLeast(period_ms / 2),
            "calendar" => calendar(0, period_ms),
            _ => Schedule::Every(period_ms),
        });
        // Feature level 9 refuses these options, except for the attempts of a period. It also refuses calendars.
        if !sim.plan().has_old_data {
            options.retry_after_ms = random.pick(&[None, None, Some(0), Some(1_500)]).copied().flatten();
        }
        if !sim.plan().has_old_data || name != "at-least" {
            options.attempts = 1 + random.below(3) as u32;
        }
        let timer = if name == "timers" { Timer::Interval } else { Timer::Crontab };
        let fleet = Fleet {
            job: format!("{JOBS}{name}"),
            options,
            period_ms,
            // Most of the policies that the load sets allow this.
            ttl_ms: 2_000,
            patience: Duration::from_secs(5),
            fates: &[Succeeds, Succeeds, Succeeds, Succeeds, Succeeds, Fails, Fails, Fails, Crashes, Hangs],
        };
        for host in &hosts {
            clients.spawn(start_again_and_again(host.clone(), fleet.clone(), timer, finish.clone()));
        }
    }
}

/// The calendar with a time in each period, `phase_ms` after its beginning. Both are whole seconds, and the period divides a minute.
fn calendar(phase_ms: u64, period_ms: u64) -> Schedule {
    let cron = format!("{}-59/{} * * * * *", phase_ms / 1_000, period_ms / 1_000);
    Schedule::Calendar(Calendar::from_log(&cron, "UTC"))
}

/// Starts a job on one host until the load finishes. As under cron, a start doesn't wait for the one before it.
async fn start_again_and_again(host: JobHost, fleet: Fleet, timer: Timer, finish: Finish) {
    let period_ms = fleet.period_ms;
    let mut random = host.sim.random(&format!("timer of {} for {}", host.name, fleet.job));
    let mut starts = JoinSet::new();
    sleep(Duration::from_millis(timer.offset_ms(period_ms, &mut random))).await;
    for number in 0.. {
        host.sim.rest().await;
        starts.spawn(host.clone().start(fleet.clone(), number));
        // Now and then the host's clock jumps.
        let jumps = timer == Timer::Crontab && random.below(20) == 0;
        let pause_ms = if jumps { random.below(2 * period_ms) } else { period_ms + random.below(10) };
        if timeout(Duration::from_millis(pause_ms), finish.finished()).await.is_ok() {
            break;
        }
    }
    starts.join_all().await;
}

impl Timer {
    /// How long after the fleet's beginning a host's timer first fires.
    fn offset_ms(self, period_ms: u64, random: &mut Seeded) -> u64 {
        match self {
            Self::Crontab => random.below(period_ms / 32),
            Self::Interval => random.below(period_ms),
        }
    }
}
