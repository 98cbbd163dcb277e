//! Reads the cluster's status for a command that gives advice about it.

use super::target::Target;
use crate::exit::{Exit, Failure};
use futures::future::join_all;
use kunci_api::wire::ClusterBody;
use kunci_client::unstable::wire::Calls;
use std::time::Duration;

/// The status from the endpoint that knows best. It is that of a node without a cluster only if no endpoint has one, because the
/// advice to form a cluster would otherwise lead to a second one.
pub(crate) async fn status(target: &Target, calls: &Calls) -> Result<ClusterBody, Failure> {
    let status = calls.cluster().status().await?;
    let addresses = target.endpoints.addresses();
    if status.cluster_id.is_some() || addresses.len() < 2 {
        return Ok(status);
    }
    let ask = async |address: &String| {
        target.at(address).ok()?.calls(Duration::ZERO).ok()?.cluster().status().await.ok()
    };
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
