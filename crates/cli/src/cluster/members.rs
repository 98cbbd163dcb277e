//! Reads the cluster's status for a command that gives advice about it.

use super::target::Target;
use crate::exit::{Exit, Failure};
use futures::future::join_all;
use kunci_api::wire::ClusterBody;
use kunci_client::unstable::wire::Calls;
use std::time::Duration;
use tokio::time::timeout;

/// How long the other endpoints get to say that they belong to another cluster.
const RIVAL_WITHIN: Duration = Duration::from_secs(1);

/// The status from the endpoint that knows best. It is that of a node without a cluster only if no endpoint has one, because the
/// advice to form a cluster would otherwise lead to a second one.
pub(crate) async fn status(target: &Target, calls: &Calls) -> Result<ClusterBody, Failure> {
    let calls = calls.in_any_cluster();
    let status = calls.cluster().status().await?;
    let addresses = target.endpoints.addresses();
    if addresses.len() < 2 {
        return Ok(status);
    }
    let ask = async |address: &String| {
        target.at(address).ok()?.calls(Duration::ZERO).ok()?.cluster().status().await.ok()
    };
    if status.cluster_id.is_some() {
        let others = join_all(addresses.iter().map(|address| timeout(RIVAL_WITHIN, ask(address)))).await;
        let others =
            addresses.iter().zip(others).filter_map(|(address, other)| Some((address, other.ok()??)));
        for (address, other) in
            others.filter(|(_, other)| other.cluster_id.is_some() && other.cluster_id != status.cluster_id)
        {
            // The cells of a federation are clusters that share the names among them.
            let is_alone = async || calls.cells().await.is_ok_and(|cells| cells.federation.is_none());
            if share_a_node(&status, &other) || is_alone().await {
                return Err(two_clusters(&status, address, &other));
            }
        }
        return Ok(status);
    }
    let answers = join_all(addresses.iter().map(ask)).await;
    let silent = addresses.iter().zip(&answers).filter(|(_, answer)| answer.is_none());
    let silent: Vec<_> = silent.map(|(address, _)| address.as_str()).collect();
    if let Some(member) = answers.into_iter().flatten().find(|answer| answer.cluster_id.is_some()) {
        return Ok(member);
    }
    if silent.is_empty() {
        return Ok(status);
    }
    let text = format!(
        "no member answers: the nodes that answer belong to no cluster, and no answer comes from {}; start those, and run the \
         command again; if they are lost for good, see docs/lost-quorum.md",
        silent.join(" and ")
    );
    Err(Failure::new(Exit::Unavailable, text))
}

/// Whether the members of two clusters have a peer address in common, as after a restore while an old node still runs.
fn share_a_node(own: &ClusterBody, other: &ClusterBody) -> bool {
    own.nodes.iter().any(|node| other.nodes.iter().any(|member| member.peer == node.peer))
}

fn two_clusters(own: &ClusterBody, address: &str, other: &ClusterBody) -> Failure {
    let [own_id, other_id] = [own, other].map(|cluster| cluster.cluster_id.as_deref().unwrap_or_default());
    let text = format!(
        "the endpoints belong to two clusters, which can grant the same lock: {address} is in cluster {other_id}, and another \
         endpoint in cluster {own_id}; to make one cluster of new nodes, start each with an empty directory and --wait-for-cluster, \
         and run `kunci cluster form --admin-token-file FILE`; if you have restored a cluster, stop the old nodes for good"
    );
    Failure::new(Exit::Refused, text)
}
