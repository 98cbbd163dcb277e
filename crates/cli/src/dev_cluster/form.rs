//! Forming a cluster of the started nodes.
//!
//! Owns: forming the cluster the first time, and adding nodes whose data folder is empty. Never: touches a data folder.

use super::layout::{Layout, NodeLayout};
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::target::Target;
use crate::trouble::patiently;
use crate::verbs::cluster::{Joined, until_voter};
use kunci_api::{ClusterBody, Code};
use kunci_client::unstable::{BootClock, Calls, Clock as _};
use std::time::Duration;
use tokio::time::sleep;

/// How long any single step may take; each takes far less on an idle machine.
const STEP_WITHIN: Duration = Duration::from_secs(60);
/// The pause between two questions to a node.
const PAUSE: Duration = Duration::from_millis(50);

/// Waits for the nodes, forms a cluster of those that have none, and returns its state as a member tells it in the end.
pub(super) async fn form(layout: &Layout, output: &Output) -> Result<ClusterBody, Failure> {
    let mut all = Vec::new();
    for node in layout.nodes() {
        let target = Target::find(Some(&node.address().to_string()), None)?;
        let (calls, reads) = (target.calls(STEP_WITHIN)?, target.calls(Duration::ZERO)?);
        let cluster_id = up(node, &reads).await?.cluster_id;
        all.push(Started { node, calls, reads, cluster_id });
    }
    let Some(first) = all.first() else { return Err(Failure::usage("a cluster has at least one node")) };
    let member = match all.iter().find(|started| started.cluster_id.is_some()) {
        Some(member) => member,
        None => {
            output.say(&format!("forming a cluster of {}", all.len()));
            patiently(&first.calls, STEP_WITHIN, output, first.calls.cluster().form(None, None)).await?;
            first
        }
    };
    let cluster_id = member.calls.cluster().status().await?.cluster_id;
    for started in &all {
        match &started.cluster_id {
            None if std::ptr::eq(started, member) => {}
            None => take_in(&member.calls, started.node, output).await?,
            own if *own == cluster_id => {}
            _ => return Err(of_another_cluster(started.node)),
        }
    }
    for started in &all {
        serving(started).await?;
    }
    Ok(member.calls.cluster().status().await?)
}

/// A node, and which cluster it was in when it was first asked.
struct Started<'a> {
    node: &'a NodeLayout,
    calls: Calls,
    /// Calls to the same node that aren't repeated.
    reads: Calls,
    cluster_id: Option<String>,
}

fn of_another_cluster(node: &NodeLayout) -> Failure {
    Failure::new(
        Exit::Refused,
        format!(
            "node-{} has data of another cluster than the others; move {} away to let it join this one anew",
            node.index,
            node.data().display()
        ),
    )
}

/// Waits until a node answers at all.
async fn up(node: &NodeLayout, reads: &Calls) -> Result<ClusterBody, Failure> {
    let give_up_at = BootClock.now().plus(STEP_WITHIN);
    loop {
        match reads.cluster().status().await {
            Ok(cluster) => return Ok(cluster),
            Err(_) if BootClock.now() >= give_up_at => return Err(too_slow(node, "doesn't answer")),
            Err(_) => sleep(PAUSE).await,
        }
    }
}

/// Waits until a node serves requests and sees every other node healthy.
async fn serving(started: &Started<'_>) -> Result<(), Failure> {
    let give_up_at = BootClock.now().plus(STEP_WITHIN);
    loop {
        let is_ready = started.reads.ready().await.is_ok();
        if is_ready && started.reads.cluster().status().await.is_ok_and(|cluster| is_well(&cluster)) {
            return Ok(());
        }
        if BootClock.now() >= give_up_at {
            return Err(too_slow(started.node, "doesn't serve, or misses others,"));
        }
        sleep(PAUSE).await;
    }
}

fn is_well(cluster: &ClusterBody) -> bool {
    cluster.leader.is_some() && cluster.nodes.iter().all(|member| member.healthy)
}

fn too_slow(node: &NodeLayout, what: &str) -> Failure {
    Failure::new(
        Exit::Refused,
        format!("node-{} {what} after {STEP_WITHIN:?}; its log: {}", node.index, node.log().display()),
    )
}

/// Makes a node with an empty data folder a voter. A former member that lost its data replaces its old self, under a
/// new id.
async fn take_in(member: &Calls, node: &NodeLayout, output: &Output) -> Result<(), Failure> {
    let peer = node.peer().to_string();
    let give_up_at = BootClock.now().plus(STEP_WITHIN);
    let node_id = loop {
        let cluster = member.cluster().status().await?;
        let taken = match cluster.nodes.iter().find(|known| known.peer == peer) {
            Some(old) => {
                member.cluster().replace(old.id.into(), &peer).await.map(|replaced| replaced.node_id)
            }
            None => member.cluster().add(&peer).await.map(|added| added.node_id),
        };
        match taken.map_err(Failure::from) {
            Ok(node_id) => break node_id,
            // The previous change may still be going on.
            Err(failure) if is_passing(&failure) && BootClock.now() < give_up_at => sleep(PAUSE).await,
            Err(failure) => return Err(failure),
        }
    };
    until_voter(member, Joined { node_id, within: STEP_WITHIN }, output).await
}

fn is_passing(failure: &Failure) -> bool {
    matches!(failure.code, Some(Code::ChangeInProgress | Code::NotReady))
}
