//! The limits of the policy in the reference model. Usage is counted from scratch for each request.

use super::paths::Path;
use super::{Arguments, From, Reference, State, Terms, network};
use kunci_core::reply::OverLimit;
use kunci_types::{Caller, LockSet, ResourceName};

/// A lease or waiter that counts against a limit: its resource, its caller and its client's network.
type Counted<'a> = (&'a ResourceName, &'a Caller, From);

fn each(terms: &Terms, from: From) -> impl Iterator<Item = Counted<'_>> {
    terms
        .locks
        .resources()
        .iter()
        .take(terms.locks.count())
        .map(move |name| (name, &terms.caller, from.clone()))
}

fn of_namespace(there: &[Counted<'_>], resource: &ResourceName) -> u64 {
    there.iter().filter(|(name, ..)| name.namespace() == resource.namespace()).count() as u64
}

fn caller_has_room(there: &[Counted<'_>], terms: &Terms, max: u64) -> bool {
    let of_caller = there.iter().filter(|(_, caller, _)| **caller == terms.caller).count();
    terms.caller.proven().is_none() || (of_caller + terms.locks.count()) as u64 <= max
}

fn require(has_room: bool, limit: OverLimit) -> Result<(), OverLimit> {
    if has_room { Ok(()) } else { Err(limit) }
}

/// A record that counts against the byte limit: its resource, its client's network and its bytes.
type Weighed<'a> = (&'a ResourceName, &'a From, u64);

const OUTCOME_BYTES: u64 = 128;

/// Whether a new record fits: with it, neither its namespace nor its network may use more bytes than were free before it.
fn has_bytes(there: &[Weighed<'_>], (resource, own, bytes): Weighed<'_>, max: u64) -> bool {
    let sum = |which: &dyn Fn(&ResourceName, &From) -> bool| -> u64 {
        there.iter().filter(|(name, from, _)| which(name, from)).map(|(.., bytes)| bytes).sum()
    };
    let of_namespace = sum(&|name, _| name.namespace() == resource.namespace());
    let of_network = sum(&|_, from| from.is_some() && from == own);
    of_namespace.max(of_network) + bytes + sum(&|_, _| true) <= max
}

impl Terms {
    fn weighing(&self, bytes: u64) -> Weighed<'_> {
        (self.locks.first(), &self.from, bytes)
    }

    pub(super) fn lease_bytes(&self) -> u64 {
        let mut bytes = 352 + self.request.byte_count() + self.owner.as_str().len();
        bytes += self.metadata.iter().map(|metadata| metadata.as_str().len()).sum::<usize>();
        bytes += 416 * self.locks.count();
        bytes += self.locks.resources().iter().map(|name| 3 * name.as_str().len()).sum::<usize>();
        bytes += if self.locks.mode().is_exclusive() { 0 } else { 1_152 };
        bytes as u64 + OUTCOME_BYTES
    }

    pub(super) fn waiter_bytes(&self) -> u64 {
        let count = self.locks.resources().len() as u64;
        self.lease_bytes() + self.locks.pool().map_or(832 * count, |_| 3 * 832 + 384 * count)
    }
}

impl Reference {
    /// Whether one more fits into what all share: a namespace, and a network, may have as much as is left for the others.
    fn has_share(&self, there: &[Counted<'_>], resource: &ResourceName, max: u64) -> bool {
        let left = max.saturating_sub(there.len() as u64);
        let own = network(self.address);
        let of_network = there.iter().filter(|(.., from)| from.is_some() && *from == own).count();
        of_namespace(there, resource) < left && (of_network as u64) < left
    }

    /// All that counts for `state_bytes_max`.
    fn weighed(&self) -> Vec<Weighed<'_>> {
        let leases = self.leases.iter().map(|lease| lease.terms.weighing(lease.terms.lease_bytes()));
        let delays = self.delays.iter().map(|delay| &delay.lease.terms);
        let delays = delays.map(|terms| terms.weighing(terms.lease_bytes() - OUTCOME_BYTES));
        let ended_bytes = if self.level < 8 { OUTCOME_BYTES } else { 64 };
        let requests = self.records.iter().filter(|record| record.arguments != Arguments::Unseen);
        let requests = requests.filter_map(|record| match &record.state {
            State::Waiting(waiting) => Some(waiting.terms.weighing(waiting.terms.waiter_bytes())),
            _ => record.ended_at().map(|_| (&record.first, &record.from, ended_bytes)),
        });
        leases.chain(delays).chain(requests).collect()
    }

    /// From level 8 on, each network with an ended request counts for the total, and for nobody's share.
    fn network_bytes(&self) -> u64 {
        let ended =
            self.records.iter().filter(|one| one.arguments != Arguments::Unseen && one.ended_at().is_some());
        let networks = std::collections::BTreeSet::from_iter(ended.filter_map(|record| record.from.as_ref()));
        if self.level < 8 { 0 } else { 64 * networks.len() as u64 }
    }

    pub(crate) fn state_bytes(&self) -> u64 {
        self.weighed().iter().map(|(.., bytes)| bytes).sum::<u64>() + self.network_bytes()
    }

    pub(super) fn byte_room(&self, terms: &Terms, bytes: u64) -> Result<(), OverLimit> {
        let max = self.policy.state_bytes_max;
        let has_room = has_bytes(&self.weighed(), terms.weighing(bytes + self.network_bytes()), max);
        self.reach_if(!has_room, Path::OverBytes);
        self.reach_if(!has_room && !self.delays.is_empty(), Path::OverBytesBesideDelay);
        require(has_room, OverLimit::StateBytes { max })
    }

    pub(super) fn cancel_room(&self, locks: &LockSet) -> Result<(), OverLimit> {
        let max = OUTCOME_BYTES.max(self.policy.state_bytes_max / 64);
        let cancels = self.records.iter().filter(|record| record.arguments == Arguments::Unseen);
        let there: Vec<_> =
            cancels.map(|record| (record.locks.first(), &record.from, OUTCOME_BYTES)).collect();
        let has_room = has_bytes(&there, (locks.first(), &network(self.address), OUTCOME_BYTES), max);
        require(has_room, OverLimit::CancelBytes { max })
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

    /// From level 2 on, a transfer fills at most half of its recipient's limit.
    pub(super) fn room_of_recipient(&self, terms: &Terms) -> Result<(), OverLimit> {
        if self.level < 2 {
            return self.lease_room_of_caller(terms);
        }
        let max = self.policy.leases_per_caller_max;
        require(caller_has_room(&self.leased(), terms, max - max / 2), OverLimit::TransfersToCaller { max })
    }

    /// Whether each resource of a request has room beside what is there and the request's other resources.
    fn each_has<'a>(
        &self,
        there: &[Counted<'a>],
        terms: &'a Terms,
        room: impl Fn(&[Counted<'_>], &ResourceName) -> bool,
    ) -> bool {
        terms.locks.resources().iter().take(terms.locks.count()).all(|resource| {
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
        let has_room = match terms.locks.pool().map_or(0, |pool| self.waiting_for(pool).count() as u64) {
            0 => terms.locks.resources().iter().all(|name| self.queue_length(name) < max),
            alike => alike < max,
        };
        require(has_room, OverLimit::WaitersOfResource { max })?;
        let max = self.policy.waiters_per_namespace_max;
        let has_room = self.each_has(&there, terms, |all, name| of_namespace(all, name) < max);
        require(has_room, OverLimit::WaitersOfNamespace { max })?;
        let max = self.policy.waiters_max;
        let has_room = self.each_has(&there, terms, |all, name| self.has_share(all, name, max));
        require(has_room, OverLimit::Waiters { max })?;
        if !terms.locks.is_several() && terms.locks.mode().is_exclusive() {
            // A waiter for one exclusive lock only replaces the lease before it, so it needs no room for another lease.
            return Ok(());
        }
        self.lease_room(terms).inspect_err(|_| self.reach(Path::WaiterOverLeaseLimit))
    }
}
