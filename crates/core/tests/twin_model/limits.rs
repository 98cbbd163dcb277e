//! The limits of the policy in the naive table: all that there is is counted anew for each request.

use super::paths::Path;
use super::{Arguments, From, State, Terms, Twin, network};
use kunci_core::reply::OverLimit;
use kunci_types::{Caller, LockSet, ResourceName};

/// One thing that counts: where it is, whose it is, and from which network.
type Counted<'a> = (&'a ResourceName, &'a Caller, From);

fn each(terms: &Terms, from: From) -> impl Iterator<Item = Counted<'_>> {
    terms.locks.resources().iter().map(move |name| (name, &terms.caller, from.clone()))
}

fn of_namespace(there: &[Counted<'_>], resource: &ResourceName) -> u64 {
    there.iter().filter(|(name, ..)| name.namespace() == resource.namespace()).count() as u64
}

fn caller_has_room(there: &[Counted<'_>], terms: &Terms, max: u64) -> bool {
    let of_caller = there.iter().filter(|(_, caller, _)| **caller == terms.caller).count();
    terms.caller.proven().is_none() || (of_caller + terms.locks.resources().len()) as u64 <= max
}

fn require(has_room: bool, limit: OverLimit) -> Result<(), OverLimit> {
    if has_room { Ok(()) } else { Err(limit) }
}

impl Twin {
    /// Whether one more fits into what all share: a namespace, and a network, may have as much as is left for the others.
    fn has_share(&self, there: &[Counted<'_>], resource: &ResourceName, max: u64) -> bool {
        let left = max.saturating_sub(there.len() as u64);
        let own = network(self.address);
        let of_network = there.iter().filter(|(.., from)| from.is_some() && *from == own).count();
        of_namespace(there, resource) < left && (of_network as u64) < left
    }

    fn remembered(&self, which: impl Fn(&Arguments) -> bool) -> Vec<Counted<'_>> {
        let records = self.records.iter().filter(|record| which(&record.arguments));
        records.map(|record| (record.locks.first(), &record.caller, record.from.clone())).collect()
    }

    pub(super) fn outcome_room(&self, locks: &LockSet) -> Result<(), OverLimit> {
        let max = self.policy.outcomes_max;
        let there = self.remembered(|arguments| *arguments != Arguments::Unseen);
        require(self.has_share(&there, locks.first(), max), OverLimit::Outcomes { max })
    }

    pub(super) fn cancel_room(&self, locks: &LockSet) -> Result<(), OverLimit> {
        let max = self.policy.outcomes_max.div_ceil(64);
        let there = self.remembered(|arguments| *arguments == Arguments::Unseen);
        require(self.has_share(&there, locks.first(), max), OverLimit::Cancels { max })
    }

    /// Leases, and what releases keep closed.
    fn leased(&self) -> Vec<Counted<'_>> {
        let closed = self.delays.iter().filter(|delay| delay.by_release).map(|delay| &delay.lease);
        self.leases
            .iter()
            .chain(closed)
            .flat_map(|lease| each(&lease.terms, network(lease.terms.address)))
            .collect()
    }

    pub(super) fn lease_room_of_caller(&self, terms: &Terms) -> Result<(), OverLimit> {
        let max = self.policy.leases_per_caller_max;
        require(caller_has_room(&self.leased(), terms, max), OverLimit::LeasesOfCaller { max })
    }

    /// Whether each resource of a request has room beside what is there and the request's other resources.
    fn each_has<'a>(
        &self,
        there: &[Counted<'a>],
        terms: &'a Terms,
        room: impl Fn(&[Counted<'_>], &ResourceName) -> bool,
    ) -> bool {
        terms.locks.resources().iter().all(|resource| {
            let others = each(terms, network(self.address)).filter(|(name, ..)| *name != resource);
            let has_room = room(&there.iter().cloned().chain(others).collect::<Vec<_>>(), resource);
            self.reach_if(!has_room && room(there, resource), Path::SeveralOverLimit);
            has_room
        })
    }

    pub(super) fn lease_room(&self, terms: &Terms) -> Result<(), OverLimit> {
        self.lease_room_of_caller(terms)?;
        let (there, max) = (self.leased(), self.policy.leases_per_namespace_max);
        let has_room = self.each_has(&there, terms, |all, name| of_namespace(all, name) < max);
        self.reach_if(
            !has_room && !terms.locks.is_several() && self.leases.is_empty(),
            Path::ClosedCountsAsLease,
        );
        require(has_room, OverLimit::LeasesOfNamespace { max })?;
        let max = self.policy.leases_max;
        let has_room = self.each_has(&there, terms, |all, name| self.has_share(all, name, max));
        require(has_room, OverLimit::Leases { max })
    }

    pub(super) fn waiter_room(&self, terms: &Terms) -> Result<(), OverLimit> {
        let mut there = Vec::new();
        for record in &self.records {
            if let State::Waiting(waiting) = &record.state {
                there.extend(each(&waiting.terms, record.from.clone()));
            }
        }
        let max = self.policy.waiters_per_caller_max;
        require(caller_has_room(&there, terms, max), OverLimit::WaitersOfCaller { max })?;
        let max = self.policy.waiters_per_resource_max;
        let has_room = terms.locks.resources().iter().all(|name| self.queue_length(name) < max);
        require(has_room, OverLimit::WaitersOfResource { max })?;
        let max = self.policy.waiters_per_namespace_max;
        let has_room = self.each_has(&there, terms, |all, name| of_namespace(all, name) < max);
        require(has_room, OverLimit::WaitersOfNamespace { max })?;
        let max = self.policy.waiters_max;
        let has_room = self.each_has(&there, terms, |all, name| self.has_share(all, name, max));
        require(has_room, OverLimit::Waiters { max })?;
        if terms.locks == terms.locks.first().clone().into() {
            // One exclusive lock takes the place of the lease before it.
            return Ok(());
        }
        self.lease_room(terms).inspect_err(|_| self.reach(Path::WaiterOverLeaseLimit))
    }
}
