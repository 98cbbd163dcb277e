//! Remembers the members that have left an entry unanswered for too long.
//!
//! A member answers heartbeats without waiting for its disk, so heartbeats don't show that it can still store entries.

use crate::raft_types::LogId;
use kunci_types::NodeId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// For each member, the last entry for which the leader has waited in vain. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct OverdueEntries(Arc<Mutex<BTreeMap<NodeId, LogId>>>);

impl OverdueEntries {
    pub(super) fn note(&self, member: NodeId, entry: LogId) {
        self.entries().insert(member, entry);
    }

    /// Whether a member that has acknowledged the log up to `matched` still owes an overdue entry.
    pub(crate) fn is_owed_by(&self, member: NodeId, matched: Option<LogId>) -> bool {
        matched < self.entries().get(&member).copied()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<NodeId, LogId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
