//! What can be read of a resource in the reference model.

use super::{Call, DAY_MS, Delay, Lease, Reference, State, Waiting, fence};
use kunci_core::key::ViewOf;
use kunci_core::reply::HeldBy;
use kunci_core::view::{ForcedView, HeldView, PoolNeed, ResourceStatus, WaiterView};
use kunci_types::{Pool, ResourceName};

impl Reference {
    /// All waiters in order of place, which is the order in which records are made.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Waiting> {
        self.records.iter().filter_map(|record| match &record.state {
            State::Waiting(waiting) => Some(&**waiting),
            _ => None,
        })
    }

    pub(super) fn waiters(&self, resource: &ResourceName) -> impl Iterator<Item = &Waiting> {
        self.waiting().filter(|waiting| waiting.terms.is_on(resource))
    }

    /// The waiters with this very list.
    pub(super) fn waiting_for(&self, pool: &Pool) -> impl Iterator<Item = &Waiting> {
        self.waiting().filter(|waiting| waiting.terms.locks.pool().map(Pool::members) == Some(pool.members()))
    }

    /// How many requests wait. Each counts once for each resource that it needs.
    pub(crate) fn waiter_count(&self) -> u64 {
        self.waiting().map(|waiting| waiting.terms.locks.count() as u64).sum()
    }

    /// The first attached waiter.
    pub(super) fn head(&self, resource: &ResourceName) -> Option<&Waiting> {
        self.waiters(resource).find(|waiting| matches!(waiting.call, Call::Open { .. }))
    }

    pub(super) fn queue_length(&self, resource: &ResourceName) -> u64 {
        self.waiters(resource).count() as u64
    }

    /// The oldest first.
    pub(super) fn leases_of(&self, resource: &ResourceName) -> impl Iterator<Item = &Lease> {
        self.leases.iter().filter(|lease| lease.terms.is_on(resource))
    }

    pub(super) fn delays_of(&self, resource: &ResourceName) -> impl Iterator<Item = &Delay> {
        self.delays.iter().filter(|delay| delay.lease.terms.is_on(resource))
    }

    pub(super) fn delay_left(&self, resource: &ResourceName) -> Option<u64> {
        self.delays_of(resource).map(|delay| self.time_left(delay)).max()
    }

    pub(super) fn held_by(&self, resource: &ResourceName) -> Option<HeldBy> {
        let ResourceStatus { holder, holder_count, queue_length, .. } = self.status(resource);
        let HeldView { owner, token, mode, remaining_ms, .. } = holder?;
        Some(HeldBy { holder: owner, token, mode, remaining_ms, holder_count, queue_length })
    }

    pub(crate) fn status(&self, resource: &ResourceName) -> ResourceStatus {
        let holders = self.holders(resource);
        ResourceStatus {
            holder: holders.first().cloned(),
            holder_count: holders.len() as u64,
            permits_used: self.permits_used(resource),
            lock_delay_ms: self.delay_left(resource).filter(|_| holders.is_empty()),
            is_done: holders.is_empty()
                && self.delay_left(resource).is_some()
                && self.delays_of(resource).all(|delay| delay.by_release),
            is_paused: false,
            closure: self.closure_over(resource),
            queue_length: self.queue_length(resource),
            forced: self.forced(resource),
        }
    }

    fn forced(&self, resource: &ResourceName) -> Vec<ForcedView> {
        let awaited = self.delays_of(resource).filter(|delay| delay.works_until > self.now);
        let view = |delay: &Delay| ForcedView {
            resource: resource.clone(),
            owner: delay.lease.terms.owner.clone(),
            token: fence(delay.lease.token),
            remaining_ms: delay.until - self.now,
        };
        let mut forced: Vec<_> = awaited.map(view).collect();
        forced.sort_by_key(|holder| holder.token);
        forced
    }

    pub(crate) fn holders(&self, resource: &ResourceName) -> Vec<HeldView> {
        let view = |lease: &Lease| HeldView {
            of: ViewOf::Lease,
            owner: lease.terms.owner.clone(),
            token: fence(lease.token),
            fence_epoch: fence(lease.epoch),
            mode: lease.terms.locks.mode(),
            remaining_ms: lease.until - self.now,
            held_ms: self.now - lease.since,
            hold_remaining_ms: Some(self.hold_limit(lease).max(lease.until) - self.now),
            ttl_ms: lease.terms.ttl,
            metadata: lease.terms.metadata.clone(),
        };
        self.leases_of(resource).map(view).collect()
    }

    pub(crate) fn queue(&self, resource: &ResourceName) -> Vec<WaiterView> {
        let view = |(position, waiting): (u64, &Waiting)| WaiterView {
            owner: waiting.terms.owner.clone(),
            mode: waiting.terms.locks.mode(),
            resource_count: waiting.terms.locks.resources().len() as u64,
            pool: waiting.terms.locks.pool().map(|_| PoolNeed {
                any: waiting.terms.locks.count() as u64,
                ready: if matches!(waiting.call, Call::Open { .. }) {
                    self.ready(&waiting.terms).len() as u64
                } else {
                    0
                },
            }),
            position,
            waited_ms: self.now - waiting.since,
            wait_remaining_ms: (waiting.until - self.now).min(366 * DAY_MS),
            is_key: false,
            attached: matches!(waiting.call, Call::Open { .. }),
        };
        (1..).zip(self.waiters(resource)).map(view).collect()
    }
}
