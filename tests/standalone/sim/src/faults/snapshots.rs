//! Snapshots are made at awkward moments.

use super::last;
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use kunci_server::node::Founding;

/// A node makes a snapshot now, and sometimes dies during it.
pub(super) async fn make(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let Some((_, node)) = sim.running().into_iter().find(|(name, _)| *name == claimed.name) else {
        return false;
    };
    let Some(replica) = node.replica() else { return false };
    sim.trace().tell(&claimed.name, || "is to make a snapshot".to_owned());
    node.process.spawn(async move { replica.trigger_snapshot().await });
    if random.below(3) == 0 {
        last(&sim, &mut random, 0, 40).await;
        sim.kill(&claimed.name, Death::Process);
        last(&sim, &mut random, 0, 2_000).await;
        sim.start(&claimed.name, Founding::WhenAsked);
    }
    true
}
