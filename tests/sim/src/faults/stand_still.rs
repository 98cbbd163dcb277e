//! Processes are paused, and go on later.

use super::last;
use crate::randomness::Seeded;
use crate::world::World;

/// A process isn't scheduled for a while: long enough to lose leadership, or almost.
pub(super) async fn pause(world: World, mut random: Seeded) -> bool {
    let Some(claimed) = world.claim(&mut random) else { return false };
    let Some((_, node)) = world.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    world.trace().tell(&claimed.name, || "stands still".to_owned());
    node.process.pause();
    let to_ms = if random.below(3) == 0 { 6_000 } else { 800 };
    last(&world, &mut random, 20, to_ms).await;
    node.process.resume();
    world.trace().tell(&claimed.name, || "goes on".to_owned());
    true
}

/// A machine is suspended. Afterwards its clocks differ by that time.
pub(super) async fn suspend(world: World, mut random: Seeded) -> bool {
    let Some(claimed) = world.claim(&mut random) else { return false };
    let Some((_, node)) = world.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    world.trace().tell(&claimed.name, || "is suspended".to_owned());
    node.process.suspend();
    last(&world, &mut random, 500, 6_000).await;
    node.process.resume();
    world.trace().tell(&claimed.name, || "wakes up".to_owned());
    true
}

/// A hypervisor pauses a machine. None of its clocks counts that time, and its system answers nobody. Every guarantee holds,
/// because no node concludes from its clock that it still leads.
pub(super) async fn freeze(world: World, mut random: Seeded) -> bool {
    let leader =
        world.leader().filter(|_| random.below(2) == 0).and_then(|(name, ..)| world.claim_named(&name));
    let Some(claimed) = leader.or_else(|| world.claim(&mut random)) else { return false };
    let Some((_, node)) = world.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    world.trace().tell(&claimed.name, || "is frozen".to_owned());
    let hosts = world.network().hosts();
    node.process.freeze();
    hosts.iter().for_each(|host| world.network().cut(host, &claimed.name));
    last(&world, &mut random, 100, 6_000).await;
    hosts.iter().for_each(|host| world.network().mend(host, &claimed.name));
    node.process.resume();
    world.trace().tell(&claimed.name, || "goes on".to_owned());
    true
}
