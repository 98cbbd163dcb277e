//! A disk fills up: the node first refuses new locks. When the disk is full, the node must stop without losing data.

use super::failing_sync::restart;
use super::last;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use std::time::Duration;
use tokio::time::sleep;

/// How long a node may take to stop once it couldn't write.
const STOPS_WITHIN: Duration = Duration::from_secs(5);

/// A disk has little or no free space for a while.
pub(super) async fn fill(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    // With less than 64 MiB free a node grants no new locks. The log's next padding uses up the smaller sizes.
    let free = *random.pick(&[0, 700, 5_000, 60 << 20]).unwrap_or(&0);
    let set = |free: Option<u64>| {
        sim.with_machine(&claimed.name, |machine| {
            machine.disk.set_room(free);
            machine.may_end = true;
            (machine.disk.counts().full_writes, machine.starts)
        })
    };
    let Some((before, start)) = set(Some(free)) else { return false };
    sim.trace().tell(&claimed.name, || format!("its disk has room for {free} bytes more"));
    last(&sim, &mut random, 1_000, 5_000).await;
    let Some((after, _)) = set(None) else { return false };
    if after > before {
        sleep(STOPS_WITHIN).await;
        let lives_on =
            sim.with_machine(&claimed.name, |machine| machine.process.is_some() && machine.starts == start);
        // A snapshot without room is tried again later, and doesn't stop the node.
        if lives_on == Some(true) {
            sim.trace().tell(&claimed.name, || "goes on after a write without room".to_owned());
        }
    }
    restart(&sim, &claimed.name);
    true
}
