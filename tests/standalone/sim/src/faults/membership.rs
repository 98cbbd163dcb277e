//! The members of the cluster change, and so does its leader.

use super::last;
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use kunci_server::node::Founding;
use kunci_types::NodeId;

/// The most members of a cluster.
const MEMBERS_MAX: usize = 6;
/// The fewest members of a cluster.
const MEMBERS_MIN: usize = 3;

/// The leader gives leadership to another member.
pub(super) async fn transfer(sim: Simulation, mut random: Seeded) -> bool {
    let Some((name, ..)) = sim.leader() else { return false };
    let others: Vec<NodeId> = sim.members().into_iter().flatten().map(|member| member.id).collect();
    let to = random.pick(&others).copied().filter(|_| random.below(2) == 0);
    sim.trace().tell(&name, || format!("is asked to give leadership to {to:?}"));
    sim.ask_leader(move |replica| async move { replica.transfer_lead(to).await }).await.is_some()
}

/// A new node is added, and then any one member is removed.
pub(super) async fn grow_and_shrink(sim: Simulation, mut random: Seeded) -> bool {
    let Some(_changing) = sim.try_changing().filter(|_| sim.plan().priority.is_none()) else {
        return false;
    };
    if sim.names().len() < MEMBERS_MAX {
        let new = sim.add_machine();
        let Some(_grip) = sim.claim_named(&new) else { return false };
        sim.tell(|| format!("{new} is to be taken in"));
        sim.start(&new, Founding::WhenAsked);
        sim.admit(&new, None).await;
    }
    last(&sim, &mut random, 0, 3_000).await;
    if sim.names().len() > MEMBERS_MIN
        && let Some(claimed) = sim.claim(&mut random)
        && let Some(id) = id(&sim, &claimed.name)
    {
        sim.tell(|| format!("{}, node {id}, is to be removed", claimed.name));
        sim.expel(id).await;
        // The removed node may run on for a while without knowing it.
        last(&sim, &mut random, 0, 2_000).await;
        sim.kill(&claimed.name, Death::Process);
        sim.remove_machine(&claimed.name);
    }
    true
}

/// A node loses all its data, and comes back as a new one, in the place of the old one.
pub(super) async fn wipe_and_replace(sim: Simulation, mut random: Seeded) -> bool {
    let Some(_changing) = sim.try_changing().filter(|_| sim.may_lose_data()) else { return false };
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let Some(id) = id(&sim, &claimed.name) else { return false };
    sim.kill(&claimed.name, Death::Process);
    sim.with_machine(&claimed.name, |machine| machine.disk.wipe());
    sim.trace().tell(&claimed.name, || format!("node {id} has lost its data"));
    last(&sim, &mut random, 0, 2_000).await;
    sim.start(&claimed.name, Founding::WhenAsked);
    match sim.plan().priority {
        Some(_) => sim.has_state(&claimed.name).await,
        None => sim.admit(&claimed.name, Some(id)).await,
    }
    true
}

fn id(sim: &Simulation, name: &str) -> Option<NodeId> {
    let (_, node) = sim.running().into_iter().find(|(alive, _)| alive == name)?;
    Some(NodeId::new(node.replica()?.node_id().get()))
}
