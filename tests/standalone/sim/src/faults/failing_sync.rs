//! Makes a disk's syncs fail. The node must stop at the first failure, and start again from what the disk has.

use super::last;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use kunci_server::node::Founding;
use std::time::Duration;
use tokio::time::sleep;

/// How long a node may take to stop after a failed sync.
const STOPS_WITHIN: Duration = Duration::from_secs(5);

/// Syncs fail with an I/O error for a while.
pub(super) async fn fail(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let set = |fails: bool| {
        sim.with_machine(&claimed.name, |machine| {
            machine.disk.set_failing(fails);
            machine.may_end = true;
            (machine.disk.counts().failed_syncs, machine.starts)
        })
    };
    let Some((before, start)) = set(true) else { return false };
    sim.trace().tell(&claimed.name, || "its syncs fail".to_owned());
    last(&sim, &mut random, 50, 2_000).await;
    let Some((after, _)) = set(false) else { return false };
    let has_failed = after > before;
    if has_failed {
        sleep(STOPS_WITHIN).await;
        let lives_on =
            sim.with_machine(&claimed.name, |machine| machine.process.is_some() && machine.starts == start);
        if lives_on == Some(true) {
            sim.broken("stops_at_a_failed_sync", || {
                format!("{} goes on {STOPS_WITHIN:?} after a sync failed", claimed.name)
            });
        }
    }
    restart(&sim, &claimed.name);
    has_failed
}

/// Starts the node again if it stopped, now that its disk is well.
pub(super) fn restart(sim: &Simulation, name: &str) {
    sim.with_machine(name, |machine| machine.may_end = false);
    sim.start(name, Founding::WhenAsked);
}
