//! The queue of each resource that is waited for.
//!
//! A waiter of a pool is in the queue of each member, but is stored only once, with the other waiters of the same list. So it joins
//! and leaves at the cost of a plain waiter, however long the list is, unless it is the first or the last with that list.

use super::usage::Delta;
use crate::broken::broken;
use crate::records::request::{LeaseTerms, Waiter};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::vec::Vec;
use core::ops::Bound;
use core::{iter, mem};
use kunci_types::{LockMode, LockSet, Pool, ResourceName, Revision};
use triomphe::Arc;

/// No empty queue is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueIndex {
    of_resources: BTreeMap<ResourceName, ResourceWaiters>,
    of_pools: BTreeMap<Pool, PoolWaiters>,
}

/// A waiter's place, and its request.
pub(crate) type Place<'a> = (&'a Revision, &'a Arc<LeaseTerms>);

/// Waiters by place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Waiters {
    all: BTreeMap<Revision, Arc<LeaseTerms>>,
    /// Waiters with an open call. Only these are granted a resource.
    attached: BTreeMap<Revision, Arc<LeaseTerms>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ResourceWaiters {
    /// Those that need this very resource.
    own: Waiters,
    /// The modes of the waiters that aren't exclusive. They all are compatible with each other.
    joint_modes: BTreeMap<Revision, LockMode>,
    /// The pools with waiters that list it, in their order, each with the resource's position in it.
    pools: Box<[(Pool, usize)]>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct PoolWaiters {
    waiters: Waiters,
    /// For each member, whether it has an exclusive lease or delay. A hand-off looks only at the others.
    is_leased: Box<[bool]>,
}

/// All waiters of one resource; at least one.
#[derive(Clone, Copy)]
pub(crate) struct Queue<'a> {
    index: &'a QueueIndex,
    of_resource: &'a ResourceWaiters,
}

impl<'a> Queue<'a> {
    fn parts(self) -> impl Iterator<Item = &'a Waiters> {
        let of_pool = |(pool, _): &(Pool, usize)| match self.index.of_pools.get(pool) {
            Some(of_pool) => &of_pool.waiters,
            None => broken("I8: a resource is in a pool that nobody waits for"),
        };
        iter::once(&self.of_resource.own).chain(self.of_resource.pools.iter().map(of_pool))
    }

    /// The waiter that is served next: the first with an open call.
    pub(crate) fn head(self) -> Option<Place<'a>> {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::LastFirst) {
            return self
                .parts()
                .filter_map(|part| part.attached.last_key_value())
                .max_by_key(|(place, _)| *place);
        }
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::PlainPassesPool)
            && !self.of_resource.own.attached.is_empty()
        {
            return self.of_resource.own.attached.first_key_value();
        }
        self.parts().filter_map(|part| part.attached.first_key_value()).min_by_key(|(place, _)| *place)
    }

    /// The first waiter, with or without an open call.
    pub(crate) fn first(self) -> Option<Place<'a>> {
        self.parts().filter_map(|part| part.all.first_key_value()).min_by_key(|(place, _)| *place)
    }

    pub(crate) fn length(self) -> u64 {
        self.parts().map(|part| part.all.len() as u64).sum()
    }

    /// The position of the waiter with this place, from 1.
    pub(crate) fn position(self, place: Revision) -> u64 {
        self.parts().map(|part| part.all.range(..=place).count() as u64).sum()
    }

    /// The waiters in order of place.
    pub(crate) fn in_order(self) -> impl Iterator<Item = &'a Arc<LeaseTerms>> {
        let mut all: Vec<Place<'a>> = self.parts().flat_map(|part| &part.all).collect();
        all.sort_by_key(|(place, _)| *place);
        all.into_iter().map(|(_, terms)| terms)
    }

    /// The mode of the first waiter that isn't exclusive.
    pub(crate) fn joint_mode(self) -> Option<LockMode> {
        self.of_resource.joint_modes.values().next().copied()
    }
}

impl QueueIndex {
    pub(crate) fn get(&self, resource: &str) -> Option<Queue<'_>> {
        self.of_resources.get(resource).map(|of_resource| Queue { index: self, of_resource })
    }

    /// The queues from a name on, in order of name.
    pub(crate) fn iter_from(
        &self,
        from: Bound<&str>,
    ) -> impl Iterator<Item = (&ResourceName, Queue<'_>)> + use<'_> {
        let rest = self.of_resources.range::<str, _>((from, Bound::Unbounded));
        rest.map(|(name, of_resource)| (name, Queue { index: self, of_resource }))
    }

    /// How many resources are waited for.
    pub(crate) fn count(&self) -> usize {
        self.of_resources.len()
    }

    /// The request with the list of the pool's earlier waiters, so that its hand-off neither compares nor frees a long list.
    pub(crate) fn shared(&self, locks: &LockSet) -> LockSet {
        locks.sharing(locks.pool().and_then(|pool| self.of_pools.get_key_value(pool)).map(|(known, _)| known))
    }

    /// How many of the waiters with this very list have at most this place.
    pub(crate) fn position_in_pool(&self, pool: &Pool, place: Revision) -> u64 {
        self.of_pools.get(pool).map_or(0, |of_pool| of_pool.waiters.all.range(..=place).count() as u64)
    }

    /// The place of the first attached waiter with this very list.
    pub(crate) fn head_of_pool(&self, pool: &Pool) -> Option<Revision> {
        self.of_pools.get(pool)?.waiters.attached.keys().next().copied()
    }

    /// How many waiters have this very list.
    pub(crate) fn length_of_pool(&self, pool: &Pool) -> u64 {
        self.of_pools.get(pool).map_or(0, |of_pool| of_pool.waiters.all.len() as u64)
    }

    /// The members of a pool from a position on and round, without those that are known to have an exclusive lease or delay.
    pub(crate) fn unleased<'a>(
        &'a self,
        pool: &'a Pool,
        start: usize,
    ) -> impl Iterator<Item = &'a ResourceName> {
        let is_leased = self.of_pools.get(pool).map_or(&[][..], |of_pool| &of_pool.is_leased);
        let positions = (start..pool.members().len()).chain(0..start);
        positions.filter(move |at| is_leased.get(*at) != Some(&true)).map(|at| &pool.members()[at])
    }

    /// Notes that a resource has got its exclusive lease or delay, or has lost it.
    pub(super) fn set_leased(&mut self, resource: &ResourceName, is_leased: bool) {
        if self.of_pools.is_empty() {
            return;
        }
        for (pool, at) in self.of_resources.get(resource).into_iter().flat_map(|waiters| &waiters.pools) {
            if let Some(of_pool) = self.of_pools.get_mut(pool) {
                of_pool.is_leased[*at] = is_leased;
            }
        }
    }

    pub(super) fn waiter(
        &mut self,
        waiter: &Waiter,
        delta: Delta,
        is_leased: impl Fn(&ResourceName) -> bool,
    ) {
        let locks = &waiter.terms.locks;
        let Some(pool) = locks.pool() else {
            return locks.resources().iter().for_each(|resource| {
                self.change(resource, |waiters| {
                    waiters.own.set(waiter, delta);
                    if !locks.mode().is_exclusive() {
                        delta.set(&mut waiters.joint_modes, waiter.place, &locks.mode());
                    }
                });
            });
        };
        match self.of_pools.entry(pool.clone()) {
            Entry::Vacant(entry) => {
                let is_leased = pool.members().iter().map(is_leased).collect();
                entry
                    .insert(PoolWaiters { waiters: Waiters::default(), is_leased })
                    .waiters
                    .set(waiter, delta);
                self.list_members(pool, Delta::In);
            }
            Entry::Occupied(mut entry) => {
                entry.get_mut().waiters.set(waiter, delta);
                if entry.get().waiters.all.is_empty() {
                    let (pool, _) = entry.remove_entry();
                    self.list_members(&pool, Delta::Out);
                }
            }
        }
    }

    fn list_members(&mut self, pool: &Pool, delta: Delta) {
        for (position, member) in pool.members().iter().enumerate() {
            self.change(member, |waiters| {
                let mut pools = mem::take(&mut waiters.pools).into_vec();
                match (delta, pools.binary_search_by(|(other, _)| other.cmp(pool))) {
                    (Delta::In, Err(at)) => {
                        pools.reserve_exact(1);
                        pools.insert(at, (pool.clone(), position));
                    }
                    (Delta::Out, Ok(at)) => drop(pools.remove(at)),
                    (Delta::In, Ok(_)) | (Delta::Out, Err(_)) => broken("I8: a pool and its member disagree"),
                }
                waiters.pools = pools.into();
            });
        }
    }

    fn change(&mut self, resource: &ResourceName, change: impl FnOnce(&mut ResourceWaiters)) {
        let mut entry = match self.of_resources.entry(resource.clone()) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(ResourceWaiters::default()),
        };
        change(entry.get_mut());
        if entry.get().own.all.is_empty() && entry.get().pools.is_empty() {
            entry.remove();
        }
    }
}

impl Waiters {
    fn set(&mut self, waiter: &Waiter, delta: Delta) {
        delta.set(&mut self.all, waiter.place, &waiter.terms);
        if waiter.attempt().is_some() {
            delta.set(&mut self.attached, waiter.place, &waiter.terms);
        }
    }
}
