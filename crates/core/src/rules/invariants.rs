//! Checks the table's invariants, I1 to I11; each is stated where it is checked. After every command they are checked for the
//! resources that it touched, and the whole table is checked on demand. I4, I6, I7 and I8 hold by the construction of the store,
//! and are checked all the same.
//!
//! Outside input is validated before it gets here. So a broken invariant is a bug, and the replica stops.
//!
//! The ids in parentheses are the guarantees that an invariant supports (`docs/guarantees.md`): S1 one holder, S2 tokens grow, S5
//! a request takes effect once, S6 waiters are served in order, S7 a lease lasts its full time, S9 a fence rejects older tokens,
//! and L1 a dead holder's resource is freed in time.

use crate::records::holding::{Holding, Holdings};
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::occupants::Occupants;
use crate::records::request::RequestRecord;
use crate::records::znode::{Znode, ZnodeClaim, parent_of};
use crate::state::store::Queue;
use crate::state::table::LockTable;
use core::ops::Bound;
use kunci_types::ResourceName;

impl LockTable {
    /// Checks everything, derived state included; O(n log n), for tests and restores.
    ///
    /// # Panics
    /// When an invariant is broken.
    pub fn check(&self) {
        self.check_resources();
        // I8: the indexes equal those that a restore would derive.
        assert!(self.store.is_consistent(), "I8: the index differs from what the state derives");
        assert!(
            self.access == self.access.derived_again(),
            "I8: what is known of callers differs from what their records derive"
        );
    }

    /// Checks every holding and every queue.
    pub(crate) fn check_resources(&self) {
        #[cfg(kunci_inject)]
        if crate::injected::is_unseen() {
            return;
        }
        for (resource, holdings) in self.store.records().leased() {
            let epoch = holdings.fence_epoch();
            for holding in holdings.iter() {
                self.check_holding(resource, holdings, holding);
                // I9 (S9): leases that hold a resource at the same time have the same fence epoch.
                assert!(
                    holding.lease().is_none_or(|lease| Some(lease.fence_epoch) == epoch),
                    "I9: {resource} has two fence epochs"
                );
            }
            let counted = (
                holdings.iter().filter_map(Holding::lease).count() as u64,
                holdings.iter().map(Holding::permit_count).sum(),
            );
            assert!(
                (holdings.lease_count(), holdings.permits_used()) == counted,
                "I8: {resource} miscounts its holders"
            );
        }
        self.store.records().all_keys().for_each(|key| self.check_key(key));
        self.store.records().znodes.written().for_each(|znode| self.check_znode(znode));
        for name in self.store.index().tree.gated.keys() {
            let is_served = self.gated_in_turn(name).is_none() || self.head.pending_hand_off.is_some();
            assert!(is_served, "I3: {name} is free for a contender that still waits");
        }
        for (resource, queue) in self.store.index().queues.iter_from(Bound::Unbounded) {
            self.check_queue(resource, queue);
        }
    }

    /// Checks a resource that has just changed: its oldest and newest holding, and the head of its queue. O(log n),
    /// however many hold or wait.
    pub(crate) fn check_resource(&self, resource: &ResourceName) {
        #[cfg(kunci_inject)]
        if crate::injected::is_unseen() {
            return;
        }
        match self.store.occupants(resource) {
            Some(Occupants::Leases(holdings)) => {
                self.check_holding(resource, holdings, holdings.oldest());
                if let Some(newest) = holdings.newest_other() {
                    self.check_holding(resource, holdings, newest);
                }
            }
            Some(Occupants::Key(key)) => self.check_key(key),
            None => {}
        }
        if let Some(queue) = self.store.queue(resource) {
            self.check_queue(resource, queue);
        }
    }

    fn check_holding(&self, resource: &ResourceName, holdings: &Holdings, holding: &Holding) {
        let (Holding { terms, token, .. }, mode) = (holding, holding.terms.locks.mode());
        // I1 (S1): an exclusive holding is alone, the others are compatible with each other, and no more permits are used than
        // exist.
        assert!(
            holdings.newest_other().is_none() || mode.goes_with(holdings.mode()),
            "I1: {resource} is held {mode} beside others"
        );
        assert!(
            mode.permits().is_none_or(|permits| holdings.permits_used() <= permits.total()),
            "I1: {resource} has given out too many permits"
        );
        // I2 (S2): no token is newer than the revision.
        assert!(token.revision() <= self.head.revision, "I2: {resource} has token {token} of the future");
        self.check_deadline(holding);
        // I5 (S1, S5): a holding is the same on all its resources, and the request of a lease knows that it is granted.
        // Each resource is compared with the next one, so that the checks of all take linear time.
        if let names @ [_, _, ..] = terms.locks.resources() {
            let other = &names[names.partition_point(|name| name <= resource) % names.len()];
            assert!(
                self.store.holding(other, *token) == Some(holding),
                "I5: {resource} is held without {other}"
            );
        }
        let Some(lease) = holding.lease() else { return };
        let is_granted = matches!(self.store.request(&terms.request), Some(RequestRecord::Granted { token: known, .. }) if known == token);
        assert!(is_granted, "I5: the request that holds {resource} doesn't know it");
        // I10 (L1): the session of a lease is there.
        assert!(
            holding.session().is_none_or(|id| self.native_session(id).is_some()),
            "I10: {resource} has outlived its session"
        );
        // I9 (S9): a fence epoch is the lease's own token, or that of an earlier lease that it joined.
        let has_joined = lease.fence_epoch < *token && !mode.is_exclusive();
        assert!(lease.fence_epoch == *token || has_joined, "I9: {resource} has a wrong fence epoch");
    }

    fn check_key(&self, key: &KeyRecord) {
        let (KeyRecord { name, token, changed, .. }, index) = (key, self.store.index());
        // I2 (S2): a key was created before it was changed, and neither revision is in the future.
        let is_in_order = token.revision() <= *changed && *changed <= self.head.revision;
        assert!(is_in_order, "I2: the key {name} has token {token} and was changed at {changed}");
        if key.is_znode() {
            // I11 (S2): the key of a znode has its session, and its `czxid` as the token.
            let znode = self.store.records().znodes.get(name.as_str());
            let stat = znode.map(|znode| (znode.stat.session, znode.stat.created));
            assert!(
                stat == Some((key.session(), token.revision())),
                "I11: the key {name} differs from its znode"
            );
            // I1 (S1): no other protocol holds the names that it holds.
            for held in
                znode.into_iter().filter(|znode| znode.claim != ZnodeClaim::Gated).flat_map(Znode::held_names)
            {
                let is_alone = self
                    .store
                    .occupants(&held)
                    .is_none_or(|other| other.key().is_some_and(|key| key.is_znode()));
                assert!(is_alone, "I1: {held} is held beside the znode {name}");
            }
        }
        match key.end {
            // I4 (S7, L1): the index knows when a key ends.
            KeyEnd::Time(countdown) => {
                assert!(
                    index.deadlines.contains((countdown.until, *token), name),
                    "I4: {name} never expires"
                );
            }
            // I10 (L1): the session of a key is there, and knows the key.
            KeyEnd::Session(id) => {
                let is_known = index.keys.of_session.get(&id).is_some_and(|names| names.contains(name));
                assert!(is_known && self.store.session(id).is_some(), "I10: {name} has outlived its session");
            }
            KeyEnd::Never => {}
        }
    }

    /// I11: a znode has a parent that isn't ephemeral, counts its children, and has a key if it is ephemeral.
    fn check_znode(&self, Znode { name, stat, .. }: &Znode) {
        let znodes = &self.store.records().znodes;
        let parent = znodes.get(parent_of(name.as_str()));
        assert!(
            parent.is_some_and(|parent| parent.stat.session.is_none()),
            "I11: the znode {name} has no parent"
        );
        assert!(
            znodes.children(name.as_str()).count() == stat.child_count as usize,
            "I11: {name} miscounts its children"
        );
        let has_key = self.store.key(name).is_some_and(|key| key.is_znode());
        assert!(has_key == stat.session.is_some(), "I11: the znode {name} differs from its key");
    }

    /// I4 (S7, L1): the index knows when a holding ends.
    pub(crate) fn check_deadline(&self, holding: &Holding) {
        let name = holding.terms.locks.first();
        let is_known = self.store.index().deadlines.contains((holding.until, holding.token), name);
        assert!(is_known, "I4: {name} never expires");
    }

    fn check_queue(&self, resource: &ResourceName, queue: Queue<'_>) {
        let (first, head) = (queue.first(), queue.head());
        // I7: no empty queue is kept.
        assert!(first.is_some(), "I7: {resource} keeps an empty queue");
        for (place, terms) in head.into_iter().chain(first) {
            // I10 (L1): the session of a waiter hasn't ended.
            assert!(
                terms.session.is_none_or(|id| self.is_session_open(id)),
                "I10: a request of an ended session waits for {resource}"
            );
            // I6 (S6): a queued request waits, at this place.
            let waits = self.store.waiter(&terms.request).is_some_and(|waiter| waiter.place == *place);
            assert!(waits, "I6: revision {place} is queued for {resource} and doesn't wait");
        }
        // I3 (S6, L1): no waiter that could be granted still waits, unless serving the queues is left to the next entries.
        let is_served = self.next_in_turn(resource).is_none() || self.head.pending_hand_off.is_some();
        assert!(is_served, "I3: {resource} is free for a waiter that still waits");
    }
}
