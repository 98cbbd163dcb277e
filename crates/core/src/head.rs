//! The state other than holdings, requests and access rules: single values, and work that spans several entries.

use crate::closure::ClosureMap;
use kunci_types::{ClusterTime, FencingToken, Policy, ResourceName, Revision};

#[derive(Clone, Debug)]
pub(crate) struct Head {
    pub(crate) feature_level: u32,
    pub(crate) now: ClusterTime,
    pub(crate) revision: Revision,
    /// How many takeovers there have been.
    pub(crate) term: u64,
    /// When the last one was.
    pub(crate) taken_over_at: ClusterTime,
    /// Set from a takeover until all waiters of earlier terms came back or were detached.
    pub(crate) return_period: Option<ReturnPeriod>,
    /// Set from a takeover until all leases have their grace.
    pub(crate) pending_grace: Option<PendingGrace>,
    /// The queues from this name on still need a hand-off: a closure has ended, or more holders are allowed.
    pub(crate) pending_hand_off: Option<ResourceName>,
    pub(crate) closures: ClosureMap,
    pub(crate) policy: Policy,
    pub(crate) policy_revision: Revision,
}

/// The time in which waiters of earlier terms can reconnect; until its end they count as attached.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReturnPeriod {
    pub(crate) until: ClusterTime,
    /// The last waiter that was checked since then, by its place in the index of waits.
    pub(crate) seen: (ClusterTime, Revision),
}

/// A takeover after which some leases haven't got their grace yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingGrace {
    /// When the leader took over.
    pub(crate) since: ClusterTime,
    /// The last lease that was checked, by its place in the index of deadlines.
    pub(crate) seen: Option<(ClusterTime, FencingToken)>,
}
