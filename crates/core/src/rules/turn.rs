//! The rule that decides, for every grant, whose turn it is.
//!
//! A request is granted when each of its resources is open, has room for its mode, and has no attached waiter before it.
//! All queues have their waiters in one order, that of their places. So the earliest attached waiter is first in all its
//! queues, and requests for several resources neither deadlock nor starve.
//!
//! A request for any few of a pool is in the queue of each member, and is granted as soon as that holds for so many members.

use crate::broken::broken;
use crate::records::holding::{Holding, Holdings};
use crate::records::occupants::Occupants;
use crate::records::reply::{HeldBy, Obstacle};
use crate::records::request::{LeaseTerms, Waiter};
use crate::records::request_key::RequestKey;
use crate::records::znode::Znode;
use crate::rules::status::HeldView;
use crate::state::store::Queue;
use crate::state::table::LockTable;
use crate::state::view::View;
use kunci_types::{LockMode, LockSet, Pool, ResourceName, Revision};
use triomphe::Arc;

/// 2^64 divided by the golden ratio. The multiples of evenly spaced numbers are spread evenly.
const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;

impl LockTable {
    /// A resource that keeps `request` from having `locks` now. The request may wait already, or be new.
    pub(crate) fn first_blocked<'a>(
        &self,
        request: &RequestKey,
        locks: &'a LockSet,
    ) -> Option<&'a ResourceName> {
        let mut blocked =
            locks.resources().iter().filter(|resource| !self.is_turn_of(request, locks.mode(), resource));
        let Some(pool) = locks.pool() else { return blocked.next() };
        if self.members_in_turn(request, pool).nth(locks.count() - 1).is_some() {
            return None;
        }
        // A pool with one closed member is busy, and not closed.
        blocked.clone().find(|member| self.head.closures.over(member).is_none()).or_else(|| blocked.next())
    }

    /// The terms of the lease of a request that isn't blocked. Those of a pool have only the members that it gets.
    pub(crate) fn terms_in_turn(&self, terms: Arc<LeaseTerms>) -> Arc<LeaseTerms> {
        let Some(pool) = terms.locks.pool() else { return terms };
        let chosen = self.members_in_turn(&terms.request, pool).take(terms.locks.count()).cloned().collect();
        let locks = LockSet::chosen(chosen).ok().filter(|chosen| terms.locks.allows(chosen));
        let locks = locks.unwrap_or_else(|| broken("I3: a request is granted too few of its pool"));
        Arc::new(LeaseTerms { locks, ..(*terms).clone() })
    }

    /// The members of a pool that a request can have now. Where they begin depends on the revision, which spreads the work.
    pub(crate) fn members_in_turn<'a>(
        &'a self,
        request: &'a RequestKey,
        pool: &'a Pool,
    ) -> impl Iterator<Item = &'a ResourceName> {
        let fraction = self.head.revision.get().wrapping_mul(GOLDEN_RATIO) >> 32;
        let start = ((fraction * pool.members().len() as u64) >> 32) as usize;
        let unleased = self.store.index().queues.unleased(pool, start);
        unleased.filter(|member| {
            #[cfg(kunci_inject)]
            if self.overlooks_holder(request, member) {
                return true;
            }
            self.is_turn_of(request, LockMode::Exclusive, member)
        })
    }

    /// Whether a resource is open, has room for the mode, and has no attached waiter before the request.
    fn is_turn_of(&self, request: &RequestKey, mode: LockMode, resource: &ResourceName) -> bool {
        let holders_max = self.head.policy.holders_per_resource_max;
        let fits = || {
            self.store.shown_occupants(resource).is_none_or(|occupants| {
                occupants.holdings().is_some_and(|holdings| holdings.fits(mode, holders_max))
            }) && self.etcd_holder(resource).is_none()
        };
        let arrived_before = |other| self.store.waiter(request).is_some_and(|waiter| waiter.place < other);
        let is_first = || {
            self.store.queue(resource).and_then(Queue::head).is_none_or(|(_, head)| head.request == *request)
                && self.first_gated(resource).is_none_or(|(created, _)| arrived_before(*created))
        };
        let is_open = || self.head.closures.over(resource).is_none();
        #[cfg(kunci_inject)]
        let (is_first, is_open) =
            (|| is_first() || crate::injected::barges(mode), || is_open() || self.ignores_closures(request));
        fits() && is_first() && is_open()
    }

    /// The first attached waiter of a resource, if it can have that resource now, and all others that it needs.
    pub(crate) fn next_in_turn(&self, resource: &ResourceName) -> Option<&Waiter> {
        let (_, terms) = self.store.queue(resource)?.head()?;
        let (request, locks) = (&terms.request, &terms.locks);
        let is_free = match locks.pool() {
            None => self.first_blocked(request, locks).is_none(),
            #[cfg(kunci_inject)]
            Some(_) if crate::injected::passes_over_pool(resource, locks) => false,
            Some(pool) => {
                self.is_turn_of(request, locks.mode(), resource)
                    && (locks.count() == 1
                        || self.members_in_turn(request, pool).nth(locks.count() - 1).is_some())
            }
        };
        self.store.waiter(request).filter(|_| is_free && !self.head.is_frozen(locks.first()))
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
            let waiter = self.store.queue(name).and_then(Queue::head).map(|(place, _)| place);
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
        let in_force = held.or_else(|| self.store.queue(locks.first())?.joint_mode());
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
        if let Some(held_by) = self.holder_of(occupants, queue_length) {
            return Obstacle::Held(held_by);
        }
        let delays = occupants.holdings();
        let remaining_ms = delays.map_or(0, |delays| self.delay_ms(delays));
        if delays.is_some_and(|delays| delays.oldest().is_pause()) {
            return Obstacle::Pause { remaining_ms };
        }
        Obstacle::LockDelay {
            remaining_ms,
            is_released: delays.is_some_and(|all| all.iter().all(Holding::is_released)),
        }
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
