//! The body of every error response: `application/problem+json` (RFC 9457).
//!
//! It never holds the caller's secrets, addresses or internal causes. Causes go to the log.

use crate::wire::code::{Applied, Code};
use crate::wire::invalid::Invalid;
use kunci_types::Quoted;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// An error response: what went wrong, and whether the request took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// `urn:kunci:error:` and the code.
    #[serde(rename = "type")]
    #[schema(example = "urn:kunci:error:held")]
    pub kind: String,
    /// The code in a few words, for people.
    pub title: String,
    /// The HTTP status, again.
    pub status: u16,
    /// The stable error code, for programs.
    #[serde(deserialize_with = "code_of_any_release")]
    pub code: Code,
    /// What was found and what was expected, for people; its wording may change.
    pub detail: String,
    /// Whether the request took effect: `no` or `unknown`.
    pub applied: Applied,
    /// The cluster's revision when this was decided (it grows with each event, up to 2^53 − 1).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
    /// `false` if an acquire was refused and did not take effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub acquired: Option<bool>,
    /// `false` if a renewal was refused and did not take effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub renewed: Option<bool>,
    /// `false` if a release was refused and did not take effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub released: Option<bool>,
    /// The request id of a refused acquire or transfer: repeat it with this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub request_id: Option<String>,
    /// `true` when the request is a retry, and this repeats the response to an earlier call.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub repeated: Option<bool>,
    /// For a request for several resources: the one that caused the refusal.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resource: Option<String>,
    /// The mode in force: `shared` or `permits`; left out for an exclusive lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mode: Option<String>,
    /// How many permits the resource has.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits_of: Option<u64>,
    /// With `mode`: how many leases are current.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub holders: Option<u64>,
    /// The owner of the current lease. If there are several leases, the owner of the oldest.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub holder: Option<String>,
    /// The token of the lease that it is about (1 to 2^53 − 1).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fencing_token: Option<u64>,
    /// How long the current lease, the lock-delay or the closure lasts, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub remaining_ms: Option<u64>,
    /// How many requests wait for the resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub queue_length: Option<u64>,
    /// How the lease ended, why the proof of holding it was refused, or why the resource is closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub reason: Option<String>,
    /// When to ask again, in ms from now.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub retry_after_ms: Option<u64>,
    /// The right that the caller needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub right: Option<String>,
    /// The revision of the last change of access control.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub access_revision: Option<u64>,
    /// The field or parameter at fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub field: Option<String>,
    /// The byte of that field at which the fault is, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub at: Option<u64>,
    /// The value that was found, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub found_ms: Option<u64>,
    /// The least that the policy allows, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub min_ms: Option<u64>,
    /// The most that the policy allows, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub max_ms: Option<u64>,
    /// The smallest value that the field may have.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub min: Option<u64>,
    /// The value of the limit that is reached, or the largest value that the field may have.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub max: Option<u64>,
    /// The policy's limit that is reached, by its field name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub limit: Option<String>,
    /// The revision of the policy in force.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub policy_revision: Option<u64>,
    /// The oldest revision that can be watched from.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub oldest: Option<u64>,
}

/// The `reason` of a `not_ready` error about a resource that is moving to another cell.
pub const REASON_MOVING: &str = "moving";
/// The `reason` of `change_in_progress` when a call that ends leases in several cells has ended only some.
pub const REASON_LEASES_REMAIN: &str = "leases_remain";
/// The `reason` of `overloaded` for a write without a request id that the cluster has held up for too long.
pub const REASON_LATE: &str = "late";

impl Problem {
    /// Whether the request has met a move between cells, and can be repeated after it.
    pub fn is_moving(&self) -> bool {
        self.code == Code::NotReady && self.reason.as_deref() == Some(REASON_MOVING)
    }

    /// Whether a write was refused because it was held up. Only its client may repeat it, since it may have given up.
    pub fn is_late(&self) -> bool {
        self.code == Code::Overloaded && self.reason.as_deref() == Some(REASON_LATE)
    }

    /// An error response with this code; `detail` says in lower case what was found and what was expected.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("urn:kunci:error:{}", code.as_str()),
            title: code.title().to_owned(),
            status: code.status(),
            code,
            detail: detail.into(),
            applied: code.applied(),
            retry_after_ms: code.retry_after_ms(),
            revision: None,
            acquired: None,
            renewed: None,
            released: None,
            request_id: None,
            repeated: None,
            resource: None,
            mode: None,
            permits_of: None,
            holders: None,
            holder: None,
            fencing_token: None,
            remaining_ms: None,
            queue_length: None,
            reason: None,
            right: None,
            access_revision: None,
            field: None,
            at: None,
            found_ms: None,
            min_ms: None,
            max_ms: None,
            min: None,
            max: None,
            limit: None,
            policy_revision: None,
            oldest: None,
        }
    }
}

impl Problem {
    /// An acquire's time limit passed without a grant.
    pub fn timed_out() -> Self {
        Self::new(Code::TimedOut, "the wait was over before the resource was free")
    }

    /// The cluster is configured to serve without a quorum, and the client requires one.
    pub fn best_effort() -> Self {
        Self::new(Code::BestEffort, crate::wire::BEST_EFFORT)
    }

    /// An acquire was cancelled, or dropped from the queue.
    pub fn cancelled() -> Self {
        Self::new(Code::Cancelled, "the request was cancelled, or its client stayed away for too long")
    }

    /// Another client holds the resource, for another `remaining_ms`.
    pub fn held(holder: &str, fencing_token: u64, remaining_ms: u64) -> Self {
        let detail = format!(
            "held by {} under fencing token {fencing_token} for another {remaining_ms} ms",
            Quoted(holder)
        );
        Self {
            holder: Some(holder.to_owned()),
            fencing_token: Some(fencing_token),
            remaining_ms: Some(remaining_ms),
            ..Self::new(Code::Held, detail)
        }
    }
}

/// Reads a code. An unknown code of a later release is read as an unknown outcome.
pub(crate) fn code_of_any_release<'de, D: Deserializer<'de>>(from: D) -> Result<Code, D::Error> {
    Ok(Code::read(&String::deserialize(from)?).unwrap_or(Code::OutcomeUnknown))
}

impl From<Invalid> for Problem {
    fn from(invalid: Invalid) -> Self {
        Self {
            field: invalid.field().map(str::to_owned),
            at: invalid.at(),
            ..Self::new(Code::Invalid, invalid.to_string())
        }
    }
}
