//! The types that the calls about members and the policy return.

use kunci_api::wire::{AddBody, ClusterBody, InitBody, NodeBody, PolicyAnswer, RemoveBody};
use kunci_types::{ClusterPolicy, LogIndex, NodeId, NodeRole};
use std::borrow::Cow;

/// A cluster as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterStatus {
    /// The cluster's id; `None` while the node belongs to no cluster.
    pub cluster_id: Option<String>,
    /// Whether it is a priority cluster, which serves without a quorum and may give a lock two holders.
    pub is_best_effort: bool,
    /// The node that answered, if it is a member.
    pub answered_by: Option<NodeId>,
    /// The leader, if the node knows one.
    pub leader: Option<NodeId>,
    /// The members. A node of no cluster lists only itself, with id 0.
    pub members: Vec<ClusterMember>,
    /// The id that the next new member gets.
    pub next_node_id: Option<NodeId>,
    /// The feature level in force; `None` while the node belongs to no cluster.
    pub feature_level: Option<u32>,
    /// Warnings for an operator; empty when all is well.
    pub warnings: Vec<String>,
    /// The revision of the node's state.
    pub revision: u64,
}

impl ClusterStatus {
    pub(super) fn read(body: ClusterBody) -> Self {
        Self {
            is_best_effort: body.is_best_effort(),
            cluster_id: body.cluster_id,
            answered_by: body.node_id.map(NodeId::new),
            leader: body.leader.map(NodeId::new),
            members: body.nodes.into_iter().map(ClusterMember::read).collect(),
            next_node_id: body.next_node_id.map(NodeId::new),
            feature_level: body.feature_level,
            warnings: body.warnings,
            revision: body.revision,
        }
    }
}

/// One member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterMember {
    /// The number by which calls such as [`Cluster::remove`](crate::Cluster::remove) name it.
    pub id: NodeId,
    /// Its role; `None` for a node of no cluster, and for a role that this release doesn't know.
    pub role: Option<NodeRole>,
    /// Its part in a change that isn't committed yet: `joins`, `becomes_voter` or `leaves`.
    pub pending: Option<String>,
    /// The `host:port` at which the other members reach it.
    pub peer: String,
    /// The `host:port` at which clients reach it; in a priority cluster it is empty until the member was heard.
    pub address: String,
    /// The failure zone that its operator named.
    pub zone: Option<String>,
    /// Leadership moves to the healthy member with the largest priority.
    pub priority: u8,
    /// Whether it uses TLS with clients.
    pub tls: bool,
    /// Whether it requires clients to authenticate even while the access mode is `open`.
    pub must_prove: bool,
    /// The version of kunci that it ran when it was last heard.
    pub version: Option<String>,
    /// The largest feature level that this version knows.
    pub feature_level: Option<u32>,
    /// Whether it answered recently and its disk works.
    pub healthy: bool,
    /// The state of its disk, if that is known: `ok`, `low` or `stuck`.
    pub disk: Option<String>,
    /// The last log entry that it is known to have applied.
    pub applied_index: LogIndex,
}

impl ClusterMember {
    pub(super) fn read(body: NodeBody) -> Self {
        Self {
            id: NodeId::new(body.id),
            role: NodeRole::parse(&body.role),
            pending: body.pending.map(Cow::into_owned),
            peer: body.peer,
            address: body.address,
            zone: body.zone,
            priority: body.priority,
            tls: body.tls,
            must_prove: body.must_prove,
            feature_level: body.feature_level,
            version: body.version,
            healthy: body.healthy,
            disk: body.disk.map(Cow::into_owned),
            applied_index: LogIndex::new(body.applied_index),
        }
    }
}

/// A new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FormedCluster {
    /// 32 hexadecimal digits.
    pub cluster_id: String,
    /// The id of its first member.
    pub node_id: NodeId,
}

impl FormedCluster {
    pub(super) fn read(body: InitBody) -> Self {
        Self { cluster_id: body.cluster_id, node_id: NodeId::new(body.node_id) }
    }
}

/// A node that is a member now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedMember {
    /// The id that the cluster has given it, now or when it was first added.
    pub node_id: NodeId,
    /// Whether it was a member before.
    pub effect: ChangeEffect,
}

impl AddedMember {
    pub(super) fn read(body: &AddBody) -> Self {
        Self {
            node_id: NodeId::new(body.node_id),
            effect: if body.already { ChangeEffect::AlreadyDone } else { ChangeEffect::Changed },
        }
    }
}

/// Whether a request changed the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeEffect {
    /// This request made the change.
    Changed,
    /// The members were already as requested.
    AlreadyDone,
}

impl ChangeEffect {
    pub(super) fn read(body: &RemoveBody) -> Self {
        if body.already { Self::AlreadyDone } else { Self::Changed }
    }
}

/// The policy of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyInForce {
    /// The limits that the cluster checks each new request against.
    pub policy: ClusterPolicy,
    /// The revision at which they were set; 0 for the defaults.
    pub set_at_revision: u64,
}

impl PolicyInForce {
    pub(super) fn read(body: &PolicyAnswer) -> Self {
        Self { policy: ClusterPolicy::from(&body.policy), set_at_revision: body.policy_revision }
    }
}
