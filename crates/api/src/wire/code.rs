//! The stable error codes, each with its HTTP status, its meaning and advice. A request is "proposed" once the leader has
//! passed it to the replicated log; one that wasn't can't take effect.
//!
//! Programs rely on the code. The title and the detail are for people.

use serde::{Deserialize, Serialize};
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

/// Whether a refused request took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Applied {
    /// It did not, and will not.
    No,
    /// It may have, or still may.
    Unknown,
}

macro_rules! codes {
    ($($(#[doc = $meaning:literal])+ $name:ident = $text:literal, $status:literal, $title:literal, $todo:literal;)*) => {
        /// A stable error code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Code {
            $($(#[doc = $meaning])+ #[serde(rename = $text)] $name,)*
        }

        impl Code {
            /// Every code, by status.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The text on the wire.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// The HTTP status that it comes with.
            pub const fn status(self) -> u16 {
                match self { $(Self::$name => $status,)* }
            }

            /// What it is called, in a few words.
            pub const fn title(self) -> &'static str {
                match self { $(Self::$name => $title,)* }
            }

            /// What it means.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => concat!($($meaning),+),)* }
            }

            /// What the caller does next.
            pub const fn advice(self) -> &'static str {
                match self { $(Self::$name => $todo,)* }
            }
        }
    };
}

codes! {
    /// The request can't be read: it isn't JSON, or a field is unknown, missing, repeated or not a whole number, or
    /// a name breaks the rules. `field` names the field and `at` the byte, where there is one.
    Invalid = "invalid", 400, "malformed request", "Correct the request; the same one will always be refused.";
    /// The node speaks TLS with its clients, and the connection began in plain text.
    TlsRequired = "tls_required", 400, "TLS is required", "Connect with TLS: `https://` in place of `http://`.";
    /// The request has no credentials, or credentials that this cluster doesn't know.
    Unauthenticated = "unauthenticated", 401, "who are you?", "Send an access token that is in force: `Authorization: Bearer …`, or `--access-token-file`.";
    /// No rule of the caller allows the request; `right` says what it needs.
    Forbidden = "forbidden", 403, "not allowed", "Ask who administers the cluster for a role with that right.";
    /// The request came with a host name that the node doesn't know as its own, or from a web page of another site.
    /// Such a page could use the locks of the person who opens it.
    HostNotAllowed = "host_not_allowed", 403, "host not allowed", "Use `localhost` or the node's address. Tell the node its other names, such as a proxy's, with `--http-hosts`.";
    /// There is no such path. A free resource is not an error: its status is `held: false`.
    NotFound = "not_found", 404, "no such path", "Check the path and that the URL names a kunci server; a `/` inside a resource name is sent as `%2F`.";
    /// The path doesn't have this method; `Allow` lists those that it has.
    MethodNotAllowed = "method_not_allowed", 405, "method not allowed", "Use a method that `Allow` lists.";
    /// The body didn't arrive in time.
    TooSlow = "too_slow", 408, "body too slow", "Send the body at once, on a new connection.";
    /// Another client holds the resource, or waits for it, and the request didn't ask to wait.
    Held = "held", 409, "the resource is held", "Try later, or ask with `waitTimeoutMs` to queue.";
    /// A lock-delay keeps the resource closed after an expired or forced lease (`reason` is `unreleased`), or its last holder released it with
    /// `closeMs`; `remainingMs` says how long.
    LockDelay = "lock_delay", 409, "the resource is closed by a lock-delay", "Try again after `remainingMs`, or ask with `waitTimeoutMs`.";
    /// A run of this job has succeeded, so this start has nothing to do. `remainingMs` says when the next one may begin.
    Done = "done", 409, "the job is done", "Skip the job. To repeat it now, start it with `--again`.";
    /// All attempts of this job's period have failed. `remainingMs` says when the next period begins.
    AttemptsUsed = "attempts_used", 409, "the job has no attempt left", "Find out why its runs fail. Then start it with `--again`, or give it new attempts with `kunci open RESOURCE`.";
    /// The job is done by its own schedule, and this start has another one. `detail` names both.
    OtherSchedule = "other_schedule", 409, "the job has another schedule", "Give two different jobs two names. After a change of the schedule, this only keeps the last run from being repeated.";
    /// An operator has closed the resource to new grants. `reason` says why, and `remainingMs` for how long, if the
    /// closure has an end.
    Closed = "closed", 409, "the resource is closed", "Try again once it is open, or ask with `waitTimeoutMs` to queue.";
    /// Nobody holds the resource, but an earlier request waits for it together with other resources, and this one
    /// didn't ask to wait.
    WaitersAhead = "waiters_ahead", 409, "earlier requests wait", "Try later, or ask with `waitTimeoutMs` to queue.";
    /// Others hold the resource or wait for it in a mode that doesn't go with the request's: shared beside permits,
    /// or permits of another total. `mode` and `permitsOf` say what is in force.
    OtherMode = "other_mode", 409, "another mode is in force", "Ask in the mode that is in force. It can change once nobody holds the resource or waits for it.";
    /// The cluster serves without a quorum, and the client requires one. kunci's own clients refuse such a cluster
    /// unless they are configured to accept it. A node refuses a call that has the header
    /// `Kunci-Agreement: quorum`.
    BestEffort = "best_effort", 409, "the cluster is best effort", "If the lock only saves work, or a fence protects the data, accept that: `--best-effort`, or the library's option. See [availability.md](availability.md).";
    /// The wait was over before the resource was free. No grant follows.
    TimedOut = "timed_out", 409, "the wait is over", "Ask again with a new request id.";
    /// The request was cancelled, or dropped because its client stayed away for longer than the waiter grace. No grant follows.
    Cancelled = "cancelled", 409, "the request was cancelled", "Ask again with a new request id, if it is still wanted.";
    /// A newer call with the same request id gets the answer; this older call ends without one.
    Superseded = "superseded", 409, "a newer call gets the answer", "Nothing, if the newer call is yours; otherwise draw request ids at random for each acquire.";
    /// The lease has ended; `reason` says how: `released`, `expired`, `forced`, `abandoned` or `transferred`. There
    /// is never a second grant for its request id. For a session it is `session_released`, `session_expired`,
    /// `session_forced` or `session_exited`.
    LeaseEnded = "lease_ended", 409, "the lease has ended", "Stop the work it protected; acquire again with a new request id.";
    /// The request id was used before with other resources, or another mode, lease duration, lock-delay, metadata or recipient.
    RequestIdReused = "request_id_reused", 409, "the request id was used for another request", "Draw a request id of 128 random bits for each acquire.";
    /// The lease that the call names isn't current, or the call doesn't prove who holds it. `reason` is
    /// `unknown_lease` or `proof_not_allowed` (the policy takes lease ids only), and for a forced release
    /// `other_lease` or `not_held`. For a session it is `unknown_session` or `wrong_secret`.
    NotHolder = "not_holder", 409, "not the holder", "Stop the work; read the lock's status.";
    /// A closure (a maintenance block) of another resource or prefix has this id.
    ClosureIdTaken = "closure_id_taken", 409, "the id names another closure", "Choose another id, or open that closure first.";
    /// The policy has changed since the revision that the change names.
    PolicyChanged = "policy_changed", 409, "the policy has changed", "Read the policy again and repeat the change against its `policyRevision`.";
    /// Access control has changed since the revision that the change names.
    AccessChanged = "access_changed", 409, "access has changed", "Read it again and repeat the change against its `accessRevision`.";
    /// The change would leave no caller that can change access.
    LastAdmin = "last_admin", 409, "the last administrator", "First give another caller the right `access`, and an access token that doesn't end.";
    /// Another change of the members is under way; there is one change at a time.
    ChangeInProgress = "change_in_progress", 409, "a change is in progress", "Wait until `GET /cluster` shows that the change is done, then ask again.";
    /// The change would leave the cluster without a quorum, or close to it.
    UnsafeChange = "unsafe_change", 409, "the change is unsafe", "First bring back the members that are down, or add others. Use `force` only for a member that can't come back.";
    /// This node belongs to a cluster already.
    AlreadyFormed = "already_formed", 409, "the node has a cluster", "Nothing, if it is the cluster that you mean; otherwise start a node with an empty data directory.";
    /// The node and its data belong to another cluster. With the reason `wrong_cell`, another cell owns the resource; with `cross_cell`, the
    /// resources are in several cells.
    OtherCluster = "other_cluster", 409, "the node is of another cluster", "For a resource, ask the cell that owns it. For a node, check the address; to move it to this cluster, start it with an empty data directory and --wait-for-cluster.";
    /// The node can't take that role yet: it hasn't caught up, or isn't healthy. With the reason `moving`, the resource moves
    /// to another cell.
    NotReady = "not_ready", 409, "the node isn't ready", "Wait until `GET /cluster` shows it healthy and caught up, or the move has ended, then ask again.";
    /// The cluster doesn't take this call: a priority cluster has its members from its settings;
    /// or, with `retryAfterMs`, not every node knows the call yet. Nothing was proposed.
    NotEnabled = "not_enabled", 409, "not enabled", "Change the setting `peers` instead; or finish the upgrade of all nodes first.";
    /// A node doesn't know the feature level that is in force, or that is asked for.
    VersionTooOld = "version_too_old", 409, "a node's version is too old", "Upgrade the node that `detail` names, then ask again.";
    /// No member has that id.
    UnknownNode = "unknown_node", 409, "no such member", "Read the members' ids from `GET /cluster`.";
    /// Events after that revision are no longer kept; `oldest` is the oldest revision to watch from.
    Compacted = "compacted", 410, "events are no longer kept", "Read the locks with `GET /locks`, then watch from that answer's `revision`.";
    /// The call names another cluster, or a revision that this cluster hasn't reached. A new cluster was probably
    /// formed at the same address. The header `Kunci-Cluster` has this cluster's id, and `revision` its newest
    /// revision.
    OtherHistory = "other_history", 410, "another history", "Forget the tokens, revisions and leases of the other cluster, and read the locks with `GET /locks`.";
    /// The body or a list in it is too large, such as the rules of a role.
    TooLarge = "too_large", 413, "request too large", "Send less, or in several requests.";
    /// The body isn't declared as JSON. A web page of another site can't declare that without the node's
    /// permission, so it can't touch the locks of the person who opens it.
    UnsupportedMediaType = "unsupported_media_type", 415, "not JSON", "Send `Content-Type: application/json`.";
    /// A value breaks the policy: `field`, `minMs` and `maxMs` (or `min` and `max`) say which and what is allowed.
    OutOfPolicy = "out_of_policy", 422, "out of policy", "Use a value that `GET /policy` allows, or have the policy changed.";
    /// A limit of the policy is reached: `limit` and `max` say which.
    OverLimit = "over_limit", 429, "a limit is reached", "Wait for `Retry-After`, then try again with the same request id.";
    /// The caller sends more requests a second than it may; `limit` and `max` say which limit that is. Renewals,
    /// releases and cancels never count.
    RateLimited = "rate_limited", 429, "too many requests", "Try again after `Retry-After`, with the same request id.";
    /// A quorum can't be reached. Nothing was proposed.
    NoQuorum = "no_quorum", 503, "no quorum", "Try again with the same request id after `Retry-After`, also at another node.";
    /// No node leads right now, or this one doesn't serve yet. Nothing was proposed.
    NoLeader = "no_leader", 503, "no leader", "Try again with the same request id after `Retry-After`, also at another node.";
    /// Too many requests wait, or too many connections are open. With the reason `late`, a write without a request id was held up for too long. Nothing was proposed.
    Overloaded = "overloaded", 503, "overloaded", "Try again with the same request id after `Retry-After`, and less often.";
    /// The disk of the data directory is nearly full. Nothing was proposed; renewals, releases and reads go on.
    StorageLow = "storage_low", 503, "storage is low", "Free disk space on the nodes; then try again with the same request id.";
    /// The node that the change is about doesn't answer at its peer address. Nothing was proposed.
    PeerUnreachable = "peer_unreachable", 503, "the peer can't be reached", "Check that the node runs and that its peer address is right and open to the members.";
    /// The request was proposed, but the node doesn't know whether it took effect.
    OutcomeUnknown = "outcome_unknown", 503, "the outcome is unknown", "Repeat it with the same request id: the answer then says what became of it.";
}

/// Lists the codes as they are sent, such as `not_found`; a derived schema wouldn't see those texts.
impl PartialSchema for Code {
    fn schema() -> RefOr<Schema> {
        let words = Self::ALL.iter().map(|code| code.as_str());
        let text = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(words));
        text.description(Some("What went wrong: docs/errors.md")).into()
    }
}

impl ToSchema for Code {}

impl Code {
    /// The code with this text; none when this release doesn't know it.
    pub fn read(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.as_str() == text)
    }

    /// Whether the request took effect.
    ///
    /// For a superseded call it is unknown too: a newer call with the same request id has taken the request over.
    pub const fn applied(self) -> Applied {
        match self {
            Self::OutcomeUnknown | Self::Superseded => Applied::Unknown,
            _ => Applied::No,
        }
    }

    /// When to ask again, in ms, for transient errors. `Retry-After` is this, rounded up to whole seconds.
    pub const fn retry_after_ms(self) -> Option<u64> {
        match self {
            // About the time that an election takes.
            Self::NoQuorum | Self::NoLeader => Some(500),
            Self::Overloaded | Self::PeerUnreachable => Some(1_000),
            // Long, because an operator has to free disk space first.
            Self::StorageLow => Some(5_000),
            Self::OutcomeUnknown => Some(200),
            Self::OverLimit => Some(2_000),
            Self::RateLimited => Some(1_000),
            _ => None,
        }
    }
}
