//! Faults of connections.

use super::last;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use std::time::Duration;

/// A connection breaks in the middle of a message, in both directions.
pub(super) async fn reset(sim: Simulation, mut random: Seeded) -> bool {
    let Some(host) = random.pick(&sim.network().hosts()).cloned() else { return false };
    let broken = sim.network().break_one(&host, &mut random);
    if let Some(words) = &broken {
        sim.tell(|| format!("a connection breaks: {words}"));
    }
    broken.is_some()
}

/// A connection's data arrives late: even after the data of newer connections, if both ends close it meanwhile.
pub(super) async fn late(sim: Simulation, mut random: Seeded) -> bool {
    let Some(host) = random.pick(&sim.network().hosts()).cloned() else { return false };
    let by = Duration::from_millis(random.between(300, 8_000));
    let slow = sim.network().slow_one(&host, by, &mut random);
    if let Some(words) = &slow {
        sim.tell(|| format!("a connection gets late by {by:?}: {words}"));
    }
    slow.is_some()
}

/// A running node refuses new connections, as behind a firewall that rejects them, and usually its incoming ones are reset. Its
/// outgoing connections still work. The refused hosts wrongly take its process for dead, and every guarantee must still hold.
pub(super) async fn refuse(sim: Simulation, mut random: Seeded) -> bool {
    let leader = sim.leader().filter(|_| random.below(2) == 0).map(|(name, ..)| name);
    let Some(name) = leader.or_else(|| random.pick(&sim.names()).cloned()) else { return false };
    let mut callers = sim.network().hosts();
    if random.below(2) == 0 {
        callers.retain(|_| random.below(2) == 0);
    }
    let resets = random.below(4) > 0;
    sim.trace().tell(&name, || format!("refuses connections of {callers:?}; resets open ones: {resets}"));
    let before = sim.network().refusals(&name);
    for caller in &callers {
        sim.network().refuse(caller, &name);
        if resets {
            sim.network().break_all(caller, &name, &mut random);
        }
    }
    last(&sim, &mut random, 100, 4_000).await;
    callers.iter().for_each(|caller| sim.network().admit(caller, &name));
    sim.trace().tell(&name, || "accepts connections again".to_owned());
    sim.network().refusals(&name) > before
}
