//! Closures: maintenance blocks with which an operator stops new grants of some resources.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use kunci_types::{ClosureId, ClusterTime, Reason, ResourceName, ResourceScope};

/// The most closures in force at one time. Every grant looks at all of them.
pub const CLOSURES_MAX: usize = 64;
/// The id of the closure over all resources with which a restored cluster begins.
pub const RESTORE_CLOSURE: &str = "restored";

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

/// All closures. A clone shares them until one changes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClosureMap(Arc<BTreeMap<ClosureId, ClosureRecord>>);

impl ClosureMap {
    /// In order of id.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &ClosureRecord> {
        self.0.values()
    }

    pub(crate) fn get(&self, id: &ClosureId) -> Option<&ClosureRecord> {
        self.0.get(id)
    }

    /// The first closure that covers `resource`.
    pub(crate) fn over(&self, resource: &ResourceName) -> Option<&ClosureRecord> {
        if self.0.is_empty() {
            return None;
        }
        self.iter().find(|closure| closure.scope.contains(resource))
    }

    /// The closure that expires first.
    pub(crate) fn next_end(&self) -> Option<(ClusterTime, &ClosureId)> {
        self.iter().filter_map(|closure| Some((closure.until?, &closure.id))).min()
    }

    pub(crate) fn put(&mut self, closure: ClosureRecord) {
        Arc::make_mut(&mut self.0).insert(closure.id.clone(), closure);
    }

    pub(crate) fn remove(&mut self, id: &ClosureId) -> Option<ClosureRecord> {
        Arc::make_mut(&mut self.0).remove(id)
    }
}
