//! The last test of a run with jobs: what the hosts see, by the simulation's own clock.
//!
//! First the wall clocks of all nodes are a day ahead, and each job is run once. Then the clocks are set back, and the fleets
//! begin. The nodes' clocks stay skewed, and those of a minority are far ahead or behind, and jump. Midway the cluster has an outage,
//! after which a node with a right clock may stay down.
//!
//! `crontabs.rs` checks the crontabs. The interval timers have these properties:
//!
//! - `job_one_success`: together they keep the rate of one.
//! - `job_period_lost`: every period runs the job, unless it lies in the outage.

use super::crontabs::{AHEAD_MS_MAX, Crontab, FirstTime, PERIOD_MS, TIMES, fleet};
use super::host::{JobHost, RunFate, SeenStart, StartOutcome};
use super::{Fleet, Timer, calendar};
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use kunci_server::node::Founding;
use kunci_types::{ClusterPolicy, JobOptions, Schedule};
use std::ops::Range;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

const TIMERS_MS: u64 = 3_000;
/// How long the fleets work.
const LASTS_MS: u64 = TIMES * PERIOD_MS;
/// The outage begins after the crontabs' third time, and is over before their sixth.
const OUTAGE_AFTER_MS: u64 = 2 * PERIOD_MS + PERIOD_MS * 3 / 4;
const OUTAGE_MS_MAX: u64 = PERIOD_MS * 7 / 4;
const HOUR_MS: i64 = 3_600_000;
/// The most by which the clock of a node is off, unless it belongs to the minority.
const SKEW_MS: u64 = 100;
/// How long after it has a leader again a cluster may still fail calls, and how long a lossy network may delay an answer.
const SLACK: Duration = Duration::from_millis(1_500);
const ENDS_WITHIN: Duration = Duration::from_secs(150);

/// Runs the test on a cluster that is well.
pub(crate) async fn run(sim: &Simulation) {
    sim.tell(|| "trial: jobs".to_owned());
    if timeout(ENDS_WITHIN, check(sim)).await.is_err() {
        sim.broken("l4_serves", || "the trial of jobs wasn't served".to_owned());
    }
}

async fn check(sim: &Simulation) {
    let crontabs = Crontab::all();
    let timers = fleet("timers", JobOptions::of(Schedule::Every(TIMERS_MS)), TIMERS_MS, &[RunFate::Succeeds]);
    let (hosts, mut random) = (JobHost::all(sim, "k"), sim.random("trial of jobs"));
    let failover_grace_ms = sim.plan().constants.failover_grace_ms;
    sim.set_policy(&ClusterPolicy { failover_grace_ms, ..ClusterPolicy::default() }).await;

    restart_with_clocks(sim, |_| 24 * HOUR_MS).await;
    for fleet in crontabs.iter().map(|crontab| &crontab.fleet).chain([&timers]) {
        hosts[0].clone().start(Fleet { fates: &[RunFate::Succeeds], ..fleet.clone() }, u64::MAX).await;
    }
    let (minority, off_ms) =
        ((sim.names().len() - 1) / 2, if random.below(3) == 0 { HOUR_MS } else { -HOUR_MS });
    let skew_ms = |place| if place < minority { off_ms } else { random.below(SKEW_MS).cast_signed() };
    restart_with_clocks(sim, skew_ms).await;

    let first = first_time(sim);
    let of_crontabs = crontabs.each_ref().map(|crontab| crontab.plan(&hosts, first, &mut random));
    let of_timers = plan_timers(&timers, &hosts, first.at, &mut random);
    let _standbys = plan_standbys(&hosts, first.at);
    sleep_until(first.at).await;
    for (_, node) in sim.running().iter().take(minority) {
        node.process.step_wall(off_ms * random.below(2_000).cast_signed() / 1_000);
    }
    sleep(Duration::from_millis(OUTAGE_AFTER_MS)).await;
    let outage = lose_quorum(sim, &mut random).await;

    for (crontab, starts) in crontabs.iter().zip(of_crontabs) {
        crontab.check(sim, &starts.join_all().await, first, &outage);
    }
    // A run that the outage has interrupted keeps its lease for the grace.
    let outage = outage.start..outage.end + Duration::from_millis(failover_grace_ms);
    check_timers(sim, &of_timers.join_all().await, first.at, &outage);
}

/// The next time of the calendars that no host's clock has reached.
fn first_time(sim: &Simulation) -> FirstTime {
    crate::clock::show(sim.began());
    let now_ms = kunci_process::since_1970().as_millis() as u64;
    let of_day_ms = (now_ms + AHEAD_MS_MAX).next_multiple_of(PERIOD_MS);
    FirstTime { at: Instant::now() + Duration::from_millis(of_day_ms - now_ms), of_day_ms }
}

fn plan_timers(fleet: &Fleet, hosts: &[JobHost], began: Instant, random: &mut Seeded) -> JoinSet<SeenStart> {
    let mut starts = JoinSet::new();
    for host in hosts {
        let offset_ms = Timer::Interval.offset_ms(TIMERS_MS, random);
        for number in 0..LASTS_MS / TIMERS_MS {
            let at = began + Duration::from_millis(offset_ms + number * TIMERS_MS + random.below(50));
            starts.spawn(start_at(at, host.clone(), fleet.clone(), number));
        }
    }
    starts
}

/// Plans a run whose lease outlasts the outage, and standbys that keep asking. The ledger checks that their wait ends with their period.
fn plan_standbys(hosts: &[JobHost], began: Instant) -> JoinSet<SeenStart> {
    let stuck = fleet("stuck", JobOptions::of(calendar(0, PERIOD_MS)), PERIOD_MS, &[RunFate::Crashes]);
    let stuck = Fleet { ttl_ms: 3 * PERIOD_MS, patience: Duration::from_millis(3 * PERIOD_MS), ..stuck };
    let at = began + Duration::from_millis(OUTAGE_AFTER_MS / PERIOD_MS * PERIOD_MS + PERIOD_MS / 2);
    hosts.iter().map(|host| start_at(at, host.clone(), stuck.clone(), 0)).collect()
}

async fn start_at(at: Instant, host: JobHost, fleet: Fleet, number: u64) -> SeenStart {
    sleep_until(at).await;
    host.start(fleet, number).await
}

/// Restarts all nodes, since a node follows a step of its clock only then. `skew_ms` gets the place of each.
async fn restart_with_clocks(sim: &Simulation, mut skew_ms: impl FnMut(usize) -> i64) {
    for (place, name) in sim.names().iter().enumerate() {
        sim.kill(name, Death::Process);
        sim.with_machine(name, |machine| machine.wall_skew_ms = skew_ms(place));
    }
    start(sim, &sim.names()).await;
    sleep(SLACK).await;
}

/// Kills more than half of the nodes for a while. Returns the time in which the cluster may not have served.
async fn lose_quorum(sim: &Simulation, random: &mut Seeded) -> Range<Instant> {
    let (began, mut names) = (Instant::now(), sim.names());
    for _ in 0..random.below(names.len().div_ceil(2) as u64) {
        names.swap_remove(random.index(names.len()));
    }
    names.iter().for_each(|name| sim.kill(name, Death::Process));
    // After a short outage the crontab's next run is late, and after a long one it is missing.
    let most_ms = if random.below(2) == 0 { PERIOD_MS / 2 } else { OUTAGE_MS_MAX };
    sleep(Duration::from_millis(random.between(1_000, most_ms))).await;
    // The last node has a right clock. Without it, the right clocks may be no majority.
    let all = sim.names();
    names.retain(|name| all.len() < 3 || Some(name) != all.last());
    start(sim, &names).await;
    began..Instant::now() + SLACK
}

/// Starts these nodes, and waits for a leader.
async fn start(sim: &Simulation, names: &[String]) {
    names.iter().for_each(|name| sim.start(name, Founding::WhenAsked));
    while sim.leader().is_none() {
        sleep(Duration::from_millis(50)).await;
    }
}

fn check_timers(sim: &Simulation, starts: &[SeenStart], began: Instant, outage: &Range<Instant>) {
    let period = Duration::from_millis(TIMERS_MS);
    let successes = starts.iter().filter(|start| start.outcome == StartOutcome::Succeeded);
    let mut grants: Vec<_> = successes.map(|start| start.answered).collect();
    grants.sort();
    for (place, first) in grants.iter().enumerate() {
        // The first of them may be late in its period, and the last one early.
        let is_early = |(between, last): &(u32, &Instant)| **last + period / 2 < *first + period * *between;
        if let Some((between, last)) = (0..).zip(&grants[place + 1..]).find(is_early) {
            let (count, span) = (between + 2, *last - *first);
            return sim.broken("job_one_success", || {
                format!("timers of {period:?} had {count} successes in {span:?}")
            });
        }
    }
    let end = began + Duration::from_millis(LASTS_MS);
    let marks: Vec<_> = [began].into_iter().chain(grants).chain([end]).collect();
    for (from, to) in marks.iter().zip(&marks[1..]) {
        // The job is done for a period at most, and then each timer fires within another.
        let served = if *to < outage.start { *to - *from } else { *to - outage.end.max(*from) };
        if served > 2 * period + SLACK {
            return sim
                .broken("job_period_lost", || format!("timers of {period:?} had no success for {served:?}"));
        }
    }
}
