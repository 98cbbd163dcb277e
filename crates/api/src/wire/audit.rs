//! The records of the audit log. None has a lease id, a request id, a session's secret, metadata or the value of a key.

use kunci_types::AuditKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The `kind` of the record that a leader writes when it begins to send a backup. [`AuditKind`] has most other kinds.
pub const AUDIT_BACKUP: &str = "backup";
/// The kind of the record of a cell's step in its federation.
pub const AUDIT_CELLS_CHANGED: &str = "cells_changed";
/// The `kind` of the record of a native session's beginning.
pub const AUDIT_SESSION_BEGAN: &str = "session_began";
/// The `kind` of the record of a native session's end.
pub const AUDIT_SESSION_ENDED: &str = "session_ended";

/// Every kind of record that this release writes.
pub fn audit_kinds() -> Vec<&'static str> {
    let more = [AUDIT_BACKUP, AUDIT_SESSION_BEGAN, AUDIT_SESSION_ENDED, AUDIT_CELLS_CHANGED];
    AuditKind::ALL.map(AuditKind::as_str).into_iter().chain(more).collect()
}

macro_rules! record {
    ($($(#[doc = $doc:literal])+ $field:ident: $type:ty;)*) => {
        /// One line of the audit log. A field is left out if it doesn't apply to the record's kind, or isn't known.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "camelCase")]
        pub struct AuditRecord {
            /// What happened: `granted`, `renewed`, `released`, `expired`, `forced`, `abandoned`, `transferred`, `closed`,
            /// `opened`, `denied`, `policy_changed`, `access_changed`, `revision_raised`, `members_changed`,
            /// `level_raised`, `cells_changed`, `backup`, `session_began`, `session_ended`; and about the log itself: `log` (a file begins),
            /// `gap` (something isn't recorded), `covered` (everything up to `toIndex` is recorded).
            pub kind: String,
            /// The wall clock of the leader that formed the log entry (RFC 3339, UTC), or else of this node.
            #[schema(format = DateTime)]
            pub wall_time: String,
            $(
                $(#[doc = $doc])+
                #[serde(skip_serializing_if = "Option::is_none")]
                #[schema(nullable = false)]
                pub $field: Option<$type>,
            )*
            /// The policy that is in force from here on.
            #[serde(skip_serializing_if = "Option::is_none")]
            #[schema(nullable = false, value_type = crate::wire::PolicyBody)]
            pub policy: Option<serde_json::Value>,
            /// The native session that it is about, or that its lease or request belongs to.
            #[serde(skip_serializing_if = "Option::is_none")]
            #[schema(nullable = false)]
            pub session_id: Option<String>,
            /// For `session_ended`: `released` by its holder, `expired`, `forced` by an operator, or `exited`, as its guardian reported.
            #[serde(skip_serializing_if = "Option::is_none")]
            #[schema(nullable = false)]
            pub end: Option<String>,
        }
    };
}

record! {
    /// The position in the replicated log: the index of the entry, and the number in that entry. The same on every node.
    /// Left out if the record doesn't come from a log entry.
    at: String;
    /// Cluster time at which it took effect, in ms since the cluster's first log entry.
    cluster_time_ms: u64;
    /// The cluster's revision after it.
    revision: u64;
    /// What was denied: `acquire`, `renew`, `release`, `cancel`, `transfer`, `force_release`, `close`, `open`, `policy`,
    /// `members`, `access` or `read`.
    action: String;
    /// How it ended: `done`, or the error code (docs/errors.md), or `dropped` for a waiter whose client stayed disconnected.
    outcome: String;
    /// The resource's name.
    resource: String;
    /// The owner of the request or lease, as the client named it.
    owner: String;
    /// `true` when it is about a key of a Redis or etcd client, in place of a lease.
    key: bool;
    /// The caller's name, as authentication proved it.
    caller: String;
    /// Address and port of the client that asked: for `expired`, of the one that acquired.
    address: String;
    /// The token of the lease.
    fencing_token: u64;
    /// The id of the access token that was sent with a denied call.
    access_token: String;
    /// The changes of access control or of the cells, as text.
    changes: Vec<String>;
    /// The first 10 hexadecimal digits of a hash of the lease id.
    lease_fingerprint: String;
    /// How long the lease lasts from here on, in ms.
    ttl_ms: u64;
    /// `shared` or `permits`; left out for an exclusive lock.
    mode: String;
    /// How many permits the request or lease takes.
    permits: u64;
    /// How many permits the resource has.
    permits_of: u64;
    /// With `mode`: the token that the holder of the new lease sends to a fence.
    fence_epoch: u64;
    /// The owner that the lease was transferred to.
    to: String;
    /// How long the release or the closure blocks new grants from now on, in ms.
    closed_ms: u64;
    /// The id of the closure (a maintenance block).
    closure: String;
    /// In place of `resource`: the closure covers all resources whose names begin with this.
    prefix: String;
    /// Why the operator did it, why the proof of holding a lease was refused, or why there is a gap. `trial` for a call
    /// that was allowed, and will be denied once the access mode is `required`. `hold_limit` for a lease that has expired at
    /// the hold limit.
    reason: String;
    /// The members that vote; two groups, old and new, while the members change.
    voters: Vec<Vec<u64>>;
    /// The members that don't vote.
    learners: Vec<u64>;
    /// The feature level in force from here on.
    feature_level: u64;
    /// For `gap`: the first log entry whose records may be missing.
    from_index: u64;
    /// For `gap`: the last log entry whose records may be missing. For `covered`: the last log entry that is recorded.
    to_index: u64;
    /// How many records are missing at most, as far as that is known.
    missing: u64;
    /// The cluster's id, as 32 hex digits.
    cluster_id: String;
    /// The id that the node has in its cluster.
    node_id: u64;
}

/// Records of one node's audit log, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditBody {
    /// The records, newest first.
    pub records: Vec<AuditRecord>,
    /// Pass this as `before` for older records. Left out when all records were looked at.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub next: Option<String>,
    /// How many bytes of the audit log were searched.
    pub scanned_bytes: u64,
    /// The revision of this node's state.
    pub revision: u64,
}

/// A part of one node's audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditScanBody {
    /// The matching records, in the order of the scan.
    pub records: Vec<AuditRecord>,
    /// The cursor at which the scan goes on: a file's number and an offset. At the end of the log it is the given cursor.
    pub next: String,
    /// The wall times of the first and the last line that were scanned, matching or not.
    pub wall_times: Vec<String>,
    /// The node whose files these are. A cursor means nothing to another.
    pub node_id: u64,
    /// The revision of this node's state.
    pub revision: u64,
}
