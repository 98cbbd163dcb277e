//! A disk is slow: each sync takes longer than usual, or none ends for a while.

use super::last;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use std::time::Duration;

/// Each sync takes long; some take so long that the disk counts as stuck.
pub(super) async fn slow(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let most_ms = *random.pick(&[20, 100, 400, 1_500]).unwrap_or(&20);
    let between = (Duration::from_millis(most_ms / 4), Duration::from_millis(most_ms));
    sim.trace().tell(&claimed.name, || format!("its syncs take {between:?}"));
    sim.with_machine(&claimed.name, |machine| machine.disk.set_sync_time(Some(between)));
    last(&sim, &mut random, 300, 4_000).await;
    sim.with_machine(&claimed.name, |machine| machine.disk.set_sync_time(None));
    true
}

/// No sync ends.
pub(super) async fn hang(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    sim.trace().tell(&claimed.name, || "its syncs hang".to_owned());
    sim.with_machine(&claimed.name, |machine| machine.disk.set_hanging(true));
    last(&sim, &mut random, 200, 4_000).await;
    sim.with_machine(&claimed.name, |machine| machine.disk.set_hanging(false));
    true
}
