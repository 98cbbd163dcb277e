//! Chooses from the seed which fault begins when. Every fault is one that a cluster must survive.

mod clocks;
mod connections;
mod cuts;
mod damage;
mod death;
mod failing_sync;
mod full_disk;
mod membership;
mod read_error;
mod replay;
mod routes;
mod slow_sync;
mod snapshots;
mod stand_still;
mod torn_write;

pub(crate) use clocks::CATCHES_UP_PPM;

use crate::randomness::Seeded;
use crate::simulation::Simulation;
use futures::future::BoxFuture;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The most faults at the same time.
const AT_ONCE_MAX: usize = 7;
/// How long faults may take to end after the last one has begun, including the cluster's part in that.
const UNDONE_WITHIN: Duration = Duration::from_secs(60);

pub struct FaultKind {
    /// The name in counts and traces.
    pub name: &'static str,
    /// How often it is chosen, relative to the others.
    pub weight: u64,
    /// Causes the fault, and undoes it later. Returns false if the fault found nothing to affect.
    strike: fn(Simulation, Seeded) -> BoxFuture<'static, bool>,
}

/// Every kind.
pub const ALL: &[FaultKind] = &[
    FaultKind { name: "kill", weight: 4, strike: |sim, random| Box::pin(death::kill(sim, random)) },
    FaultKind {
        name: "power_loss",
        weight: 4,
        strike: |sim, random| Box::pin(death::power_loss(sim, random)),
    },
    FaultKind { name: "stop", weight: 2, strike: |sim, random| Box::pin(death::stop(sim, random)) },
    FaultKind { name: "all_die", weight: 1, strike: |sim, random| Box::pin(death::all_die(sim, random)) },
    FaultKind {
        name: "leader_dies",
        weight: 2,
        strike: |sim, random| Box::pin(death::leader_dies(sim, random)),
    },
    FaultKind { name: "pause", weight: 4, strike: |sim, random| Box::pin(stand_still::pause(sim, random)) },
    FaultKind {
        name: "suspend",
        weight: 2,
        strike: |sim, random| Box::pin(stand_still::suspend(sim, random)),
    },
    FaultKind { name: "isolation", weight: 3, strike: |sim, random| Box::pin(cuts::isolation(sim, random)) },
    FaultKind { name: "one_way_cut", weight: 3, strike: |sim, random| Box::pin(cuts::one_way(sim, random)) },
    FaultKind { name: "pair_cut", weight: 2, strike: |sim, random| Box::pin(cuts::pair(sim, random)) },
    FaultKind { name: "split", weight: 2, strike: |sim, random| Box::pin(cuts::split(sim, random)) },
    FaultKind { name: "lossy_way", weight: 2, strike: |sim, random| Box::pin(routes::lossy(sim, random)) },
    FaultKind { name: "slow_way", weight: 2, strike: |sim, random| Box::pin(routes::slow(sim, random)) },
    FaultKind { name: "reset", weight: 4, strike: |sim, random| Box::pin(connections::reset(sim, random)) },
    FaultKind {
        name: "late_messages",
        weight: 4,
        strike: |sim, random| Box::pin(connections::late(sim, random)),
    },
    FaultKind {
        name: "duplicate",
        weight: 4,
        strike: |sim, random| Box::pin(replay::duplicate(sim, random)),
    },
    FaultKind { name: "drift", weight: 2, strike: |sim, random| Box::pin(clocks::drift(sim, random)) },
    FaultKind { name: "slew", weight: 2, strike: |sim, random| Box::pin(clocks::slew(sim, random)) },
    FaultKind {
        name: "wall_step",
        weight: 2,
        strike: |sim, random| Box::pin(clocks::wall_step(sim, random)),
    },
    FaultKind {
        name: "transfer",
        weight: 3,
        strike: |sim, random| Box::pin(membership::transfer(sim, random)),
    },
    FaultKind {
        name: "grow_and_shrink",
        weight: 2,
        strike: |sim, random| Box::pin(membership::grow_and_shrink(sim, random)),
    },
    FaultKind {
        name: "wipe_and_replace",
        weight: 2,
        strike: |sim, random| Box::pin(membership::wipe_and_replace(sim, random)),
    },
    FaultKind { name: "snapshot", weight: 3, strike: |sim, random| Box::pin(snapshots::make(sim, random)) },
    FaultKind { name: "slow_sync", weight: 2, strike: |sim, random| Box::pin(slow_sync::slow(sim, random)) },
    FaultKind {
        name: "hanging_sync",
        weight: 2,
        strike: |sim, random| Box::pin(slow_sync::hang(sim, random)),
    },
    FaultKind {
        name: "failing_sync",
        weight: 2,
        strike: |sim, random| Box::pin(failing_sync::fail(sim, random)),
    },
    FaultKind { name: "full_disk", weight: 2, strike: |sim, random| Box::pin(full_disk::fill(sim, random)) },
    FaultKind {
        name: "torn_write",
        weight: 3,
        strike: |sim, random| Box::pin(torn_write::tear(sim, random)),
    },
    FaultKind { name: "flipped_bit", weight: 2, strike: |sim, random| Box::pin(damage::flip(sim, random)) },
    FaultKind {
        name: "damage_while_running",
        weight: 2,
        strike: |sim, random| Box::pin(damage::flip_while_running(sim, random)),
    },
    FaultKind {
        name: "damage_on_several",
        weight: 5,
        strike: |sim, random| Box::pin(damage::flip_on_several(sim, random)),
    },
    FaultKind {
        name: "misdirected_write",
        weight: 2,
        strike: |sim, random| Box::pin(damage::misdirect(sim, random)),
    },
    FaultKind {
        name: "read_error",
        weight: 3,
        strike: |sim, random| Box::pin(read_error::fail(sim, random)),
    },
    FaultKind { name: "freeze", weight: 2, strike: |sim, random| Box::pin(stand_still::freeze(sim, random)) },
    FaultKind {
        name: "refusal",
        weight: 3,
        strike: |sim, random| Box::pin(connections::refuse(sim, random)),
    },
];

/// A time daemon slews the clocks of a client program. `workload/holders/fate.rs` causes the faults of client programs.
pub(crate) const PROGRAM_SLEW: &str = "program_slew";
/// A hypervisor pauses the machine of a program.
pub(crate) const PROGRAM_FREEZE: &str = "program_freeze";

/// The names of all kinds that are counted.
pub fn names() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|kind| kind.name).chain([PROGRAM_SLEW, PROGRAM_FREEZE])
}

/// Begins faults for the duration in the plan, and waits until all have ended.
pub(crate) async fn storm(sim: &Simulation) {
    let mut random = sim.random("storm");
    let mut striking = JoinSet::new();
    if sim.plan().lull.is_zero() {
        strike_for(sim, sim.plan().storm, &mut random, &mut striking).await;
    } else {
        strike_for(sim, sim.plan().storm / 2, &mut random, &mut striking).await;
        sim.lull().await;
        strike_for(sim, sim.plan().storm / 2, &mut random, &mut striking).await;
    }
    sim.end_storm();
    let all = async { while striking.join_next().await.is_some() {} };
    if timeout(UNDONE_WITHIN, all).await.is_err() {
        sim.broken("l4_heals", || {
            format!("a change of the members wasn't done {UNDONE_WITHIN:?} after the last fault")
        });
    }
}

async fn strike_for(sim: &Simulation, time: Duration, random: &mut Seeded, striking: &mut JoinSet<()>) {
    let end = Instant::now() + time;
    let every_ms = u64::try_from(sim.plan().fault_every.as_millis()).unwrap_or(u64::MAX);
    while Instant::now() < end && !sim.is_storm_over() {
        sleep(Duration::from_millis(random.between(every_ms / 4, every_ms * 7 / 4))).await;
        while striking.try_join_next().is_some() {}
        if striking.len() < AT_ONCE_MAX {
            let kind = pick(random);
            let (sim, random) = (sim.clone(), Seeded::new(random.bits()));
            striking.spawn(async move {
                if (kind.strike)(sim.clone(), random).await {
                    sim.count_fault(kind.name);
                }
            });
        }
    }
}

fn pick(random: &mut Seeded) -> &'static FaultKind {
    let all: u64 = ALL.iter().map(|kind| kind.weight).sum();
    let mut at = random.below(all);
    for kind in ALL {
        match at.checked_sub(kind.weight) {
            Some(rest) => at = rest,
            None => return kind,
        }
    }
    &ALL[0]
}

/// Waits for a random time between two values in milliseconds, or until the faults are over.
async fn last(sim: &Simulation, random: &mut Seeded, from_ms: u64, to_ms: u64) {
    let time = Duration::from_millis(random.between(from_ms, to_ms));
    // The result doesn't matter: the timeout and the end of the faults both end the wait.
    drop(timeout(time, sim.storm_over()).await);
}
