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
        let rival = addresses
            .iter()
            .zip(others)
            .find_map(|(address, other)| claim_on(&status, address, &other.ok()??));
        return rival.map_or(Ok(status), |text| Err(Failure::new(Exit::Refused, text)));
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

/// Says so if the node that has answered with `own` is also a member of the cluster of `other`. That node has lost its data and formed a
/// cluster of its own, or it was restored while an old node still runs.
fn claim_on(own: &ClusterBody, address: &str, other: &ClusterBody) -> Option<String> {
    let (own_id, other_id) = (own.cluster_id.as_ref()?, other.cluster_id.as_ref()?);
    let node = own.nodes.iter().find(|node| Some(node.id) == own.node_id)?;
    (own_id != other_id && other.nodes.iter().any(|member| member.peer == node.peer)).then(|| {
        format!(
            "the endpoints belong to two clusters, which can grant the same lock: {} runs cluster {own_id}, but {address} counts it as \
             a member of cluster {other_id}; if {0} has started without its data, stop it, and start it with that data, or with an \
             empty directory and --wait-for-cluster; if you have restored it, stop the old nodes for good",
            node.address
        )
    })
}
