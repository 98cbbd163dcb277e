//! The table as it is seen at one instant, and its settings and counts.

use crate::records::access::AccessState;
use crate::records::feature_level::FeatureLevel;
use crate::records::request_key::RequestKey;
use crate::state::store::usage::UsageOf;
use crate::state::table::LockTable;
use core::ops::Deref;
use kunci_types::{ClusterPolicy, ClusterTime, ModeName, Revision};

/// A read-only view of the state after the last applied entry, at that entry's time or a later one. It has the reads whose
/// answers depend on the time.
#[derive(Clone, Copy)]
pub struct View<'a> {
    table: &'a LockTable,
    now: ClusterTime,
}

impl Deref for View<'_> {
    type Target = LockTable;

    fn deref(&self) -> &LockTable {
        self.table
    }
}

impl<'a> View<'a> {
    /// The table, for as long as it is borrowed.
    pub(crate) fn table(&self) -> &'a LockTable {
        self.table
    }

    /// The cluster time of this view.
    pub fn now(&self) -> ClusterTime {
        self.now
    }
}

impl LockTable {
    /// The locks at the time of the last applied entry.
    pub fn view(&self) -> View<'_> {
        self.seen_at(self.now())
    }

    /// A view of the locks at `now`, assuming that no other entry is applied before then.
    pub fn seen_at(&self, now: ClusterTime) -> View<'_> {
        View { table: self, now: now.max(self.now()) }
    }

    /// Whether a request is remembered: it waits, was granted, or ended within the retry window.
    pub fn remembers(&self, request: &RequestKey) -> bool {
        self.store.request(request).is_some() || self.store.outcome(request).is_some()
    }

    /// The access rules.
    pub fn access(&self) -> &AccessState {
        &self.access
    }

    /// The level that decides which commands may be proposed.
    pub fn feature_level(&self) -> FeatureLevel {
        self.head.feature_level
    }

    /// The limits in force.
    pub fn policy(&self) -> &ClusterPolicy {
        &self.head.policy
    }

    /// The policy's limit on keys without an end. [`ClusterPolicy::keys_without_end`] lifts it.
    pub fn keys_without_end_max(&self) -> u64 {
        self.head.policy.keys_without_end_max.unwrap_or(0)
    }

    /// How many keys have no end.
    pub fn keys_without_end(&self) -> u64 {
        self.store.index().usage.keys_without_end
    }

    /// The revision at which the limits in force were set; 0 for the defaults.
    pub fn policy_revision(&self) -> Revision {
        self.head.policy_revision
    }

    /// How many ownership and queue events there have been.
    pub fn revision(&self) -> Revision {
        self.head.revision
    }

    /// How many leases are current. A lease on several resources counts once for each.
    pub fn held_count(&self) -> u64 {
        self.store.index().usage.held.iter().sum()
    }

    /// How many of them have this mode.
    pub fn held_count_of(&self, mode: ModeName) -> u64 {
        self.store.index().usage.held[mode as usize]
    }

    /// How many keys there are.
    pub fn key_count(&self) -> u64 {
        self.store.index().usage.keys
    }

    /// How many sessions there are, of all protocols.
    pub fn session_count(&self) -> u64 {
        self.store.index().usage.sessions.total
    }

    /// How many requests wait. A request for several resources counts once for each that it needs.
    pub fn waiter_count(&self) -> u64 {
        self.store.index().usage.waiters.total
    }

    /// How many resources are waited for.
    pub fn contended_count(&self) -> u64 {
        self.store.index().queues.count() as u64
    }

    /// How many requests are remembered, ended or not.
    pub fn request_count(&self) -> u64 {
        let records = self.store.records();
        (records.requests.len() + records.outcomes.len()) as u64
    }

    /// How much of the policy's `state_bytes_max` is in use.
    pub fn state_bytes(&self) -> u64 {
        self.state_bytes_of(UsageOf::All)
    }

    pub(crate) fn state_bytes_of(&self, whose: UsageOf) -> u64 {
        self.store.index().usage.state_bytes(whose, self.head.feature_level)
    }
}
