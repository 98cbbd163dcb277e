//! Data on disks changes: each node must find the damage, refuse to use the data, and be rebuilt by the others.
//!
//! Every guarantee holds while the damaged nodes are a minority. A running node finds damage only when it reads that data again,
//! and may end then. At its next start it must find the damage in its log and its identity.

use super::last;
use crate::disk::{DataPart, Disk};
use crate::randomness::Seeded;
use crate::simulation::{ClaimedMachine, Death, Simulation};
use futures::future::join_all;
use kunci_server::node::Founding;
use kunci_types::NodeId;
use std::time::Duration;
use tokio::time::sleep;

/// How long a node that starts may take to find the damage and end.
const SEES_WITHIN: Duration = Duration::from_secs(3);

/// A node whose disk this fault damages.
struct DamagedNode {
    claimed: ClaimedMachine,
    id: NodeId,
    disk: Disk,
}

/// A bit flips on the disk of a node that is down.
pub(super) async fn flip(sim: Simulation, mut random: Seeded) -> bool {
    let Some(_changing) = sim.try_changing().filter(|_| sim.may_lose_data()) else { return false };
    let Some(target) = DamagedNode::claim(&sim, &mut random) else { return false };
    sim.kill(&target.claimed.name, Death::Process);
    if !target.damage(&sim, flip_any(&target.disk, &mut random)) {
        sim.start(&target.claimed.name, Founding::WhenAsked);
        return false;
    }
    repair(&sim, &[target]).await;
    true
}

/// A bit flips on the disk of a node that runs.
pub(super) async fn flip_while_running(sim: Simulation, random: Seeded) -> bool {
    while_running(sim, random, 1, flip_any).await
}

/// Bits flip on the disks of several running nodes: as many as the cluster can lose and keep a quorum, and at least two.
pub(super) async fn flip_on_several(sim: Simulation, random: Seeded) -> bool {
    let minority = sim.names().len().saturating_sub(1) / 2;
    minority >= 2 && sim.plan().priority.is_none() && while_running(sim, random, minority, flip_any).await
}

/// The disk of a running node puts a write to the log in the wrong place.
pub(super) async fn misdirect(sim: Simulation, random: Seeded) -> bool {
    while_running(sim, random, 1, |disk, _| disk.misdirect_write()).await
}

fn flip_any(disk: &Disk, random: &mut Seeded) -> Option<String> {
    let part = *random.pick(&[DataPart::Log, DataPart::Log, DataPart::Snapshots, DataPart::Identity])?;
    disk.flip_bit(part).map(|bit| format!("{bit} is flipped"))
}

/// Returns whether all `count` nodes were damaged.
async fn while_running(
    sim: Simulation,
    mut random: Seeded,
    count: usize,
    damage: fn(&Disk, &mut Seeded) -> Option<String>,
) -> bool {
    let Some(_changing) = sim.try_changing().filter(|_| sim.may_lose_data()) else { return false };
    let mut targets: Vec<DamagedNode> =
        (0..count).filter_map(|_| DamagedNode::claim(&sim, &mut random)).collect();
    if targets.len() < count {
        return false;
    }
    targets.retain(|target| target.damage(&sim, damage(&target.disk, &mut random)));
    if !targets.is_empty() {
        last(&sim, &mut random, 200, 3_000).await;
        repair(&sim, &targets).await;
    }
    targets.len() == count
}

/// Starts the nodes again, and replaces those that refuse their data, one after another.
async fn repair(sim: &Simulation, targets: &[DamagedNode]) {
    let lives = join_all(targets.iter().map(|target| target.lives_after_restart(sim))).await;
    for (target, lives) in targets.iter().zip(lives) {
        if !lives {
            target.replace(sim).await;
        }
    }
}

impl DamagedNode {
    fn claim(sim: &Simulation, random: &mut Seeded) -> Option<Self> {
        let claimed = sim.claim(random)?;
        let id = sim.replica(&claimed.name)?.node_id();
        let disk = sim.with_machine(&claimed.name, |machine| machine.disk.clone())?;
        Some(Self { claimed, id, disk })
    }

    /// If `done` describes some damage, traces it and allows the node's process to end. Returns whether there was damage.
    fn damage(&self, sim: &Simulation, done: Option<String>) -> bool {
        let Some(what) = done else { return false };
        sim.trace().tell(&self.claimed.name, || what);
        sim.with_machine(&self.claimed.name, |machine| machine.may_end = true);
        true
    }

    async fn lives_after_restart(&self, sim: &Simulation) -> bool {
        let name = &self.claimed.name;
        sim.kill(name, Death::Process);
        // A damaged file may have been purged meanwhile. A damaged snapshot is set aside while the log still covers it.
        let must_end = self.disk.has_damage(DataPart::Log) || self.disk.has_damage(DataPart::Identity);
        sim.start(name, Founding::WhenAsked);
        sleep(SEES_WITHIN).await;
        let lives = sim.with_machine(name, |machine| machine.process.is_some()) == Some(true);
        if lives && must_end {
            sim.broken("damage_is_found", || format!("{name} lives on damaged data"));
        }
        sim.with_machine(name, |machine| machine.may_end = false);
        lives
    }

    async fn replace(&self, sim: &Simulation) {
        let name = &self.claimed.name;
        if sim.plan().priority.is_some() {
            sim.empty(name);
            return sim.has_state(name).await;
        }
        let new = sim.add_machine();
        sim.trace().tell(name, || format!("is damaged; {new} takes its place"));
        sim.start(&new, Founding::WhenAsked);
        sim.admit(&new, Some(self.id)).await;
        sim.remove_machine(name);
    }
}
