//! Whether the limits of the policy leave room for one more lease, key, session, waiter or cancel.
//!
//! One namespace or network may use as much of a limit as it leaves for all others, which is at most half. So a client
//! that takes everything it can still leaves room for new ones.

use crate::records::feature_level::FeatureLevel;
use crate::records::job::Job;
use crate::records::outcome::NamespaceBucket;
use crate::records::reply::OverLimit;
use crate::records::request::LeaseTerms;
use crate::records::session::{SESSION_LEASES_MAX, SESSION_WAITERS_MAX};
use crate::records::state_bytes::{self, OUTCOME_BYTES, USUAL_LEASE_BYTES};
use crate::state::store::usage::{LockUsage, UsageOf};
use crate::state::table::LockTable;
use alloc::vec::Vec;
use core::slice;
use kunci_types::{Caller, CallerLimits, CallerName, ClientNetwork, LimitName, Origin, ResourceName};

/// A cancel of an unknown request is remembered, in case its acquire arrives later. Such cancels may use `state_bytes_max`
/// divided by this number. The share is small because they are rare in normal use, and cheap for a client to flood.
const STATE_PER_CANCELS: u64 = 64;

impl LockTable {
    /// The limit that refuses a usual lease even to a namespace and a network that have none, and its value.
    pub fn limit_without_room(&self) -> Option<(LimitName, u64)> {
        let policy = &self.head.policy;
        if self.store.index().usage.leases.total >= policy.leases_max {
            return Some((LimitName::Leases, policy.leases_max));
        }
        let room = policy.state_bytes_max.saturating_sub(self.state_bytes());
        (room < USUAL_LEASE_BYTES).then_some((LimitName::StateBytes, policy.state_bytes_max))
    }

    pub(crate) fn check_room_for_lease(&self, caller: &Caller, terms: &LeaseTerms) -> Result<(), OverLimit> {
        self.check_room_in_session(terms)?;
        self.check_room_to_hold(terms.locks.resources(), caller.proven(), terms.source)?;
        self.check_bytes_of(terms, state_bytes::of_lease(terms))
    }

    /// Checks that there is room for new keys with these names, and for the bytes by which values grow. Keys count against the
    /// limits of leases.
    pub(crate) fn check_room_for_keys(
        &self,
        names: &[ResourceName],
        grown: &[(&ResourceName, u64)],
        origin: &Origin,
    ) -> Result<(), OverLimit> {
        let source = origin.address.map(ClientNetwork::of);
        if !names.is_empty() {
            self.check_room_to_hold(names, origin.caller.as_ref(), source)?;
        }
        let bytes = names.iter().map(state_bytes::of_key).chain(grown.iter().map(|(_, more)| *more)).sum();
        self.check_bytes(names, source, bytes)?;
        grown.iter().try_for_each(|(name, _)| self.check_bytes(slice::from_ref(name), source, bytes))
    }

    /// One network, and one caller, may have as many sessions as it leaves for all others.
    pub(crate) fn check_room_for_session(&self, origin: &Origin) -> Result<(), OverLimit> {
        let (usage, max) = (&self.store.index().usage.sessions, self.head.policy.sessions_max);
        let of_source = origin.address.and_then(|address| usage.sources.get(&ClientNetwork::of(address)));
        let of_caller = origin.caller.as_ref().and_then(|caller| usage.callers.get(caller.as_str()));
        require(
            *of_source.max(of_caller).unwrap_or(&0) < max.saturating_sub(usage.total),
            OverLimit::Sessions { max },
        )
    }

    /// A native session also needs room for the outcome that it will leave.
    pub(crate) fn check_room_for_native_session(&self, origin: &Origin) -> Result<(), OverLimit> {
        self.check_room_for_session(origin)?;
        let (used, max) = (|whose| self.state_bytes_of(whose), self.head.policy.state_bytes_max);
        let room = room(used, NamespaceBucket::OF_SESSIONS, origin.address.map(ClientNetwork::of), max);
        require(OUTCOME_BYTES <= room, OverLimit::StateBytes { max })
    }

    /// Waiters count as leases here, since no limit is checked when one is granted.
    fn check_room_in_session(&self, terms: &LeaseTerms) -> Result<(), OverLimit> {
        let (leases, waiters) = terms.session.map_or((0, 0), |id| self.store.index().sessions.counts_of(id));
        require(
            leases + waiters < SESSION_LEASES_MAX,
            OverLimit::LeasesOfSession { max: SESSION_LEASES_MAX as u64 },
        )
    }

    fn check_room_to_hold(
        &self,
        resources: &[ResourceName],
        caller: Option<&CallerName>,
        source: Option<ClientNetwork>,
    ) -> Result<(), OverLimit> {
        let (policy, usage) = (&self.head.policy, &self.store.index().usage.leases);
        self.check_leases_of(caller, resources)?;
        let (of_namespace, max) = (of_namespace_with(usage, resources), policy.leases_per_namespace_max);
        require(of_namespace <= max, OverLimit::LeasesOfNamespace { max })?;
        let max = policy.leases_max;
        require(is_fair(usage, (resources, source), of_namespace, max), OverLimit::Leases { max })
    }

    /// Checks the caller's own limit of leases. An unauthenticated caller has none.
    fn check_leases_of(
        &self,
        caller: Option<&CallerName>,
        resources: &[ResourceName],
    ) -> Result<(), OverLimit> {
        let Some((used, max)) = self.leases_of_caller_with(caller, resources) else { return Ok(()) };
        require(used <= max, OverLimit::LeasesOfCaller { max })
    }

    /// The recipient doesn't consent to a transfer, so transfers may fill only half of its limit, rounded up.
    pub(crate) fn check_room_for_transfer(
        &self,
        to: Option<&CallerName>,
        resources: &[ResourceName],
    ) -> Result<(), OverLimit> {
        let may_fill_all = self.feature_level() < FeatureLevel::TRANSFER_SHARE;
        #[cfg(kunci_inject)]
        let may_fill_all = may_fill_all || crate::injected::is(crate::injected::Bug::TransfersFillLimit);
        if may_fill_all {
            return self.check_leases_of(to, resources);
        }
        let Some((used, max)) = self.leases_of_caller_with(to, resources) else { return Ok(()) };
        require(used <= max.div_ceil(2), OverLimit::TransfersToCaller { max })
    }

    /// How many leases a proven caller would have with `resources`, and its limit.
    fn leases_of_caller_with(
        &self,
        caller: Option<&CallerName>,
        resources: &[ResourceName],
    ) -> Option<(u64, u64)> {
        let (limits, used) = self.of_caller_with(caller, &self.store.index().usage.leases, resources)?;
        Some((used, limits.leases_max.unwrap_or(self.head.policy.leases_per_caller_max)))
    }

    pub(crate) fn check_room_for_waiter(&self, caller: &Caller, terms: &LeaseTerms) -> Result<(), OverLimit> {
        let (policy, usage) = (&self.head.policy, &self.store.index().usage.waiters);
        let resources = terms.counted_resources();
        self.check_room_in_session(terms)?;
        let of_session = terms.session.map_or(0, |id| self.store.index().sessions.counts_of(id).1);
        require(
            of_session < SESSION_WAITERS_MAX,
            OverLimit::WaitersOfSession { max: SESSION_WAITERS_MAX as u64 },
        )?;
        if let Some((limits, used)) = self.of_caller_with(caller.proven(), usage, resources) {
            let max = limits.waiters_max.unwrap_or(policy.waiters_per_caller_max);
            require(used <= max, OverLimit::WaitersOfCaller { max })?;
        }
        let max = policy.waiters_per_resource_max;
        // Only the first waiter with a list has to look at the queue of each member.
        let has_room =
            match terms.locks.pool().map_or(0, |pool| self.store.index().queues.length_of_pool(pool)) {
                0 => terms.locks.resources().iter().all(|resource| self.store.queue_length(resource) < max),
                alike => alike < max,
            };
        require(has_room, OverLimit::WaitersOfResource { max })?;
        let (of_namespace, max) = (of_namespace_with(usage, resources), policy.waiters_per_namespace_max);
        require(of_namespace <= max, OverLimit::WaitersOfNamespace { max })?;
        let max = policy.waiters_max;
        require(is_fair(usage, (resources, terms.source), of_namespace, max), OverLimit::Waiters { max })?;
        // No limit is checked when a waiter is granted, since one exclusive lock only replaces the lease before it. Other
        // requests may add leases, so they need room now. Otherwise queueing would be a way around the limits of leases.
        if terms.locks.is_several() || !terms.locks.mode().is_exclusive() {
            self.check_room_to_hold(resources, caller.proven(), terms.source)?;
        }
        self.check_bytes_of(terms, state_bytes::of_waiter(terms))
    }

    /// Whether the state has room for a request that counts `bytes`.
    pub(crate) fn check_bytes_of(&self, terms: &LeaseTerms, bytes: u64) -> Result<(), OverLimit> {
        self.check_bytes(slice::from_ref(terms.locks.first()), terms.source, bytes)
    }

    pub(crate) fn check_room_for_job(&self, job: &Job) -> Result<(), OverLimit> {
        self.check_bytes(slice::from_ref(&job.name), job.source, state_bytes::of_job(job))
    }

    fn check_bytes(
        &self,
        names: &[ResourceName],
        source: Option<ClientNetwork>,
        bytes: u64,
    ) -> Result<(), OverLimit> {
        let (used, max) = (|whose| self.state_bytes_of(whose), self.head.policy.state_bytes_max);
        require(
            names.iter().all(|name| bytes <= room(used, NamespaceBucket::of(name), source, max)),
            OverLimit::StateBytes { max },
        )
    }

    pub(crate) fn check_room_for_cancel(
        &self,
        resource: &ResourceName,
        source: Option<ClientNetwork>,
    ) -> Result<(), OverLimit> {
        let max = (self.head.policy.state_bytes_max / STATE_PER_CANCELS).max(OUTCOME_BYTES);
        let used = |whose| self.store.index().usage.cancel_bytes(whose);
        let room = room(used, NamespaceBucket::of(resource), source, max);
        require(OUTCOME_BYTES <= room, OverLimit::CancelBytes { max })
    }

    /// The limits of a caller, and what it would use with `resources`; none without authentication.
    fn of_caller_with(
        &self,
        caller: Option<&CallerName>,
        usage: &LockUsage,
        resources: &[ResourceName],
    ) -> Option<(CallerLimits, u64)> {
        let caller = caller?;
        let limits = self.access.caller(caller).map(|record| record.limits).unwrap_or_default();
        Some((limits, usage.callers.get(caller.as_str()).unwrap_or(&0) + resources.len() as u64))
    }
}

fn require(has_room: bool, limit: OverLimit) -> Result<(), OverLimit> {
    if has_room { Ok(()) } else { Err(limit) }
}

/// The highest count that any namespace of `resources` would have after adding them.
fn of_namespace_with(usage: &LockUsage, resources: &[ResourceName]) -> u64 {
    let used = |namespace| *usage.namespaces.get(namespace).unwrap_or(&0);
    if let [resource] = resources {
        return used(resource.namespace_str()) + 1;
    }
    let mut namespaces: Vec<&str> = resources.iter().map(ResourceName::namespace_str).collect();
    namespaces.sort_unstable();
    namespaces.chunk_by(PartialEq::eq).map(|same| used(same[0]) + same.len() as u64).max().unwrap_or(0)
}

/// Whether the request's namespaces and network each stay within their fair share of `max`. The share is the room that is still
/// free when all but the last of the request's resources are counted.
fn is_fair(
    usage: &LockUsage,
    (resources, source): (&[ResourceName], Option<ClientNetwork>),
    of_namespace: u64,
    max: u64,
) -> bool {
    let count = resources.len() as u64;
    let of_source = source.map_or(0, |source| usage.sources.get(&source).unwrap_or(&0) + count);
    of_namespace.max(of_source) <= max.saturating_sub(usage.total + count - 1)
}

/// How many bytes a request may add, so that neither its namespace nor its network uses more than remains free of `max`.
fn room(
    used: impl Fn(UsageOf) -> u64,
    namespace: NamespaceBucket,
    source: Option<ClientNetwork>,
    max: u64,
) -> u64 {
    let of_source = source.map_or(0, |source| used(UsageOf::Network(source)));
    max.saturating_sub(used(UsageOf::All) + used(UsageOf::Namespace(namespace)).max(of_source))
}
