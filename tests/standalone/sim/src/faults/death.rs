//! Nodes die, and come back with the data on their disks.

use super::last;
use crate::disk::Loss;
use crate::randomness::Seeded;
use crate::simulation::{ClaimedMachine, Death, Simulation};
use kunci_server::node::Founding;

/// A process is killed, and started again.
pub(super) async fn kill(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    die(&sim, &claimed, Death::Process, &mut random).await;
    true
}

/// A machine loses power, and comes back.
pub(super) async fn power_loss(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let death = Death::Machine(loss(&mut random));
    die(&sim, &claimed, death, &mut random).await;
    true
}

/// The leader dies, in either way.
pub(super) async fn leader_dies(sim: Simulation, mut random: Seeded) -> bool {
    let Some((name, ..)) = sim.leader() else { return false };
    let Some(claimed) = sim.claim_named(&name) else { return false };
    let death = if random.below(2) == 0 { Death::Process } else { Death::Machine(loss(&mut random)) };
    die(&sim, &claimed, death, &mut random).await;
    true
}

/// A node is asked to stop, does so in good order, and is started again.
pub(super) async fn stop(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    sim.stop(&claimed.name).await;
    last(&sim, &mut random, 0, 2_000).await;
    sim.start(&claimed.name, Founding::WhenAsked);
    true
}

/// Every node without another fault dies at the same time, and they come back one by one.
pub(super) async fn all_die(sim: Simulation, mut random: Seeded) -> bool {
    let mut all_claimed: Vec<ClaimedMachine> = std::iter::from_fn(|| sim.claim(&mut random)).collect();
    let loss = loss(&mut random);
    let death = if random.below(2) == 0 { Death::Process } else { Death::Machine(loss) };
    all_claimed.iter().for_each(|claimed| sim.kill(&claimed.name, death));
    let is_any = !all_claimed.is_empty();
    while !all_claimed.is_empty() {
        last(&sim, &mut random, 0, 1_500).await;
        let claimed = all_claimed.swap_remove(random.index(all_claimed.len()));
        sim.start(&claimed.name, Founding::WhenAsked);
    }
    is_any
}

async fn die(sim: &Simulation, claimed: &ClaimedMachine, death: Death, random: &mut Seeded) {
    sim.kill(&claimed.name, death);
    last(sim, random, 0, 3_000).await;
    sim.start(&claimed.name, Founding::WhenAsked);
}

fn loss(random: &mut Seeded) -> Loss {
    *random.pick(&[Loss::All, Loss::Nothing, Loss::Some, Loss::Some]).unwrap_or(&Loss::All)
}
