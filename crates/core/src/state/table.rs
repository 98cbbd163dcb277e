//! The lock table: all state. `apply` changes it, and `view` reads it.

use crate::records::access::AccessState;
use crate::records::closure_map::ClosureMap;
use crate::records::feature_level::FeatureLevel;
use crate::records::federation::Federation;
use crate::records::head::Head;
use crate::state::budget::DUE_PER_ENTRY_MAX;
use crate::state::store::RecordStore;
use alloc::sync::Arc;
use kunci_types::{ClusterPolicy, ClusterTime, FencingToken, LeaseEnd, Revision};

/// All locks, queues and remembered requests of a cluster.
///
/// # Guarantee
/// Equal entries applied in equal order to equal tables give equal tables, answers and snapshot bytes, on
/// every machine. Invariants are checked after every command on what it touched; a broken one panics, since
/// a replica whose state can't be trusted must stop.
#[derive(Clone, Debug)]
pub struct LockTable {
    pub(crate) head: Head,
    pub(crate) access: AccessState,
    pub(crate) store: RecordStore,
    /// [`DUE_PER_ENTRY_MAX`], except in tests.
    pub(crate) due_max: usize,
    /// `None`, except in tests: see [`LockTable::set_forced_end`].
    pub(crate) forced_end: Option<(FencingToken, LeaseEnd)>,
}

impl Default for LockTable {
    fn default() -> Self {
        Self::new()
    }
}

impl LockTable {
    /// The table of a new cluster: no lock, revision 0, the default policy, the first feature level.
    ///
    /// A replica without a snapshot applies the log to this table, so it must be the same in every release. A release that wants
    /// another initial state must set it with the first log entry.
    pub fn new() -> Self {
        let head = Head {
            feature_level: FeatureLevel::FIRST,
            now: ClusterTime::START,
            revision: Revision::ZERO,
            term: 0,
            taken_over_at: ClusterTime::START,
            return_period: None,
            pending_grace: None,
            pending_hand_off: None,
            closures: ClosureMap::default(),
            policy: ClusterPolicy { keys_without_end_max: Some(0), ..ClusterPolicy::default() },
            policy_revision: Revision::ZERO,
            has_had_sessions: false,
            clock: None,
            time_of_day: None,
            imports: Arc::default(),
            migrations: Arc::default(),
            last_backup: None,
            federation: None,
        };
        Self::of(head, AccessState::default(), RecordStore::default())
    }

    pub(crate) fn of(head: Head, access: AccessState, store: RecordStore) -> Self {
        Self { head, access, store, due_max: DUE_PER_ENTRY_MAX, forced_end: None }
    }

    /// A table with the same settings and access rules, no records and revision 0. It stands in for this one while a node reads a
    /// snapshot, so that the node never needs the memory of both.
    #[must_use]
    pub fn without_records(&self) -> Self {
        Self::of(
            Head { revision: Revision::ZERO, ..self.head.clone() },
            self.access.clone(),
            RecordStore::default(),
        )
    }

    /// The cluster time of the last applied entry.
    pub fn now(&self) -> ClusterTime {
        self.head.now
    }

    /// This cell's view of its federation, if it is in one.
    pub fn federation(&self) -> Option<&Arc<Federation>> {
        self.head.federation.as_ref()
    }

    /// Whether a leader has ever taken over.
    pub fn was_led(&self) -> bool {
        self.head.term > 0
    }

    /// Limits the changes that time makes in one entry to `due_max` instead of [`DUE_PER_ENTRY_MAX`], so that a test
    /// reaches the limit with a few locks. The limit isn't in snapshots.
    pub fn set_due_max(&mut self, due_max: usize) {
        self.due_max = due_max;
    }

    /// Makes a forced release of the lease with this token end it as `how`, so that a test can have one lease expire
    /// while the others go on. The last call counts. It isn't in snapshots, so it is only for a table without replicas.
    pub fn set_forced_end(&mut self, token: FencingToken, how: LeaseEnd) {
        self.forced_end = Some((token, how));
    }
}
