//! The rule that decides, for every grant, whose turn it is.
//!
//! A request is granted when each of its resources is open, has room for its mode, and has no attached waiter before it.
//! All queues have their waiters in one order, that of their places. So the earliest attached waiter is first in all its
//! queues, and requests for several resources neither deadlock nor starve.

use crate::records::holding::{Holding, Holdings};
use crate::records::occupants::Occupants;
use crate::records::reply::{HeldBy, Obstacle};
use crate::records::request::Waiter;
use crate::records::request_key::RequestKey;
use crate::records::znode::Znode;
use crate::rules::status::HeldView;
use crate::state::store::Queue;
use crate::state::table::LockTable;
use crate::state::view::View;
use kunci_types::{LockMode, LockSet, ResourceName, Revision};

impl LockTable {
    /// The first of `locks` that `request` can't have now. The request may wait already, or be new.
    pub(crate) fn first_blocked<'a>(
        &self,
        request: &RequestKey,
        locks: &'a LockSet,
    ) -> Option<&'a ResourceName> {
        let holders_max = self.head.policy.holders_per_resource_max;
        let fits = |resource| {
            self.store.shown_occupants(resource).is_none_or(|occupants| {
                occupants.holdings().is_some_and(|holdings| holdings.fits(locks.mode(), holders_max))
            }) && self.etcd_holder(resource).is_none()
        };
        let arrived_before = |other| self.store.waiter(request).is_some_and(|waiter| waiter.place < other);
        let is_first = |resource| {
            self.store.queue(resource).and_then(Queue::head).is_none_or(|head| head == request)
                && self.first_gated(resource).is_none_or(|(created, _)| arrived_before(*created))
        };
        let is_open = |resource| self.head.closures.over(resource).is_none();
        #[cfg(kunci_inject)]
        let (is_first, is_open) = (
            |resource| is_first(resource) || crate::injected::barges(locks.mode()),
            |resource| is_open(resource) || self.ignores_closures(request),
        );
        locks.resources().iter().find(|resource| !(fits(resource) && is_first(resource) && is_open(resource)))
    }

    /// The first attached waiter of a queue, if it can have all its resources now.
    pub(crate) fn next_in_turn(&self, queue: &Queue) -> Option<&Waiter> {
        let waiter = self.store.waiter(queue.head()?)?;
        let is_free = self.first_blocked(&waiter.terms.request, &waiter.terms.locks).is_none();
        (is_free && !self.head.is_frozen(waiter.terms.locks.first())).then_some(waiter)
    }

    /// Whether a key may be created. A key that replaces another key goes ahead of any waiters, as a transfer does.
    pub(crate) fn has_room_for_key(&self, name: &ResourceName) -> bool {
        self.is_free_for_key(name) && self.head.closures.over(name).is_none()
    }

    /// As [`Self::has_room_for_key`], whatever is closed.
    pub(crate) fn is_free_for_key(&self, name: &ResourceName) -> bool {
        match self.store.occupants(name) {
            None => {
                self.store.queue(name).and_then(Queue::head).is_none()
                    && self.store.oldest_ephemeral_child(name).is_none()
            }
            Some(Occupants::Key(_)) => true,
            Some(Occupants::Leases(_)) => false,
        }
    }

    /// The first name that a new or gated ephemeral znode can't have now. An earlier waiter stops it, and so gets its turn.
    pub(crate) fn first_blocked_for_znode(&self, znode: &Znode) -> Option<ResourceName> {
        znode.needed_names().find(|name| {
            let waiter = self.store.queue(name).and_then(|queue| queue.attached.keys().next());
            let mut places = waiter.into_iter().chain(self.first_gated(name).map(|(created, _)| created));
            self.store
                .occupants(name)
                .is_some_and(|occupants| occupants.key().is_none_or(|key| !key.is_znode()))
                || self.etcd_holder(name).is_some()
                || places.any(|place| *place < znode.stat.created)
                || self.head.closures.over(name).is_some()
        })
    }

    /// The first gated contender that needs a name, if it can have all its names now.
    pub(crate) fn gated_in_turn(&self, name: &ResourceName) -> Option<&Znode> {
        let (_, first) = self.first_gated(name)?;
        self.store
            .records()
            .znodes
            .get(first.as_str())
            .filter(|znode| self.first_blocked_for_znode(znode).is_none())
    }

    fn first_gated(&self, name: &ResourceName) -> Option<(&Revision, &ResourceName)> {
        self.store.index().tree.gated.get(name)?.first_key_value()
    }

    /// The mode that others use for the resource, if the mode of `locks` conflicts with it. An exclusive request never gets
    /// this error: it waits.
    pub(crate) fn other_mode(&self, locks: &LockSet) -> Option<LockMode> {
        if locks.mode().is_exclusive() {
            return None;
        }
        let held = self.store.holdings(locks.first()).map(Holdings::mode).filter(|mode| !mode.is_exclusive());
        let in_force = held.or_else(|| self.store.queue(locks.first())?.joint_modes.values().next().copied());
        in_force.filter(|in_force| !in_force.goes_with(locks.mode()))
    }
}

impl View<'_> {
    /// The reason that is reported when an acquire that doesn't wait finds its resource blocked.
    pub(crate) fn obstacle(&self, resource: &ResourceName) -> Obstacle {
        let (now, queue_length) = (self.now(), self.store.queue_length(resource));
        if let Some(closure) = self.head.closures.over(resource) {
            return Obstacle::Closed(closure.seen_at(now));
        }
        let Some(occupants) = self.store.shown_occupants(resource).or_else(|| self.etcd_holder(resource))
        else {
            return Obstacle::WaitersAhead { queue_length };
        };
        self.holder_of(occupants, queue_length).map_or_else(
            || Obstacle::LockDelay {
                remaining_ms: occupants.holdings().map_or(now, Holdings::last_end).ms_since(now),
                is_released: occupants.holdings().is_some_and(|all| all.iter().all(Holding::is_released)),
            },
            Obstacle::Held,
        )
    }

    /// The key or the oldest lease, as reported to refused clients.
    pub(crate) fn holder_of(&self, occupants: &Occupants, queue_length: u64) -> Option<HeldBy> {
        match occupants {
            Occupants::Leases(holdings) => {
                let mut held_by = holdings.held_by(self.now(), queue_length)?;
                // Only a lease in a session needs its terms, which are rarely in the CPU cache.
                if self.session_lease_count() > 0 {
                    held_by.remaining_ms = self.end_of_holding(holdings.oldest_lease()?).ms_since(self.now());
                }
                Some(held_by)
            }
            Occupants::Key(key) => {
                let HeldView { owner: holder, token, mode, remaining_ms, .. } = self.held_key(key);
                Some(HeldBy { holder, token, mode, remaining_ms, holder_count: 1, queue_length })
            }
        }
    }
}
