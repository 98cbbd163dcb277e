//! The JSON responses that show sessions to operators. None has a secret.

use kunci_types::SecretHash;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A session as lists show it, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedSessionBody {
    /// Its public id.
    pub session_id: String,
    /// The name that its client gave.
    pub owner: String,
    /// The caller that began it, as authentication proved it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub caller: Option<String>,
    /// Address and port of the client that began it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub address: Option<String>,
    /// How long it lasts after each keep, in ms.
    pub ttl_ms: u64,
    /// How long it lasts now, in ms; 0 while its leases are being ended.
    pub remaining_ms: u64,
    /// How long ago it began, in ms.
    pub age_ms: u64,
    /// How many leases it has.
    pub lease_count: u64,
    /// How many of its requests wait.
    pub waiter_count: u64,
    /// Whether a guardian ends it when its processes have exited.
    pub guarded: bool,
    /// The same text for all sessions of one guard. It proves nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub guard_id: Option<String>,
}

/// The `guardId` of the sessions whose guard has this hash.
pub fn guard_id(guard: &SecretHash) -> String {
    format!("{:016x}", u128::from_be_bytes(*guard.as_bytes()) >> 64)
}

/// One page of sessions, in order of id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionsBody {
    /// One page of the list.
    pub sessions: Vec<ListedSessionBody>,
    /// Pass this as `after` for the next page; left out on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub next: Option<String>,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// A session, with one page of its leases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionStatusBody {
    /// What a list shows of this session.
    #[serde(flatten)]
    pub session: ListedSessionBody,
    /// Its leases, the oldest first.
    pub leases: Vec<SessionLeaseBody>,
    /// Pass this as `after` for the next page; left out on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub next: Option<u64>,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// A lease that its session keeps alive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionLeaseBody {
    /// Its resource; of several, the first in order of name.
    pub resource: String,
    /// The token that the lease got with its grant.
    pub fencing_token: u64,
}
