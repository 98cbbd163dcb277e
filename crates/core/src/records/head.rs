//! The state other than holdings, requests and access rules: single values, and work that spans several entries.

use crate::records::clock::AgreedClock;
use crate::records::closure_map::ClosureMap;
use crate::records::feature_level::FeatureLevel;
use crate::records::federation::Federation;
use crate::records::import::Imports;
use crate::records::migration::Migrations;
use crate::records::recovery::SavedBackup;
use crate::records::time_of_day::TimeOfDay;
use alloc::sync::Arc;
use kunci_types::{ClusterPolicy, ClusterTime, FencingToken, ResourceName, Revision};

#[derive(Clone, Debug)]
pub(crate) struct Head {
    pub(crate) feature_level: FeatureLevel,
    pub(crate) now: ClusterTime,
    pub(crate) revision: Revision,
    /// How many times a new leader has taken over.
    pub(crate) term: u64,
    /// When the last leader took over.
    pub(crate) taken_over_at: ClusterTime,
    /// Set from a takeover until all waiters of earlier terms came back or were detached.
    pub(crate) return_period: Option<ReturnPeriod>,
    /// Set from a takeover until all leases have been extended by the failover grace.
    pub(crate) pending_grace: Option<PendingGrace>,
    /// The queues from this name on must still be served, because a closure has ended or the policy allows more holders.
    pub(crate) pending_hand_off: Option<ResourceName>,
    pub(crate) closures: ClosureMap,
    /// Its `keys_without_end_max` is never `None`.
    pub(crate) policy: ClusterPolicy,
    pub(crate) policy_revision: Revision,
    /// Whether there has been a native session. Snapshots before format 7 store it as their format.
    pub(crate) has_had_sessions: bool,
    /// Set from the first start of a job or closing time at feature level 10.
    pub(crate) clock: Option<AgreedClock>,
    /// The last time of day that a Redis client was given.
    pub(crate) time_of_day: Option<TimeOfDay>,
    pub(crate) imports: Arc<Imports>,
    pub(crate) migrations: Arc<Migrations>,
    /// Only a cell records it.
    pub(crate) last_backup: Option<SavedBackup>,
    /// Set if this cluster is a cell.
    pub(crate) federation: Option<Arc<Federation>>,
}

/// The time in which waiters of earlier terms can reconnect; until its end they count as attached.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReturnPeriod {
    pub(crate) until: ClusterTime,
    /// The index key of the last waiter that was checked after the period ended. The next entry continues from there.
    pub(crate) seen: (ClusterTime, Revision),
}

/// A takeover after which some leases haven't been extended by the failover grace yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingGrace {
    /// When the leader took over.
    pub(crate) since: ClusterTime,
    /// The index key of the last lease that was checked. The next entry continues from there.
    pub(crate) seen: Option<(ClusterTime, FencingToken)>,
}
