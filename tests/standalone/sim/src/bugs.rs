//! The catalogue of injected bugs, which test that the checks find real ones.
//!
//! Bugs in the product's code are in `injected.rs` of `core` and `replica`. They are compiled only with `--cfg kunci_inject`,
//! which `cargo xtask sim` sets. The other bugs are in the simulator's own parts.

#[cfg(kunci_inject)]
mod access;
#[cfg(kunci_inject)]
mod answers;
#[cfg(kunci_inject)]
mod cell_records;
#[cfg(kunci_inject)]
mod cells;
#[cfg(kunci_inject)]
mod imports;
#[cfg(kunci_inject)]
mod jobs;
#[cfg(kunci_inject)]
mod keys;
#[cfg(kunci_inject)]
mod kinds;
#[cfg(kunci_inject)]
mod log;
#[cfg(kunci_inject)]
mod pools;
#[cfg(kunci_inject)]
mod priority;
#[cfg(kunci_inject)]
mod replica;
#[cfg(kunci_inject)]
mod sessions;
#[cfg(kunci_inject)]
mod state;
#[cfg(kunci_inject)]
mod znodes;

use crate::disk::Loss;
use crate::plan::{Constants, Plan};
use crate::report::BrokenProperty;
use crate::simulation::{self, Death, Simulation};
use crate::trace::TraceLines;
use kunci_server::node::Founding;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

/// A bug, and what must find it.
pub struct InjectedBug {
    pub name: &'static str,
    /// A description of the bug.
    pub what: &'static str,
    /// The properties that the bug breaks. The check of at least one of them must fail.
    pub breaks: &'static [&'static str],
    /// Changes the parameters of a run so that the bug has a visible effect.
    aim: fn(&mut Plan),
    /// Injects it on the thread of a run.
    begin: fn(),
}

/// The most runs that are tried for one bug.
const SIMULATIONS_MAX: u64 = 40;

thread_local! {
    static INJECTED: Cell<&'static str> = const { Cell::new("") };
}

/// Whether this bug is injected in the run of this thread.
pub(crate) fn is(name: &str) -> bool {
    INJECTED.get() == name
}

/// Injects a bug in the run of this thread.
pub(crate) fn begin(name: &str) {
    // A bug in the lock table is set for the whole process, so the previous one is removed first.
    #[cfg(kunci_inject)]
    kunci_core::injected::inject(kunci_core::injected::Bug::None);
    if let Some(bug) = named(name) {
        INJECTED.set(bug.name);
        (bug.begin)();
    }
}

/// The injected rate error of a client program's clocks, in millionths. It is added to their usual error.
pub(crate) fn program_rate_ppm() -> i32 {
    if is("client_clock_too_slow") { -500_000 } else { 0 }
}

/// Whether the injected bug makes a disk skip its `number`-th sync.
pub(crate) fn skips_sync(number: u64) -> bool {
    is("disk_acknowledges_before_durable") && !number.is_multiple_of(4)
}

/// Causes the faults that some bugs need to have an effect, since the seed's own faults may not come soon enough.
pub(crate) async fn provoke(sim: Simulation) {
    match INJECTED.get() {
        "disk_acknowledges_before_durable" => {
            sleep(Duration::from_secs(5)).await;
            cut_power(&sim, &sim.names()).await;
        }
        #[cfg(kunci_inject)]
        "vote_not_durable" => replica::interrupt_an_election(&sim).await,
        "ping_without_quorum" => isolate_followers(&sim).await,
        "forwarder_without_quorum" => isolate_leaders_with_a_follower(&sim).await,
        "local_read_goes_back" => slow_leaders_connections(&sim).await,
        _ => {}
    }
}

/// Cuts the power of all machines, and starts those with these names again.
async fn cut_power(sim: &Simulation, restarted: &[String]) {
    for name in sim.names() {
        sim.kill(&name, Death::Machine(Loss::All));
    }
    sleep(Duration::from_millis(500)).await;
    for name in restarted {
        sim.start(name, Founding::WhenAsked);
    }
}

/// Cuts one follower after another off from the other nodes, but not from its clients.
async fn isolate_followers(sim: &Simulation) {
    let names = sim.names();
    let follows = |name: &String| sim.leader().is_some_and(|(leader, ..)| leader != *name);
    for one in names.iter().cycle().take_while(|_| !sim.is_calm()) {
        sleep(Duration::from_secs(1)).await;
        if follows(one) {
            let routes = names.iter().flat_map(|other| [(one, other), (other, one)]);
            routes.clone().for_each(|(from, to)| sim.network().cut(from, to));
            sleep(Duration::from_secs(7)).await;
            routes.for_each(|(from, to)| sim.network().mend(from, to));
            sleep(Duration::from_secs(2)).await;
        }
    }
}

/// Cuts each leader and one of its followers off from the other nodes, but not from their clients.
async fn isolate_leaders_with_a_follower(sim: &Simulation) {
    while !sim.is_calm() {
        sleep(Duration::from_secs(1)).await;
        let Some((leader, ..)) = sim.leader() else { continue };
        let mut names = sim.names();
        names.sort_by_key(|name| *name != leader);
        let Some((two, others)) = names.split_at_checked(2) else { return };
        let mut routes = Vec::new();
        for one in two {
            routes.extend(others.iter().flat_map(|other| [(one, other), (other, one)]));
        }
        routes.iter().copied().for_each(|(from, to)| sim.network().cut(from, to));
        sleep(Duration::from_millis(1_500)).await;
        routes.iter().copied().for_each(|(from, to)| sim.network().mend(from, to));
    }
}

/// Gives the leader's connections different delays, so that a follower gets the reply to a write before that write's entry.
async fn slow_leaders_connections(sim: &Simulation) {
    let mut random = sim.random("slow connections");
    while !sim.is_calm() {
        sleep(Duration::from_millis(100)).await;
        if let Some((leader, ..)) = sim.leader() {
            sim.network().slow_one(&leader, Duration::from_millis(random.between(0, 100)), &mut random);
        }
    }
}

/// The injected rate error of the nodes' clocks, in millionths.
pub(crate) fn node_rate_ppm() -> i32 {
    if is("cluster_clock_too_fast") { 200_000 } else { 0 }
}

/// The retry window to set in the cluster's policy: the planned one, unless the injected bug shortens it.
pub(crate) fn retry_window_ms(planned_ms: u64) -> u64 {
    if is("retry_window_too_short") { planned_ms / 2 } else { planned_ms }
}

/// The bug with this name.
pub fn named(name: &str) -> Option<&'static InjectedBug> {
    all().find(|bug| bug.name == name)
}

/// Every bug that can be injected.
pub fn all() -> impl Iterator<Item = &'static InjectedBug> {
    #[cfg(kunci_inject)]
    let of_the_product = [
        access::ALL,
        answers::ALL,
        cell_records::ALL,
        cells::ALL,
        imports::ALL,
        jobs::ALL,
        pools::ALL,
        keys::ALL,
        kinds::ALL,
        log::ALL,
        priority::ALL,
        replica::ALL,
        sessions::ALL,
        state::ALL,
        znodes::ALL,
    ]
    .into_iter()
    .flatten();
    #[cfg(not(kunci_inject))]
    let of_the_product = std::iter::empty();
    SEAMS.iter().chain(of_the_product)
}

/// How an injected bug was found.
pub struct Caught {
    /// The seed of the run.
    pub seed: u64,
    pub broken: BrokenProperty,
}

impl InjectedBug {
    /// The plan of a short, small run with this bug.
    pub fn plan(&self, seed: u64) -> Plan {
        let mut plan = Plan::of_quorum(seed);
        plan.bug = self.name;
        plan.storm = Duration::from_secs(25);
        plan.nodes = 3;
        plan.constants = Constants::default();
        // Most bugs show soonest where all clients contend for a few exclusive locks.
        plan.mixed_percent = 0;
        plan.has_keys = false;
        plan.has_znodes = false;
        plan.imports = false;
        plan.has_jobs = false;
        plan.has_pools = false;
        plan.sessions = None;
        (self.aim)(&mut plan);
        plan
    }

    /// Runs seeds until one of the listed properties finds the bug.
    pub fn run(&self, lines: TraceLines) -> Option<Caught> {
        (1..=SIMULATIONS_MAX).find_map(|seed| {
            let report = simulation::run(&self.plan(seed), lines);
            let found = match report {
                Ok(report) => report.broken,
                Err(why) => vec![BrokenProperty { property: "no_panic", what: why }],
            };
            let broken = found.into_iter().find(|broken| self.breaks.contains(&broken.property))?;
            Some(Caught { seed, broken })
        })
    }
}

const fn as_drawn(_: &mut Plan) {}
const fn nothing() {}

/// The bugs in the simulator's own parts.
static SEAMS: &[InjectedBug] = &[
    InjectedBug {
        name: "client_clock_too_slow",
        what: "a program counts its leases by a clock that runs at half the rate",
        breaks: &["one_believes", "renewing_holder"],
        aim: |plan| plan.storm = Duration::from_secs(60),
        begin: nothing,
    },
    InjectedBug {
        name: "client_clock_stops_in_suspend",
        what: "a program counts its leases by a clock that stands still while its machine is suspended",
        breaks: &["one_believes", "renewing_holder"],
        aim: |plan| plan.storm = Duration::from_secs(60),
        begin: nothing,
    },
    InjectedBug {
        name: "store_lets_old_tokens_in",
        what: "what a lock protects doesn't compare tokens",
        breaks: &["s9_fence"],
        aim: as_drawn,
        begin: nothing,
    },
    InjectedBug {
        name: "store_refuses_equal_tokens",
        what: "what a lock protects takes a holder's second write for an old one",
        breaks: &["s9_fence"],
        aim: as_drawn,
        begin: nothing,
    },
    InjectedBug {
        name: "retry_window_too_short",
        what: "the cluster forgets requests after half of the retry window that its clients count on",
        breaks: &["retry_window"],
        aim: |plan| plan.constants.retry_window_ms = 20_000,
        begin: nothing,
    },
    InjectedBug {
        name: "cluster_clock_too_fast",
        what: "the nodes' clocks run ahead by far more than the stated rate error",
        breaks: &["s7_lease_time", "one_believes", "renewing_holder"],
        aim: as_drawn,
        begin: nothing,
    },
    InjectedBug {
        name: "disk_acknowledges_before_durable",
        what: "most syncs of the log say that they are done and do nothing",
        breaks: &["s4_quorum", "s1_one_history", "s1_one_state", "s1_one_holder", "s2_tokens"],
        aim: |plan| plan.fault_every = Duration::from_millis(500),
        begin: nothing,
    },
];
