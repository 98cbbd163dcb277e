//! What has recently happened at the node that answers `GET /cluster`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A node's errors, and how its metrics have changed within the periods of the alert rules. No period begins before its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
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
