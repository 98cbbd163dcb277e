//! The last test of a run with jobs: what the hosts see, by the simulation's own clock.
//!
//! First the wall clocks of all nodes are a day ahead, and each job is run by hand. Then the clocks are set back, and the fleets
//! begin. The nodes' clocks stay skewed, and those of a minority are far off and jump. Midway the cluster has an outage.
//!
//! - `job_one_success`: a crontab's time has at most one success, and interval timers together keep the rate of one.
//! - `job_period_lost`: every period runs the job, unless it lies in the outage.
//! - `job_done`: a host hears `done` only after a success.
//! - `job_taken_over`: runs follow each other until one succeeds, or until the attempts are used.
//! - `job_attempts`: no more runs than that follow.
//! - `job_standbys_leave`: every other host is told the outcome.

use super::host::{JobHost, RunFate, SeenStart, StartOutcome};
use super::{Fleet, JOBS, Timer};
use crate::randomness::Seeded;
use crate::report::RarePath;
use crate::simulation::{Death, Simulation};
use kunci_server::node::Founding;
use kunci_types::{ClusterPolicy, Schedule};
use std::ops::Range;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Long enough for all attempts of a start that an outage has delayed.
const CRONTAB_MS: u64 = 9_000;
const TIMERS_MS: u64 = 3_000;
/// How long the fleets work: seven times of the crontab.
const LASTS_MS: u64 = 7 * CRONTAB_MS;
/// The outage begins after the crontab's third time, and is over before its sixth.
const OUTAGE_AFTER_MS: u64 = 2 * CRONTAB_MS + CRONTAB_MS * 3 / 4;
const OUTAGE_MS_MAX: u64 = CRONTAB_MS * 7 / 4;
const ATTEMPTS: u32 = 3;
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
    use RunFate::{Crashes, Fails, Succeeds};
    let fleet = |name: &str, period_ms: u64, timer, fates| Fleet {
        job: format!("{JOBS}trial-{name}"),
        schedule: Schedule::Every { period_ms, attempts: ATTEMPTS },
        timer,
        ttl_ms: 1_500,
        patience: Duration::from_millis(period_ms / 3),
        fates,
    };
    let crontabs = [
        fleet("sound", CRONTAB_MS, Timer::Crontab, &[Succeeds]),
        fleet("flaky", CRONTAB_MS, Timer::Crontab, &[Succeeds, Fails, Crashes]),
    ];
    let timers = fleet("timers", TIMERS_MS, Timer::Interval, &[Succeeds]);
    let (hosts, mut random) = (JobHost::all(sim, "k"), sim.random("trial of jobs"));
    let failover_grace_ms = sim.plan().constants.failover_grace_ms;
    sim.set_policy(&ClusterPolicy { failover_grace_ms, ..ClusterPolicy::default() }).await;

    restart_with_clocks(sim, |_| 24 * HOUR_MS).await;
    for fleet in crontabs.iter().chain([&timers]) {
        hosts[0].clone().start(Fleet { fates: &[Succeeds], ..fleet.clone() }, u64::MAX).await;
    }
    // While a node is down, a clock that is behind would decide.
    let minority = (sim.names().len() - 1) / 2;
    let skew_ms = |place| if place < minority { HOUR_MS } else { random.below(SKEW_MS).cast_signed() };
    restart_with_clocks(sim, skew_ms).await;
    sleep(Duration::from_millis(random.below(CRONTAB_MS))).await;

    let began = Instant::now();
    let of_crontabs = crontabs.each_ref().map(|fleet| schedule(fleet, &hosts, &mut random));
    let of_timers = schedule(&timers, &hosts, &mut random);
    for (_, node) in sim.running().iter().take(minority) {
        node.process.step_wall(random.below(4 * 3_600_000).cast_signed() - 2 * HOUR_MS);
    }
    sleep(Duration::from_millis(OUTAGE_AFTER_MS)).await;
    let outage = lose_quorum(sim, &mut random).await;

    for (fleet, starts) in crontabs.iter().zip(of_crontabs) {
        let starts = starts.join_all().await;
        // The run by hand may count for the first time.
        for number in 1..LASTS_MS / CRONTAB_MS {
            let at = began + Duration::from_millis(number * CRONTAB_MS);
            let starts: Vec<_> = starts.iter().filter(|start| start.number == number).collect();
            let is_served = !outage.contains(&at);
            sim.counts().add_path(RarePath::JobPeriodChecked, u64::from(is_served));
            if let Some(property) = broken_by_crontab(&starts, is_served) {
                let outcomes: Vec<_> = starts.iter().map(|start| &start.outcome).collect();
                sim.broken(property, || format!("start {number} of {} ended as {outcomes:?}", fleet.job));
            }
        }
    }
    // A run that the outage has interrupted keeps its lease for the grace.
    let outage = outage.start..outage.end + Duration::from_millis(failover_grace_ms);
    check_timers(sim, &of_timers.join_all().await, began, &outage);
}

/// Plans all starts of a fleet, from now on.
fn schedule(fleet: &Fleet, hosts: &[JobHost], random: &mut Seeded) -> JoinSet<SeenStart> {
    let (began, period_ms, mut starts) = (Instant::now(), fleet.schedule.as_ms(), JoinSet::new());
    for host in hosts {
        let offset_ms = fleet.timer.offset_ms(period_ms, random);
        for number in 0..LASTS_MS / period_ms {
            let at = began + Duration::from_millis(offset_ms + number * period_ms + random.below(50));
            let start = host.clone().start(fleet.clone(), number);
            starts.spawn(async move {
                sleep_until(at).await;
                start.await
            });
        }
    }
    starts
}

/// Restarts all nodes, since a node follows a step of its clock only then. `skew_ms` gets the place of each.
async fn restart_with_clocks(sim: &Simulation, mut skew_ms: impl FnMut(usize) -> i64) {
    for (place, name) in sim.names().iter().enumerate() {
        sim.kill(name, Death::Process);
        sim.with_machine(name, |machine| machine.wall_skew_ms = skew_ms(place));
    }
    start_all(sim).await;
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
    let most_ms = if random.below(2) == 0 { CRONTAB_MS / 2 } else { OUTAGE_MS_MAX };
    sleep(Duration::from_millis(random.between(1_000, most_ms))).await;
    start_all(sim).await;
    began..Instant::now() + SLACK
}

/// Starts the nodes that are down, and waits for a leader.
async fn start_all(sim: &Simulation) {
    sim.names().iter().for_each(|name| sim.start(name, Founding::WhenAsked));
    while sim.leader().is_none() {
        sleep(Duration::from_millis(50)).await;
    }
}

/// The property that the starts at one time of a crontab break.
fn broken_by_crontab(starts: &[&SeenStart], is_served: bool) -> Option<&'static str> {
    let with = |outcome: StartOutcome| starts.iter().filter(move |start| start.outcome == outcome);
    let refused = |code: &str| with(StartOutcome::Refused(code.to_owned()));
    let (successes, unrecorded) =
        (with(StartOutcome::Succeeded).count(), with(StartOutcome::Unrecorded).count());
    let runs = successes + unrecorded + with(StartOutcome::Failed).count();
    let success =
        with(StartOutcome::Succeeded).chain(with(StartOutcome::Unrecorded)).map(|run| run.answered).min();
    let told = refused("done").count() + if successes == 0 { refused("attempts_used").count() } else { 0 };
    // The job learns its schedule from two periods. Until then a start may be late in its period, which ends the standbys' wait.
    let is_cut_short = !is_served || refused("timed_out").any(|start| start.number == 1);
    let checks = [
        ("job_one_success", successes <= 1),
        ("job_attempts", runs <= ATTEMPTS as usize),
        ("job_period_lost", runs > 0 || !is_served),
        ("job_done", refused("done").all(|start| success.is_some_and(|granted| granted < start.answered))),
        ("job_taken_over", success.is_some() || runs == ATTEMPTS as usize || is_cut_short),
        ("job_standbys_leave", runs + told == starts.len() || is_cut_short),
    ];
    checks.into_iter().find(|(_, holds)| !holds).map(|(property, _)| property)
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
