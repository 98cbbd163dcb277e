//! The nodes that a person named, and which of them to ask about the cluster.

use crate::exit::{Exit, Failure};
use kunci_api::wire::ClusterBody;

/// A node, and its first response.
pub(super) struct NamedNode<'a> {
    pub(super) address: &'a str,
    pub(super) status: ClusterBody,
}

/// The node to ask about the cluster, if possible one that knows a leader; `None` when no node belongs to one.
pub(super) fn member_among<'a, 'b>(nodes: &'a [NamedNode<'b>]) -> Result<Option<&'a NamedNode<'b>>, Failure> {
    let members = || nodes.iter().filter(|node| node.status.cluster_id.is_some());
    let Some(member) = members().min_by_key(|node| !node.status.verdict.knows_leader()) else {
        return Ok(None);
    };
    match members().find(|node| node.status.cluster_id != member.status.cluster_id) {
        None => Ok(Some(member)),
        Some(other) => Err(Failure::new(
            Exit::Refused,
            format!(
                "the nodes at {} and {} belong to different clusters; stop the one whose data isn't needed, move its data \
                 directory away, and start it with --wait-for-cluster",
                member.address, other.address
            ),
        )),
    }
}
