//! The answers and errors that a replica returns.

use kunci_core::reply::Placed;
use kunci_types::{ClusterTime, LogIndex, Revision};
use std::fmt;

/// A position in the log. Checkers of recorded histories use it to put answers in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The index of the log entry.
    pub index: LogIndex,
    /// The index of the step in that entry; a read comes after all steps.
    pub place: u32,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index, self.place)
    }
}

/// An answer with its place in the log's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogAnswer<T> {
    pub value: T,
    /// The place at which it took effect.
    pub position: Position,
    /// The cluster's revision after it took effect.
    pub revision: Revision,
    /// The cluster time at which it took effect.
    pub cluster_time: ClusterTime,
}

impl<T> LogAnswer<T> {
    /// The answer that applying entry `index` gave at `now`.
    pub(crate) fn placed(index: LogIndex, now: ClusterTime, placed: Placed<T>) -> Self {
        let Placed { value, place, revision } = placed;
        Self { value, position: Position { index, place }, revision, cluster_time: now }
    }

    /// The same answer with another value.
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> LogAnswer<U> {
        let Self { value, position, revision, cluster_time } = self;
        LogAnswer { value: change(value), position, revision, cluster_time }
    }
}

/// Why a call got no answer from the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// This node doesn't lead. Nothing was proposed.
    #[error("this node isn't the leader, or doesn't serve yet; nothing was proposed")]
    NoLeader,
    /// The leader reaches no quorum. Nothing was proposed.
    #[error("the leader reaches no quorum; nothing was proposed")]
    NoQuorum,
    /// Too many commands are waiting to be proposed. Nothing was proposed.
    #[error("too many requests wait to be proposed; nothing was proposed")]
    Overloaded,
    /// The disk is nearly full, on this node or on so many voters that the others have no quorum. Nothing was proposed.
    #[error("the disk is nearly full: no new acquires until there is more room; nothing was proposed")]
    StorageLow,
    /// A member of the cluster doesn't know the command yet. Nothing was proposed.
    #[error("not every member knows this command yet: finish the upgrade first; nothing was proposed")]
    NotEnabled,
    /// The command was proposed, and it isn't known whether it takes effect.
    #[error("the outcome isn't known: ask again with the same request id")]
    OutcomeUnknown,
}
