//! The members of the cluster change, and so does its leader.

use super::last;
use crate::randomness::Seeded;
use crate::world::{Death, World};
use kunci_server::node::Founding;
use kunci_types::NodeId;

/// The most members of a cluster.
const MEMBERS_MAX: usize = 6;
/// The fewest members of a cluster.
const MEMBERS_MIN: usize = 3;

/// The leader gives leadership to another member.
pub(super) async fn transfer(world: World, mut random: Seeded) -> bool {
    let Some((name, ..)) = world.leader() else { return false };
    let others: Vec<NodeId> = world.members().into_iter().flatten().map(|member| member.id).collect();
    let to = random.pick(&others).copied().filter(|_| random.below(2) == 0);
    world.trace().tell(&name, || format!("is asked to give leadership to {to:?}"));
    world.ask_leader(move |replica| async move { replica.transfer_lead(to).await }).await.is_some()
}

/// A new node is added, and then any one member is removed.
pub(super) async fn grow_and_shrink(world: World, mut random: Seeded) -> bool {
    let Some(_changing) = world.try_changing().filter(|_| world.plan().priority.is_none()) else {
        return false;
    };
    if world.names().len() < MEMBERS_MAX {
        let new = world.add_machine();
        let Some(_grip) = world.claim_named(&new) else { return false };
        world.tell(|| format!("{new} is to be taken in"));
        world.start(&new, Founding::WhenAsked);
        world.admit(&new, None).await;
    }
    last(&world, &mut random, 0, 3_000).await;
    if world.names().len() > MEMBERS_MIN
        && let Some(claimed) = world.claim(&mut random)
        && let Some(id) = id(&world, &claimed.name)
    {
        world.tell(|| format!("{}, node {id}, is to be removed", claimed.name));
        world.expel(id).await;
        // The removed node may run on for a while without knowing it.
        last(&world, &mut random, 0, 2_000).await;
        world.kill(&claimed.name, Death::Process);
        world.remove_machine(&claimed.name);
    }
    true
}

/// A node loses all its data, and comes back as a new one, in the place of the old one.
pub(super) async fn wipe_and_replace(world: World, mut random: Seeded) -> bool {
    let Some(_changing) = world.try_changing().filter(|_| world.may_lose_data()) else { return false };
    let Some(claimed) = world.claim(&mut random) else { return false };
    let Some(id) = id(&world, &claimed.name) else { return false };
    world.kill(&claimed.name, Death::Process);
    world.with_machine(&claimed.name, |machine| machine.disk.wipe());
    world.trace().tell(&claimed.name, || format!("node {id} has lost its data"));
    last(&world, &mut random, 0, 2_000).await;
    world.start(&claimed.name, Founding::WhenAsked);
    match world.plan().priority {
        Some(_) => world.has_state(&claimed.name).await,
        None => world.admit(&claimed.name, Some(id)).await,
    }
    true
}

fn id(world: &World, name: &str) -> Option<NodeId> {
    let (_, node) = world.running().into_iter().find(|(alive, _)| alive == name)?;
    Some(NodeId::new(node.replica()?.node_id().get()))
}
