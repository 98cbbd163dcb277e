//! Faults of connections.

use super::last;
use crate::randomness::Seeded;
use crate::world::World;
use std::time::Duration;

/// It breaks in the middle of a message, in both directions.
pub(super) async fn reset(world: World, mut random: Seeded) -> bool {
    let Some(host) = random.pick(&world.network().hosts()).cloned() else { return false };
    let broken = world.network().break_one(&host, &mut random);
    if let Some(words) = &broken {
        world.tell(|| format!("a connection breaks: {words}"));
    }
    broken.is_some()
}

/// Its data arrives late: even after the data of newer connections, if both ends close it meanwhile.
pub(super) async fn late(world: World, mut random: Seeded) -> bool {
    let Some(host) = random.pick(&world.network().hosts()).cloned() else { return false };
    let by = Duration::from_millis(random.between(300, 8_000));
    let slow = world.network().slow_one(&host, by, &mut random);
    if let Some(words) = &slow {
        world.tell(|| format!("a connection gets late by {by:?}: {words}"));
    }
    slow.is_some()
}

/// A living node refuses new connections, as behind a firewall that rejects, and mostly its open ones are reset. Its own connections
/// go on. To those that it refuses, its process looks dead. Every guarantee holds, however wrong they are about that.
pub(super) async fn refuse(world: World, mut random: Seeded) -> bool {
    let leader = world.leader().filter(|_| random.below(2) == 0).map(|(name, ..)| name);
    let Some(name) = leader.or_else(|| random.pick(&world.names()).cloned()) else { return false };
    let mut callers = world.network().hosts();
    if random.below(2) == 0 {
        callers.retain(|_| random.below(2) == 0);
    }
    let resets = random.below(4) > 0;
    world.trace().tell(&name, || format!("refuses connections of {callers:?}; resets open ones: {resets}"));
    let before = world.network().refusals(&name);
    for caller in &callers {
        world.network().refuse(caller, &name);
        if resets {
            world.network().break_all(caller, &name, &mut random);
        }
    }
    last(&world, &mut random, 100, 4_000).await;
    callers.iter().for_each(|caller| world.network().admit(caller, &name));
    world.trace().tell(&name, || "accepts connections again".to_owned());
    world.network().refusals(&name) > before
}
