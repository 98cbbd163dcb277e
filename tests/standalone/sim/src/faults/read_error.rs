//! Reads from a disk fail: the node must stop when it can't read its log, and start again with all its data once it can.
//!
//! Every guarantee holds, on however many nodes this happens.

use super::failing_sync::restart;
use super::last;
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use kunci_server::node::Founding;
use std::time::Duration;
use tokio::time::sleep;

/// How long a node may take to stop after it couldn't read its log.
const STOPS_WITHIN: Duration = Duration::from_secs(5);

/// All reads, or some of them, fail with an I/O error for a while.
pub(super) async fn fail(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let name = &claimed.name;
    let Some(disk) = sim.with_machine(name, |machine| machine.disk.clone()) else { return false };
    let failing_ppm = *random.pick(&[1_000_000, 300_000, 50_000]).unwrap_or(&0);
    sim.trace().tell(name, || format!("{failing_ppm} of a million of its reads fail"));
    sim.with_machine(name, |machine| machine.may_end = true);
    let before = disk.counts();
    disk.set_failing_reads(failing_ppm);
    // A node reads most when it starts.
    if random.below(2) == 0 {
        sim.kill(name, Death::Process);
        sim.start(name, Founding::WhenAsked);
    }
    last(&sim, &mut random, 200, 3_000).await;
    disk.set_failing_reads(0);
    let after = disk.counts();
    let lives = || sim.with_machine(name, |machine| machine.process.is_some()) == Some(true);
    if after.failed_reads > before.failed_reads && lives() {
        sleep(STOPS_WITHIN).await;
    }
    if after.failed_log_reads > before.failed_log_reads && lives() {
        sim.broken("stops_at_a_failed_read", || {
            format!("{name} goes on {STOPS_WITHIN:?} after a read of its log failed")
        });
    }
    restart(&sim, name);
    after.failed_reads > before.failed_reads
}
