//! Whether the limits of the policy leave room for one more lease, waiter or outcome.
//!
//! One namespace or network may use as much of a limit as it leaves for all others, which is at most half. So a client
//! that takes everything it can still leaves room for new ones.

use crate::books::usage::{LockUsage, OutcomeUsage};
use crate::outcome::NamespaceBucket;
use crate::reply::OverLimit;
use crate::request::LeaseTerms;
use crate::table::LockTable;
use kunci_types::{Caller, CallerLimits, ClientNetwork, LockSet, ResourceName};

/// For each remembered cancel of an unknown request the policy must allow this many outcomes. A cancel rarely overtakes
/// its own acquire, and cancels of requests that never come cost their sender nothing.
const OUTCOMES_PER_CANCEL: u64 = 64;

impl LockTable {
    pub(crate) fn check_room_for_lease(&self, caller: &Caller, terms: &LeaseTerms) -> Result<(), OverLimit> {
        let (policy, usage) = (&self.head.policy, &self.books.index().usage.leases);
        self.check_leases_of(caller, &terms.locks)?;
        let (of_namespace, max) = (of_namespace_with(usage, &terms.locks), policy.leases_per_namespace_max);
        require(of_namespace <= max, OverLimit::LeasesOfNamespace { max })?;
        let max = policy.leases_max;
        require(is_fair(usage, terms, of_namespace, max), OverLimit::Leases { max })?;
        self.check_room_for_outcome(terms)
    }

    /// Only the limit of a caller that authentication proved.
    pub(crate) fn check_leases_of(&self, caller: &Caller, locks: &LockSet) -> Result<(), OverLimit> {
        let Some((limits, used)) = self.of_caller_with(caller, &self.books.index().usage.leases, locks)
        else {
            return Ok(());
        };
        let max = limits.leases_max.unwrap_or(self.head.policy.leases_per_caller_max);
        require(used <= max, OverLimit::LeasesOfCaller { max })
    }

    pub(crate) fn check_room_for_waiter(&self, caller: &Caller, terms: &LeaseTerms) -> Result<(), OverLimit> {
        let (policy, usage) = (&self.head.policy, &self.books.index().usage.waiters);
        if let Some((limits, used)) = self.of_caller_with(caller, usage, &terms.locks) {
            let max = limits.waiters_max.unwrap_or(policy.waiters_per_caller_max);
            require(used <= max, OverLimit::WaitersOfCaller { max })?;
        }
        let max = policy.waiters_per_resource_max;
        let has_room = terms.locks.resources().iter().all(|resource| self.books.queue_length(resource) < max);
        require(has_room, OverLimit::WaitersOfResource { max })?;
        let (of_namespace, max) = (of_namespace_with(usage, &terms.locks), policy.waiters_per_namespace_max);
        require(of_namespace <= max, OverLimit::WaitersOfNamespace { max })?;
        let max = policy.waiters_max;
        require(is_fair(usage, terms, of_namespace, max), OverLimit::Waiters { max })?;
        // A hand-off asks no limit, since one exclusive lock takes the place of the lease before it. The others may add
        // leases, so they need room now; otherwise the queues would be a way around the limits of leases.
        if terms.locks.is_several() || !terms.locks.mode().is_exclusive() {
            return self.check_room_for_lease(caller, terms);
        }
        self.check_room_for_outcome(terms)
    }

    pub(crate) fn check_room_for_outcome(&self, terms: &LeaseTerms) -> Result<(), OverLimit> {
        let (usage, max) = (&self.books.index().usage.outcomes, self.head.policy.outcomes_max);
        require(has_room(usage, terms.locks.first(), terms.source, max), OverLimit::Outcomes { max })
    }

    pub(crate) fn check_room_for_cancel(
        &self,
        resource: &ResourceName,
        source: Option<ClientNetwork>,
    ) -> Result<(), OverLimit> {
        let max = self.head.policy.outcomes_max.div_ceil(OUTCOMES_PER_CANCEL);
        require(
            has_room(&self.books.index().usage.cancels, resource, source, max),
            OverLimit::Cancels { max },
        )
    }

    /// The limits of a caller, and what it would use with `locks`; none without authentication.
    fn of_caller_with(
        &self,
        caller: &Caller,
        usage: &LockUsage,
        locks: &LockSet,
    ) -> Option<(CallerLimits, u64)> {
        let caller = caller.proven()?;
        let limits = self.access.caller(caller).map(|record| record.limits).unwrap_or_default();
        Some((limits, usage.callers.get(caller.as_str()).unwrap_or(&0) + locks.resources().len() as u64))
    }
}

fn require(has_room: bool, limit: OverLimit) -> Result<(), OverLimit> {
    if has_room { Ok(()) } else { Err(limit) }
}

/// The most that one namespace of `locks` would use with them.
fn of_namespace_with(usage: &LockUsage, locks: &LockSet) -> u64 {
    let namespaces = || locks.resources().iter().map(ResourceName::namespace_str);
    let with = |name| {
        usage.namespaces.get(name).unwrap_or(&0) + namespaces().filter(|other| *other == name).count() as u64
    };
    namespaces().map(with).max().unwrap_or(0)
}

/// Whether the request's namespaces and network would use no more than is left of `max` before its last resource.
fn is_fair(usage: &LockUsage, terms: &LeaseTerms, of_namespace: u64, max: u64) -> bool {
    let count = terms.locks.resources().len() as u64;
    let of_source = terms.source.map_or(0, |source| usage.sources.get(&source).unwrap_or(&0) + count);
    of_namespace.max(of_source) <= max.saturating_sub(usage.total + count - 1)
}

fn has_room(usage: &OutcomeUsage, resource: &ResourceName, source: Option<ClientNetwork>, max: u64) -> bool {
    let of_namespace = usage.namespaces.get(&NamespaceBucket::of(resource));
    let of_source = source.and_then(|source| usage.sources.get(&source));
    *of_namespace.max(of_source).unwrap_or(&0) < max.saturating_sub(usage.total)
}
