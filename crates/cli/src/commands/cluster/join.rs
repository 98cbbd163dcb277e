//! `kunci cluster join`.

use super::args::JoinArgs;
use super::voter::{joined, tell};
use crate::cluster::trouble::explain_delay;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use kunci_api::wire::ClusterBody;

/// Asks the new node for its peer address, and then asks a member to add it to the cluster.
pub(super) async fn run(args: &JoinArgs, output: &Output) -> Result<Exit, Failure> {
    let retry_timeout = args.joining.times.retry.retry_timeout;
    let new = args.ask.target()?;
    let member = new.at(&args.member)?.calls(retry_timeout)?;
    // `status` would prefer the answer of a member among the endpoints.
    let from_new: ClusterBody = new.calls(retry_timeout)?.get("/cluster", &[]).await?;
    let address = new.addresses();
    if let Some(own) = &from_new.cluster_id
        // The node has joined already, perhaps by an earlier run of this command, which then only has to wait.
        && member.cluster().status().await?.cluster_id.as_ref() != Some(own)
    {
        let text = format!(
            "the node at {address} belongs to cluster {own} already; to join another one, start it with an empty data \
             directory"
        );
        return Err(Failure::new(Exit::Refused, text));
    }
    let peer = own_peer(&from_new).ok_or_else(|| {
        Failure::new(
            Exit::Refused,
            format!("{address} doesn't say its peer address; use `kunci cluster add`"),
        )
    })?;
    let added = explain_delay(&member, retry_timeout, output, member.cluster().add(peer)).await?;
    joined(&member, added.node_id, &args.joining, output).await?;
    output.answer(&added, |added| tell(&args.joining, added.node_id, None))?;
    Ok(Exit::Done)
}

/// The peer address of the node that answered. A node without a cluster lists only itself.
pub(super) fn own_peer(cluster: &ClusterBody) -> Option<&str> {
    let own = cluster.nodes.iter().find(|node| cluster.node_id.is_none_or(|own| node.id == own))?;
    Some(own.peer.as_str()).filter(|peer| !peer.is_empty())
}
