//! The response to `GET /cluster`: the cluster, and what has recently happened at the node that answers.

use crate::cluster::ClusterBody;
use crate::verdict::VerdictBody;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster as this node knows it, and the node's recent history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClusterStatusBody {
    /// The cluster and its members.
    #[serde(flatten)]
    pub cluster: ClusterBody,
    /// Whether locks are granted. Left out by release 0.3.0 and earlier ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub verdict: Option<VerdictBody>,
    /// Left out by a node of no cluster, and by earlier releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub recent: Option<RecentBody>,
    /// A checksum of each authority whose certificates this node accepts from other members, sorted. Left out without TLS
    /// between members, by a node of no cluster, and by releases before 0.3.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peer_authorities: Vec<String>,
    /// Those of `peerAuthorities` that have signed this node's certificate, directly or through intermediate ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own_peer_authorities: Vec<String>,
}

impl ClusterStatusBody {
    /// A status that has no verdict, and names no authorities.
    pub fn new(cluster: ClusterBody, recent: Option<RecentBody>) -> Self {
        Self {
            cluster,
            verdict: None,
            recent,
            peer_authorities: Vec::new(),
            own_peer_authorities: Vec::new(),
        }
    }

    /// The node's verdict, or what can be told without one from the answer of an earlier release.
    pub fn verdict(&self) -> VerdictBody {
        self.verdict.clone().unwrap_or_else(|| VerdictBody::of_earlier_release(&self.cluster))
    }
}

/// A node's errors, and how its metrics have changed within the periods of the alert rules. No period begins before its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct RecentBody {
    /// The logged errors whose condition lasts, and the others of the last hour.
    pub errors: Vec<LoggedErrorBody>,
    /// Changes of the leader in 10 minutes.
    pub leader_changes: u64,
    /// Requests to renew or keep that this node answered in 1 minute.
    pub renew_requests: u64,
    /// How many of those failed.
    pub renew_requests_failed: u64,
    /// Renewals that the cluster decided in 1 minute.
    pub renewals: u64,
    /// How many of those found their lease ended.
    pub renewals_lost: u64,
    /// Leases that expired in 1 minute.
    pub expiries: u64,
    /// How many more requests wait than 30 s ago.
    pub waiters_added: u64,
    /// Syncs to the disk in 1 minute.
    pub syncs: u64,
    /// How many of those took more than 100 ms.
    pub slow_syncs: u64,
    /// How much less disk space is free than 30 minutes ago.
    pub disk_bytes_filled: u64,
    /// Stale tokens that protected resources reported in 5 minutes.
    pub fencing_rejections: u64,
    /// How often two leaders of a priority cluster met in 10 minutes.
    pub merges: u64,
    /// Comparisons in 10 minutes that found another member's state different.
    pub digests_differed: u64,
    /// For how much of 30 minutes the machine's clocks ran at different speeds, in ms.
    pub clocks_disagreed_ms: u64,
}

/// The last error that a node logged at one place in its code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct LoggedErrorBody {
    /// The name of the condition, such as `tls_files`, if the node can tell that it still lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub condition: Option<String>,
    /// The text of the log line.
    pub message: String,
    /// How long ago it was logged, in ms.
    pub age_ms: u64,
}
