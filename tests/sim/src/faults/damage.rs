//! Data on disks changes: each node must find the damage, refuse to use the data, and be rebuilt by the others.
//!
//! Every guarantee holds while the damaged nodes are a minority. A running node finds damage only when it reads that data again,
//! and may end then. At its next start it must find the damage in its log and its identity.

use super::last;
use crate::disk::{DataPart, Disk};
use crate::randomness::Seeded;
use crate::world::{ClaimedMachine, Death, World};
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
pub(super) async fn flip(world: World, mut random: Seeded) -> bool {
    let Some(_changing) = world.try_changing().filter(|_| world.may_lose_data()) else { return false };
    let Some(target) = DamagedNode::claim(&world, &mut random) else { return false };
    world.kill(&target.claimed.name, Death::Process);
    if !target.damage(&world, flip_any(&target.disk, &mut random)) {
        world.start(&target.claimed.name, Founding::WhenAsked);
        return false;
    }
    repair(&world, &[target]).await;
    true
}

/// A bit flips on the disk of a node that runs.
pub(super) async fn flip_while_running(world: World, random: Seeded) -> bool {
    while_running(world, random, 1, flip_any).await
}

/// Bits flip on the disks of as many running nodes as a quorum can do without, and at least of two.
pub(super) async fn flip_on_several(world: World, random: Seeded) -> bool {
    let minority = world.names().len().saturating_sub(1) / 2;
    minority >= 2 && world.plan().priority.is_none() && while_running(world, random, minority, flip_any).await
}

/// The disk of a running node puts a write to the log in the wrong place.
pub(super) async fn misdirect(world: World, random: Seeded) -> bool {
    while_running(world, random, 1, |disk, _| disk.misdirect_write()).await
}

fn flip_any(disk: &Disk, random: &mut Seeded) -> Option<String> {
    let part = *random.pick(&[DataPart::Log, DataPart::Log, DataPart::Snapshots, DataPart::Identity])?;
    disk.flip_bit(part).map(|bit| format!("{bit} is flipped"))
}

/// Returns whether all `count` nodes were damaged.
async fn while_running(
    world: World,
    mut random: Seeded,
    count: usize,
    damage: fn(&Disk, &mut Seeded) -> Option<String>,
) -> bool {
    let Some(_changing) = world.try_changing().filter(|_| world.may_lose_data()) else { return false };
    let mut targets: Vec<DamagedNode> =
        (0..count).filter_map(|_| DamagedNode::claim(&world, &mut random)).collect();
    if targets.len() < count {
        return false;
    }
    targets.retain(|target| target.damage(&world, damage(&target.disk, &mut random)));
    if !targets.is_empty() {
        last(&world, &mut random, 200, 3_000).await;
        repair(&world, &targets).await;
    }
    targets.len() == count
}

/// Starts the nodes again, and replaces those that refuse their data, one after another.
async fn repair(world: &World, targets: &[DamagedNode]) {
    let lives = join_all(targets.iter().map(|target| target.lives_after_restart(world))).await;
    for (target, lives) in targets.iter().zip(lives) {
        if !lives {
            target.replace(world).await;
        }
    }
}

impl DamagedNode {
    fn claim(world: &World, random: &mut Seeded) -> Option<Self> {
        let claimed = world.claim(random)?;
        let id = world.replica(&claimed.name)?.node_id();
        let disk = world.with_machine(&claimed.name, |machine| machine.disk.clone())?;
        Some(Self { claimed, id, disk })
    }

    /// Notes the damage, if there is any.
    fn damage(&self, world: &World, done: Option<String>) -> bool {
        let Some(what) = done else { return false };
        world.trace().tell(&self.claimed.name, || what);
        world.with_machine(&self.claimed.name, |machine| machine.may_end = true);
        true
    }

    async fn lives_after_restart(&self, world: &World) -> bool {
        let name = &self.claimed.name;
        world.kill(name, Death::Process);
        // A damaged file may have been purged meanwhile. A damaged snapshot is set aside while the log still covers it.
        let must_end = self.disk.has_damage(DataPart::Log) || self.disk.has_damage(DataPart::Identity);
        world.start(name, Founding::WhenAsked);
        sleep(SEES_WITHIN).await;
        let lives = world.with_machine(name, |machine| machine.process.is_some()) == Some(true);
        if lives && must_end {
            world.broken("damage_is_found", || format!("{name} lives on damaged data"));
        }
        world.with_machine(name, |machine| machine.may_end = false);
        lives
    }

    async fn replace(&self, world: &World) {
        let name = &self.claimed.name;
        if world.plan().priority.is_some() {
            world.empty(name);
            return world.has_state(name).await;
        }
        let new = world.add_machine();
        world.trace().tell(name, || format!("is damaged; {new} takes its place"));
        world.start(&new, Founding::WhenAsked);
        world.admit(&new, Some(self.id)).await;
        world.remove_machine(name);
    }
}
