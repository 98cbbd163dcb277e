//! A machine loses power in the middle of a write: the last record is cut, or its end is zeros.

use super::last;
use crate::disk::{DataPart, Loss};
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use kunci_server::node::Founding;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for a write.
const WRITES_WITHIN: Duration = Duration::from_secs(5);
/// The syncs are slow enough to be interrupted in the middle.
const SYNC_TIME: (Duration, Duration) = (Duration::from_millis(4), Duration::from_millis(20));

/// Waits until something is written and not synced, and crashes the machine there.
pub(super) async fn tear(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let Some(disk) = sim.with_machine(&claimed.name, |machine| machine.disk.clone()) else { return false };
    let part = *random
        .pick(&[DataPart::Log, DataPart::Log, DataPart::Log, DataPart::Snapshots])
        .unwrap_or(&DataPart::Log);
    disk.set_sync_time(Some(SYNC_TIME));
    let written = timeout(WRITES_WITHIN, disk.written(part)).await;
    disk.set_sync_time(None);
    // If the node has ended by itself meanwhile, the fault is over.
    if written.is_err() || sim.with_machine(&claimed.name, |machine| machine.process.is_some()) != Some(true)
    {
        return false;
    }
    let before = disk.counts().torn_files;
    sim.kill(&claimed.name, Death::Machine(Loss::Torn));
    last(&sim, &mut random, 0, 3_000).await;
    sim.start(&claimed.name, Founding::WhenAsked);
    disk.counts().torn_files > before
}
