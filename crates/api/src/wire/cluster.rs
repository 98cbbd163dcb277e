//! The JSON responses about the state of a cluster and the health of a node.

use crate::wire::recent::RecentBody;
use crate::wire::verdict::VerdictBody;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use utoipa::ToSchema;

/// The cluster as this node knows it; no quorum was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterBody {
    /// The cluster's id: 32 hexadecimal digits. `null` for a node that belongs to no cluster yet.
    pub cluster_id: Option<String>,
    /// The replication mode, by this node's settings: `quorum`, or `priority`, in which a crash or a partition can give a
    /// lock two holders.
    #[schema(value_type = String)]
    pub agreement: Cow<'static, str>,
    /// The id of the node that leads, as far as this one knows; `null` when it knows none.
    pub leader: Option<u64>,
    /// The members, this one included. A node of no cluster shows only itself, with id 0.
    pub nodes: Vec<NodeBody>,
    /// The id of the node that answers; `null` for a node of no cluster.
    pub node_id: Option<u64>,
    /// The id that the next new member gets: ids are given out once. `null` for a node of no cluster.
    pub next_node_id: Option<u64>,
    /// The feature level in force; `null` for a node of no cluster.
    pub feature_level: Option<u32>,
    /// Warnings for an operator; empty when all is well.
    pub warnings: Vec<String>,
    /// The revision of this node's state.
    pub revision: u64,
    /// The cluster time of this node's state, in ms since the cluster's first log entry.
    pub cluster_time_ms: u64,
    /// Whether locks are granted.
    pub verdict: VerdictBody,
    /// Left out by a node of no cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub recent: Option<RecentBody>,
    /// A checksum of each authority whose certificates this node accepts from other members, sorted. Left out without TLS
    /// between members, and by a node of no cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peer_authorities: Vec<String>,
    /// Those of `peerAuthorities` that have signed this node's certificate, directly or through intermediate ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own_peer_authorities: Vec<String>,
}

impl ClusterBody {
    /// Whether it serves without a quorum.
    pub fn is_best_effort(&self) -> bool {
        crate::wire::is_best_effort(&self.agreement)
    }

    /// The same cluster without what the answering node reports of itself: its recent history and its authorities.
    #[must_use]
    pub fn without_own_state(self) -> Self {
        Self { recent: None, peer_authorities: Vec::new(), own_peer_authorities: Vec::new(), ..self }
    }
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeBody {
    /// Its number, from 1; 0 for a node of no cluster.
    pub id: u64,
    /// Its role in the committed membership: `leader`, `follower`, `candidate`, `learner`, or `new` for a node of no cluster.
    #[schema(value_type = String)]
    pub role: Cow<'static, str>,
    /// What an uncommitted change of the members would do to this one: `joins`, `becomes_voter` or `leaves`. It keeps its
    /// role until the change is committed, which may never happen. Left out when there is no such change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, value_type = Option<String>)]
    pub pending: Option<Cow<'static, str>>,
    /// `host:port` at which the other members reach it.
    pub peer: String,
    /// `host:port` where clients reach it, with any protocol. In a priority cluster it is empty until this node has heard
    /// from the member.
    pub address: String,
    /// The failure zone that its operator named.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub zone: Option<String>,
    /// Leadership moves to the healthy member with the largest priority: 0 to 255.
    pub priority: u8,
    /// Whether it uses TLS with clients.
    pub tls: bool,
    /// Whether it requires clients to authenticate even while the cluster's access mode is `open`.
    pub must_prove: bool,
    /// The version of kunci that it last reported. In a priority cluster it is left out until this node has heard from
    /// the member.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub version: Option<String>,
    /// With `version`: the largest feature level that it knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub feature_level: Option<u32>,
    /// Whether it answered lately and its disk works.
    pub healthy: bool,
    /// The state of its disk: `ok`; `low`, with so little free space that new acquires are refused while it leads; or
    /// `stuck`, when the disk doesn't respond. Left out while that isn't known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, value_type = Option<String>)]
    pub disk: Option<Cow<'static, str>>,
    /// The last log entry that it is known to have applied.
    pub applied_index: u64,
}

impl NodeBody {
    /// The `role` of a node that belongs to no cluster.
    pub const ROLE_NEW: &str = "new";
}

/// The process runs and answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LiveBody {
    /// `true`.
    pub live: bool,
    /// The revision of this node's state.
    pub revision: u64,
}

/// The node answers requests about locks, by itself or through the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReadyBody {
    /// `true`.
    pub ready: bool,
    /// The revision of this node's state.
    pub revision: u64,
}
