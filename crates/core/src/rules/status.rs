//! The status of resources and queues, as clients see it. It shows no lease id or request id.

use crate::records::closure::{ClosureView, RESTORE_CLOSURE};
use crate::records::holding::{Holding, Holdings};
use crate::records::key::ViewOf;
use crate::records::occupants::Occupants;
use crate::records::past::PastTime;
use crate::records::request::{LeaseTerms, Waiter};
use crate::rules::forced::ForcedView;
use crate::state::store::Queue;
use crate::state::view::View;
use alloc::collections::{BTreeSet, BinaryHeap};
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};
use core::iter::Peekable;
use core::ops::Bound;
use core::slice;
use kunci_types::{
    CallerName, ClosureId, FencingToken, LockMode, Metadata, Origin, Owner, Reason, ResourceName,
    ResourceScope,
};

/// The TTL and remaining time that are reported for a key that never expires, and the longest wait that is reported, in
/// ms: 366 days.
pub const WITHOUT_END_MS: u64 = 366 * 24 * 3_600_000;

/// The state of a resource; the default is a free one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceStatus {
    /// The key, or the oldest current lease.
    pub holder: Option<HeldView>,
    /// How many leases are current.
    pub holder_count: u64,
    /// How many permits leases and delays take; 0 in the other modes.
    pub permits_used: u64,
    /// While nobody holds the resource: the time in ms until it reopens, if an ended lease keeps it closed.
    pub lock_delay_ms: Option<u64>,
    /// Whether only releases keep it closed for that time, as a job's success does.
    pub is_done: bool,
    /// Whether that time is the pause for which the standbys of a job wait after a failed run.
    pub is_paused: bool,
    /// The first closure that covers it.
    pub closure: Option<ClosureView>,
    /// How many requests wait.
    pub queue_length: u64,
    /// The forced holders that may still work.
    pub forced: Vec<ForcedView>,
}

/// A lease or a key as shown to readers. Never has the value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldView {
    /// Who holds it.
    pub owner: Owner,
    /// The lease's token.
    pub token: FencingToken,
    /// What its holder shows to a fence.
    pub fence_epoch: FencingToken,
    pub mode: LockMode,
    /// How long the lease lasts, in ms; 0 when it is due and not yet ended.
    pub remaining_ms: u64,
    /// How long it has been held, in ms.
    pub held_ms: u64,
    /// How long a lease can last at most from now, however it is renewed, in ms; `None` for a key.
    pub hold_remaining_ms: Option<u64>,
    /// The lease's TTL, in ms.
    pub ttl_ms: u64,
    /// The holder's metadata.
    pub metadata: Option<Metadata>,
    /// Whether it is a lease or a key.
    pub of: ViewOf,
}

/// A waiter as shown to readers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaiterView {
    /// Who waits.
    pub owner: Owner,
    /// The mode that it asks for.
    pub mode: LockMode,
    /// How many resources it waits for, this one included.
    pub resource_count: u64,
    /// What it needs of those, if they are a pool.
    pub pool: Option<PoolNeed>,
    /// The place in the queue, from 1.
    pub position: u64,
    /// How long it has waited, in ms.
    pub waited_ms: u64,
    /// How long it will wait at most from now, in ms, or [`WITHOUT_END_MS`] if that is less.
    pub wait_remaining_ms: u64,
    /// Whether it is an etcd key or a znode, and no request.
    pub is_key: bool,
    /// Whether its call is open; a waiter without an open call is passed over.
    pub attached: bool,
}

/// What a waiter needs of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolNeed {
    /// How many members.
    pub any: u64,
    /// How many are free and kept for it. The others are held or closed, or an earlier waiter needs them.
    pub ready: u64,
}

/// A resource in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedResource {
    pub resource: ResourceName,
    /// Its state.
    pub status: ResourceStatus,
}

impl View<'_> {
    /// The state of `resource`; a free one is an answer too.
    pub fn status(&self, resource: &ResourceName) -> ResourceStatus {
        self.status_of(resource, self.store.shown_occupants(resource), self.store.queue_length(resource))
    }

    /// The key or the current leases of `resource`, the oldest first; at most `limit`.
    pub fn holders(&self, resource: &ResourceName, limit: usize) -> Vec<HeldView> {
        let key = self.store.holding_key(resource).map(|key| self.held_key(key));
        let holdings = self.store.holdings(resource).into_iter().flat_map(Holdings::iter);
        holdings.filter_map(|holding| self.held_view(holding)).chain(key).take(limit).collect()
    }

    /// Who acquired each of [`Self::holders`], or the key that holds an etcd lock.
    pub fn holder_origins(&self, resource: &ResourceName, limit: usize) -> Vec<Origin> {
        let key = self.shown_key(resource).map(|key| key.origin.clone());
        let holdings = self.store.holdings(resource).into_iter().flat_map(Holdings::iter);
        let leases = holdings.filter(|holding| holding.lease().is_some()).map(|Holding { terms, .. }| {
            Origin { caller: terms.request.proven_caller().map(CallerName::from_log), address: terms.address }
        });
        leases.chain(key).take(limit).collect()
    }

    /// The other resources of the lease that holds `resource`, in order of name. Only an exclusive lease can have any.
    pub fn held_with(&self, resource: &ResourceName) -> Vec<ResourceName> {
        let lease = self.store.holdings(resource).and_then(Holdings::oldest_lease);
        let all = lease.into_iter().flat_map(|lease| lease.terms.locks.resources());
        all.filter(|name| *name != resource).cloned().collect()
    }

    /// The waiters of `resource`, in order of place.
    pub fn queue(&self, resource: &ResourceName) -> Vec<WaiterView> {
        let requests = self.store.queue(resource).into_iter().flat_map(Queue::in_order);
        (1..)
            .zip(requests.filter_map(|terms| self.store.waiter(&terms.request)))
            .map(|(position, waiter)| self.waiter_view(waiter, position))
            .collect()
    }

    /// The waiter that gets `resource` next, if it waits for others too. It is why a free resource can have a queue.
    pub fn next_of_several(&self, resource: &ResourceName) -> Option<WaiterView> {
        let queue = self.store.queue(resource)?;
        let (place, terms) = queue.head().filter(|(_, terms)| terms.locks.is_several())?;
        Some(self.waiter_view(self.store.waiter(&terms.request)?, queue.position(*place)))
    }

    fn waiter_view(&self, waiter: &Waiter, position: u64) -> WaiterView {
        let LeaseTerms { owner, locks, request, .. } = &*waiter.terms;
        let ready = |pool| match self.store.index().queues.head_of_pool(pool) == Some(waiter.place) {
            true => self.members_in_turn(request, pool).count() as u64,
            false => 0,
        };
        WaiterView {
            owner: owner.clone(),
            mode: locks.mode(),
            resource_count: locks.resources().len() as u64,
            pool: locks.pool().map(|pool| PoolNeed { any: locks.count() as u64, ready: ready(pool) }),
            position,
            waited_ms: PastTime(waiter.since).age_ms(self.now()),
            wait_remaining_ms: waiter.until.ms_since(self.now()).min(WITHOUT_END_MS),
            is_key: false,
            attached: waiter.attempt().is_some(),
        }
    }

    /// The resources that are held, in a delay or waited for, whose names begin with `prefix` and come after
    /// `after`, in order of name; at most `limit`.
    pub fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Vec<ListedResource> {
        // `after` need not name an existing resource, so it is used as a range bound and not looked up.
        let from = after.filter(|after| *after >= prefix).unwrap_or(prefix);
        let held = self.store.records().occupied_from(from);
        let queues = self.store.index().queues.iter_from(Bound::Included(from));
        merge(held.peekable(), queues.map(|(name, queue)| (name, queue.length())).peekable())
            .skip_while(|(name, ..)| after == Some(name.as_str()))
            .take_while(|(name, ..)| name.as_str().starts_with(prefix))
            .filter(|(name, ..)| self.misplaced(name).is_none())
            .take(limit)
            .map(|(name, holdings, queue_length)| ListedResource {
                resource: name.clone(),
                status: self.status_of(
                    name,
                    holdings.or_else(|| self.store.shown_occupants(name)),
                    queue_length.unwrap_or(0),
                ),
            })
            .collect()
    }

    /// The resources with the longest queues, longest first; at most `limit`.
    pub fn hot(&self, limit: usize) -> Vec<ListedResource> {
        // Entries can't be applied while this runs, so it keeps and compares only `limit` resources. The shortest queue is on top
        // of the heap.
        let mut hottest: BinaryHeap<(Reverse<u64>, &ResourceName)> = BinaryHeap::new();
        for (name, queue) in self
            .store
            .index()
            .queues
            .iter_from(Bound::Unbounded)
            .filter(|(name, _)| !self.head.is_frozen(name))
        {
            let next = (Reverse(queue.length()), name);
            if hottest.len() < limit {
                hottest.push(next);
            } else if let Some(mut coldest) = hottest.peek_mut()
                && next < *coldest
            {
                *coldest = next;
            }
        }
        hottest.into_sorted_vec().into_iter().map(|(_, name)| self.listed(name)).collect()
    }

    /// The resources of the `limit` leases and delays that end next, each once, the next one first; at most `limit`. The
    /// holder that is shown is the one that ends first.
    pub fn expiring(&self, limit: usize) -> Vec<ListedResource> {
        let mut seen = BTreeSet::new();
        let deadlines = self.store.index().deadlines.iter().take(limit);
        deadlines
            .flat_map(|((_, token), resource)| {
                let holding = self.store.holding(resource, *token);
                let names =
                    holding.map_or(slice::from_ref(resource), |holding| holding.terms.locks.resources());
                names.iter().map(move |name| (name, holding))
            })
            .filter(|(name, _)| !self.head.is_frozen(name) && seen.insert(*name))
            .take(limit)
            .map(|(name, holding)| {
                let mut listed = self.listed(name);
                listed.status.holder =
                    holding.and_then(|holding| self.held_view(holding)).or(listed.status.holder);
                listed
            })
            .collect()
    }

    /// Whether [`Self::closures`] has any.
    pub fn has_closures(&self) -> bool {
        self.head.closures.iter().len() + self.head.closures.ranges().len() > 0
    }

    /// The closures in force, in order of id, and then a cell's closed ranges.
    pub fn closures(&self) -> Vec<ClosureView> {
        let ranges = self.head.closures.ranges().map(|(_, closed)| &closed.closure);
        self.head.closures.iter().chain(ranges).map(|closure| closure.seen_at(self.now())).collect()
    }

    /// Of the closures that cover all of `scope`, the one that ends last.
    pub fn last_closure_over(&self, scope: &ResourceScope) -> Option<ClosureView> {
        let covering = self.head.closures.iter().filter(|closure| closure.scope.covers(scope));
        let last = covering.max_by_key(|closure| (closure.until.is_none(), closure.until))?;
        Some(last.seen_at(self.now()))
    }

    /// A resource as a list shows it.
    pub fn listed(&self, resource: &ResourceName) -> ListedResource {
        ListedResource { resource: resource.clone(), status: self.status(resource) }
    }

    fn status_of(
        &self,
        resource: &ResourceName,
        occupants: Option<&Occupants>,
        queue_length: u64,
    ) -> ResourceStatus {
        let closure = self.head.closures.over(resource).map(|closure| closure.seen_at(self.now()));
        let forced = self.forced_among(resource, occupants);
        let Some(holdings) = occupants.and_then(Occupants::holdings) else {
            let holder = occupants.and_then(Occupants::key).map(|key| self.held_key(key));
            let holder_count = holder.is_some().into();
            return ResourceStatus {
                holder,
                holder_count,
                closure,
                queue_length,
                forced,
                ..ResourceStatus::default()
            };
        };
        let holder = holdings.iter().find_map(|holding| self.held_view(holding));
        ResourceStatus {
            lock_delay_ms: holder.is_none().then(|| self.delay_ms(holdings)),
            is_paused: holdings.oldest().is_pause(),
            is_done: holdings.iter().all(Holding::is_released),
            holder,
            holder_count: holdings.lease_count(),
            permits_used: holdings.permits_used(),
            closure: closure.or_else(|| self.closure_by_restore(resource, holdings)),
            queue_length,
            forced,
        }
    }

    /// Shows the delay of a resource that was held in a restored backup as a closure, which tells it from other delays.
    pub(crate) fn closure_by_restore(
        &self,
        resource: &ResourceName,
        holdings: &Holdings,
    ) -> Option<ClosureView> {
        let is_of_restore = |holding: &Holding| holding.stays_closed() && !holding.is_released();
        holdings.iter().all(is_of_restore).then(|| ClosureView {
            id: ClosureId::from_log(RESTORE_CLOSURE),
            scope: ResourceScope::Resource(resource.clone()),
            reason: Reason::from_log("held in the restored backup"),
            remaining_ms: Some(self.delay_ms(holdings)),
        })
    }

    fn held_view(&self, holding: &Holding) -> Option<HeldView> {
        let lease = holding.lease()?;
        let end = self.end_of_holding(holding);
        Some(HeldView {
            owner: holding.terms.owner.clone(),
            token: holding.token,
            fence_epoch: lease.fence_epoch,
            mode: holding.terms.locks.mode(),
            remaining_ms: end.ms_since(self.now()),
            hold_remaining_ms: Some(self.hold_limit_of(holding).max(end).ms_since(self.now())),
            held_ms: PastTime(lease.granted_at).age_ms(self.now()),
            ttl_ms: self.ttl_of_lease(holding).as_ms(),
            metadata: holding.terms.metadata.clone(),
            of: ViewOf::Lease,
        })
    }
}

/// Merges two iterators that are sorted by name. A name that is in both is returned once, with both values.
pub(super) fn merge<'a, A, B>(
    mut left: Peekable<impl Iterator<Item = (&'a ResourceName, A)>>,
    mut right: Peekable<impl Iterator<Item = (&'a ResourceName, B)>>,
) -> impl Iterator<Item = (&'a ResourceName, Option<A>, Option<B>)> {
    core::iter::from_fn(move || {
        let order = match (left.peek(), right.peek()) {
            (Some((a, _)), Some((b, _))) => a.cmp(b),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return None,
        };
        let of_left = if order.is_le() { left.next() } else { None };
        let of_right = if order.is_ge() { right.next() } else { None };
        let name = of_left.as_ref().map(|(name, _)| *name).or(of_right.as_ref().map(|(name, _)| *name))?;
        Some((name, of_left.map(|(_, a)| a), of_right.map(|(_, b)| b)))
    })
}
