//! Processes are paused, and go on later.

use super::last;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use tokio::time::Instant;

/// A process isn't scheduled for a while: long enough to lose leadership, or almost.
pub(super) async fn pause(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let Some((_, node)) = sim.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    sim.trace().tell(&claimed.name, || "stands still".to_owned());
    node.process.pause();
    let to_ms = if random.below(3) == 0 { 6_000 } else { 800 };
    last(&sim, &mut random, 20, to_ms).await;
    node.process.resume();
    sim.trace().tell(&claimed.name, || "goes on".to_owned());
    true
}

/// A machine is suspended. Only its boot clock and its wall clock count that time.
pub(super) async fn suspend(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let Some((_, node)) = sim.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    sim.trace().tell(&claimed.name, || "is suspended".to_owned());
    node.process.suspend();
    last(&sim, &mut random, 500, 6_000).await;
    node.process.resume();
    sim.trace().tell(&claimed.name, || "wakes up".to_owned());
    true
}

/// A hypervisor pauses a machine. None of its clocks counts that time, and its operating system answers no packets. Every
/// guarantee holds, because no node concludes from its clock that it still leads. Only its ZooKeeper clients may doubt their
/// sessions too late.
pub(super) async fn freeze(sim: Simulation, mut random: Seeded) -> bool {
    let leader = sim.leader().filter(|_| random.below(2) == 0).and_then(|(name, ..)| sim.claim_named(&name));
    let Some(claimed) = leader.or_else(|| sim.claim(&mut random)) else { return false };
    let Some((_, node)) = sim.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    sim.trace().tell(&claimed.name, || "is frozen".to_owned());
    let hosts = sim.network().hosts();
    let began = Instant::now();
    node.process.freeze();
    hosts.iter().for_each(|host| sim.network().cut(host, &claimed.name));
    last(&sim, &mut random, 100, 6_000).await;
    sim.with_machine(&claimed.name, |machine| machine.frozen_for += began.elapsed());
    hosts.iter().for_each(|host| sim.network().mend(host, &claimed.name));
    node.process.resume();
    sim.trace().tell(&claimed.name, || "goes on".to_owned());
    true
}
