//! The events that watchers receive. None has a lease id, a request id or the value of a key.

use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use utoipa::ToSchema;

/// The reason of an `expired` event whose lease has reached the hold limit.
pub const REASON_HOLD_LIMIT: &str = "hold_limit";

/// One ownership or queue event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventBody {
    /// Its number, 1 to 2^53 − 1: also the id of the Server-Sent Event.
    pub revision: u64,
    /// Cluster time at which it took effect, in ms since the cluster's first log entry.
    pub cluster_time_ms: u64,
    /// The leader's wall clock when it took effect (RFC 3339, UTC), for people. The audit log has the same time. Left out if
    /// the node doesn't know it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub wall_time: Option<String>,
    /// What happened: `queued`, `granted`, `changed`, `released`, `expired`, `forced`, `abandoned`, `transferred`,
    /// `timed_out`, `cancelled`, `dropped`, `closed`, `opened`, `policy_changed`, `access_changed` or `revision_raised`; also
    /// the name of the Server-Sent Event.
    #[schema(value_type = String)]
    pub kind: Cow<'static, str>,
    /// The resource's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resource: Option<String>,
    /// The owner of the request or lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub owner: Option<String>,
    /// `true` when it is about a key of a Redis or etcd client, in place of a lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub key: Option<bool>,
    /// The token of the lease that began or ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fencing_token: Option<u64>,
    /// How long the lease that began, or the key that was put, lasts, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ttl_ms: Option<u64>,
    /// `shared` or `permits`; left out for an exclusive lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mode: Option<String>,
    /// How many permits the request or lease takes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits: Option<u64>,
    /// How many permits the resource has.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits_of: Option<u64>,
    /// With `mode`: the token that the holder of the new lease sends to a fence.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fence_epoch: Option<u64>,
    /// The owner that the lease was transferred to.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub to: Option<String>,
    /// How long the release or the closure blocks new grants from now on, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub closed_ms: Option<u64>,
    /// The id of the closure (a maintenance block).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub closure: Option<String>,
    /// In place of `resource`: the closure covers all resources whose names begin with this.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub prefix: Option<String>,
    /// Why the lease was ended by force, or the resources were closed. For `expired`, `hold_limit` says that the lease has
    /// reached the policy's `totalHoldMsMax`. For `released`, `done` or `failed` is the outcome of a job's run.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub reason: Option<String>,
}

/// What happened to one resource, as far back as events are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryBody {
    /// The resource's name.
    pub resource: String,
    /// The events, oldest first.
    pub events: Vec<EventBody>,
    /// The cluster time of this response, in ms since the cluster's first log entry. It stands still while no node leads.
    pub cluster_time_ms: u64,
    /// The newest revision that this history covers.
    pub revision: u64,
}
