//! Closures: maintenance blocks with which an operator stops new grants of some resources.

use kunci_types::{ClosureId, ClusterTime, Reason, ResourceScope};

pub use kunci_types::RESTORE_CLOSURE;

/// The most closures in force at one time. Every grant looks at all of them.
pub const CLOSURES_MAX: usize = 64;
/// The reason of the [`RESTORE_CLOSURE`] in a cell that replaces one without a backup. It then has no end.
pub const WITHOUT_BACKUP: &str = "this cell replaces one that was lost without a backup";

/// A closure, as shown to readers and to refused clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClosureView {
    /// Its name.
    pub id: ClosureId,
    /// What is closed.
    pub scope: ResourceScope,
    /// Why.
    pub reason: Reason,
    /// How long it lasts, in ms; `None` when only an operator ends it.
    pub remaining_ms: Option<u64>,
}

/// A closure that is in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClosureRecord {
    pub(crate) id: ClosureId,
    pub(crate) scope: ResourceScope,
    pub(crate) reason: Reason,
    pub(crate) until: Option<ClusterTime>,
}

impl ClosureRecord {
    pub(crate) fn seen_at(&self, now: ClusterTime) -> ClosureView {
        let Self { id, scope, reason, until } = self.clone();
        ClosureView { id, scope, reason, remaining_ms: until.map(|until| until.ms_since(now)) }
    }
}
