//! Replies about keys and sessions.

use crate::records::federation::Misplaced;
use crate::records::key::tree::TreeReply;
use crate::records::obstacle::{Obstacle, OverLimit};
use alloc::vec::Vec;
use kunci_types::{FencingToken, KeyValue, OutOfPolicy, ResourceName, Revision, SessionId, Ttl};

/// The answer to a [`KeyRequest`](super::KeyRequest) that wasn't refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyReply {
    /// To a transaction.
    Transacted(TransactionOutcome),
    /// To the beginning, a keep-alive or a read of a session.
    Session(SessionView),
    /// To the end of a session.
    SessionEnded,
    /// To a list of sessions, in order of id.
    Sessions(Vec<SessionId>),
    /// The session that the request or one of its puts names doesn't exist, or a keep-alive would make it last longer in total
    /// than the policy allows. Nothing was changed.
    UnknownSession,
    /// A session with this id has begun before. Nothing was changed.
    SessionExists,
    /// To a request of a ZooKeeper client.
    Tree(TreeReply),
    /// The cluster's time of day, in µs since 1970.
    TimeOfDay(u64),
}

/// What a transaction did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionOutcome {
    /// Whether every compare held.
    pub succeeded: bool,
    /// One for each operation of the branch that was taken.
    pub results: Vec<OperationResult>,
}

/// What one operation read, replaced or ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperationResult {
    /// The keys that a range read; or the keys as they were before a put or a delete.
    pub keys: Vec<KeyView>,
    /// How many of them there are without a range's limit.
    pub count: u64,
}

/// A key as shown to clients of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyView {
    pub name: ResourceName,
    pub value: KeyValue,
    /// The revision of its creation.
    pub token: FencingToken,
    /// The revision of its last put.
    pub changed: Revision,
    /// The number of its puts, from 1.
    pub version: u64,
    /// The session with which the key ends, if it has one.
    pub session: Option<SessionId>,
    /// How long it lasts, in ms; `None` without an end, and in events.
    pub remaining_ms: Option<u64>,
    /// Whether it is a key.
    pub of: ViewOf,
}

/// What a [`KeyView`] shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewOf {
    Key,
    /// The oldest lease or the ephemeral znode of the name, as a key that was put once and whose value is `kunci:<owner>`.
    Lease,
}

/// A session as shown to its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionView {
    /// How long it lasts after each keep-alive.
    pub ttl: Ttl,
    /// How long it lasts now, in ms.
    pub remaining_ms: u64,
    /// The names of its keys; only in the answer to a read.
    pub keys: Vec<ResourceName>,
}

/// A change of one key, for watches. At least one of its states is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyEvent {
    /// The revision of the change.
    pub revision: Revision,
    /// The key before it; `None` when it was created.
    pub before: Option<KeyView>,
    /// The key after it; `None` when it ended.
    pub after: Option<KeyView>,
}

/// Why a request about keys changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRefusal {
    /// A put or a delete names a lease, or a put would create a key where no lease could be granted.
    Blocked {
        resource: ResourceName,
        /// What blocks the request.
        by: Obstacle,
    },
    /// This cell doesn't serve the keys of this name's namespace.
    Misplaced(ResourceName, Misplaced),
    /// An unfinished import has one of its names, or may bring its session.
    Importing,
    /// The key is another caller's, and this one has no right to force it.
    OthersKey(ResourceName),
    /// An operator has forced the key, so it gets no later end.
    Forced(ResourceName),
    /// One branch puts this name, and then puts or deletes it again.
    WrittenTwice(ResourceName),
    /// The transaction [is too large](super::Transaction::is_too_large).
    TooLarge,
    /// Its ranges have more than [`RANGE_NAMES_MAX`](super::RANGE_NAMES_MAX) names.
    RangeTooLarge,
    /// The policy allows no key without end.
    Endless,
    /// There are as many keys without an end as the policy allows.
    TooManyEndless {
        /// The policy's limit.
        max: u64,
    },
    /// A key's lifetime violates the policy.
    OutOfPolicy(OutOfPolicy),
    /// A limit is reached.
    OverLimit(OverLimit),
}
