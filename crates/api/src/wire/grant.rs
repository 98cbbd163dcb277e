//! The responses to successful lock requests, the same for HTTP and the native protocol.
//!
//! Fields that the native protocol doesn't carry are empty in a response that came over it.

use crate::wire::force::ForcedLeaseBody;
use crate::wire::problem::Problem;
use crate::wire::session_body::SessionGrant;
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// The lock was granted. `Debug` hides the secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantBody {
    /// `true`.
    pub acquired: bool,
    /// The only proof of ownership, a secret: 22 characters of unpadded base64url.
    pub lease_id: String,
    /// The lease's token: 1 to 2^53 − 1, larger than every token granted before. The protected resource compares it,
    /// unless there is a `fenceEpoch`.
    pub fencing_token: u64,
    /// For a request with `any`: the resources that the lease holds, in order of name. Renew and release it by one of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<String>,
    /// `shared` or `permits`; left out for an exclusive lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mode: Option<String>,
    /// With `mode`: the number to send to the protected resource in place of `fencingToken`. All leases that overlap in
    /// time without a gap have the same one, the token of the first of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fence_epoch: Option<u64>,
    /// For a start with `cron`: the scheduled time that the run stands for (RFC 3339, with the offset of its zone). Every attempt
    /// gets the same one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub scheduled_at: Option<String>,
    /// When the lease ends by this node's wall clock (RFC 3339, UTC): for people. Programs count `remainingMs` from
    /// before they sent the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false, format = DateTime)]
    pub expires_at: Option<String>,
    /// How long the lease lasts, in ms.
    pub remaining_ms: u64,
    /// The request id, the caller's or the server's.
    pub request_id: String,
    /// `true` when the lease was granted to an earlier call of the same request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
    /// The cluster's revision after the request took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
    /// In a session: its `lostCount` at this answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub lost_count: Option<u64>,
    /// In a session: its age at which this lease reaches the limit on holding a lock, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub end_age_ms: Option<u64>,
}

impl GrantBody {
    /// The same grant, with these fields of a session or without any.
    #[must_use]
    pub fn in_session(self, session: Option<SessionGrant>) -> Self {
        let (lost_count, end_age_ms) =
            session.map(|session| (session.lost_count, session.end_age_ms)).unzip();
        Self { lost_count, end_age_ms, ..self }
    }

    /// The fields of its session, if it has one.
    pub fn session(&self) -> Option<SessionGrant> {
        Some(SessionGrant { lost_count: self.lost_count?, end_age_ms: self.end_age_ms? })
    }
}

impl fmt::Debug for GrantBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { fencing_token, remaining_ms, repeated, .. } = self;
        let mut shown = f.debug_struct("GrantBody");
        shown.field("fencing_token", fencing_token).field("remaining_ms", remaining_ms);
        shown.field("repeated", repeated).finish_non_exhaustive()
    }
}

/// The request is still in the queue. The HTTP call has reached its time limit, so the client has to call again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueuedBody {
    /// `false`.
    pub acquired: bool,
    /// `true`: call again with the same request id within the waiter grace (10 s by default) to keep the place.
    pub queued: bool,
    /// The place in the queue, from 1.
    pub position: u64,
    /// The request id to call again with.
    pub request_id: String,
    /// The cluster's revision.
    pub revision: u64,
}

/// The lease was renewed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenewBody {
    /// `true`.
    pub renewed: bool,
    /// When the lease ends by this node's wall clock (RFC 3339, UTC): for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false, format = DateTime)]
    pub new_expires_at: Option<String>,
    /// How long the lease lasts, in ms.
    pub remaining_ms: u64,
    /// How many requests wait for the resource. For a lease on several resources, the length of the longest queue.
    #[serde(default)]
    #[schema(required)]
    pub queue_length: u64,
    /// `true` when the lease has reached the policy's limit on holding a lock: no later renewal extends the lease.
    #[serde(rename = "final", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
    /// The cluster's revision after the request took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// The answers for many leases, in the order of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RenewManyBody {
    /// One for each lease.
    pub results: Vec<RenewResult>,
    /// The cluster's revision after they took effect.
    pub revision: u64,
}

/// The answer for one lease of many.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenewResult {
    /// The name that the request gave for this lease.
    pub resource: String,
    /// Whether the lease was renewed.
    pub renewed: bool,
    /// When the lease ends by this node's wall clock (RFC 3339, UTC): for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub new_expires_at: Option<String>,
    /// How long the lease lasts, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub remaining_ms: Option<u64>,
    /// How many requests wait for the resource. For a lease on several resources, the length of the longest queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub queue_length: Option<u64>,
    /// `true` when the lease has reached the policy's limit on holding a lock: no later renewal extends the lease.
    #[serde(rename = "final", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
    /// Why it wasn't renewed, as a single renewal would have said.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub problem: Option<Problem>,
}

/// The holder's call ended the lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReleaseBody {
    /// `true`.
    pub released: bool,
    /// `true` when an earlier call had released it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
    /// The cluster's revision after the request took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// The request is cancelled, and no grant follows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CancelBody {
    /// `true`.
    pub cancelled: bool,
    /// `true` when the request had already ended without a grant.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
    /// The cluster's revision after the request took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// What became of a request that was to be cancelled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
#[expect(clippy::large_enum_variant, reason = "a response is read once, and never kept")]
pub enum CancelAnswer {
    /// No grant follows.
    Cancelled(CancelBody),
    /// The request was granted before the cancel arrived, so the caller has to release the lease.
    Granted(GrantBody),
}

/// The operator's call ended the lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ForceReleaseBody {
    /// Whether the lock has passed on, as it has in a 200.
    pub released: bool,
    /// Who held it.
    pub holder: String,
    /// The token of the ended lease.
    pub fencing_token: u64,
    /// In a 202: the holder that the call still waits for.
    #[serde(default, rename = "waitsFor", skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<ForcedLeaseBody>,
    /// The cluster's revision after the request took effect.
    pub revision: u64,
}
