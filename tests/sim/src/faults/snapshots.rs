//! Snapshots are made at awkward moments.

use super::last;
use crate::randomness::Seeded;
use crate::world::{Death, World};
use kunci_server::node::Founding;

/// A node makes a snapshot now, and sometimes dies during it.
pub(super) async fn make(world: World, mut random: Seeded) -> bool {
    let Some(claimed) = world.claim(&mut random) else { return false };
    let Some((_, node)) = world.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    let Some(replica) = node.replica() else { return false };
    world.trace().tell(&claimed.name, || "is to make a snapshot".to_owned());
    node.process.spawn(async move { replica.trigger_snapshot().await });
    if random.below(3) == 0 {
        last(&world, &mut random, 0, 40).await;
        world.kill(&claimed.name, Death::Process);
        last(&world, &mut random, 0, 2_000).await;
        world.start(&claimed.name, Founding::WhenAsked);
    }
    true
}
