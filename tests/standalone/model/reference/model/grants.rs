//! Who may have a resource in the reference model, and how leases begin and end.

use super::paths::Path;
use super::{Call, Delay, Lease, Reference, State, Terms, fence};
use kunci_core::event::{ResourceChange, SpanOf};
use kunci_core::reply::{AcquireReply, Grant, LeaseEnd, Repeated, WaitEnd};
use kunci_types::{Attempt, LockMode, LockSet, ResourceName};
use std::collections::VecDeque;

impl Reference {
    /// The modes of a resource's leases and delays, the oldest first.
    pub(super) fn holdings(&self, resource: &ResourceName) -> Vec<LockMode> {
        let delayed = self.delays_of(resource).map(|delay| &delay.lease);
        let mut all: Vec<_> = self.leases_of(resource).chain(delayed).collect();
        all.sort_by_key(|lease| lease.token);
        all.iter().map(|lease| lease.terms.locks.mode()).collect()
    }

    pub(super) fn permits_used(&self, resource: &ResourceName) -> u64 {
        self.holdings(resource).iter().filter_map(|mode| Some(mode.permits()?.count())).sum()
    }

    pub(super) fn fits(&self, resource: &ResourceName, mode: LockMode) -> bool {
        let holdings = self.holdings(resource);
        let are_alike = holdings.iter().all(|other| alike(*other, mode));
        let are_free =
            mode.permits().is_none_or(|asked| self.permits_used(resource) + asked.count() <= asked.total());
        let has_room = (holdings.len() as u64) < self.policy.holders_per_resource_max;
        self.reach_if(are_alike && !are_free, Path::TooFewPermits);
        self.reach_if(are_alike && are_free && !has_room, Path::TooManyHolders);
        are_alike && are_free && has_room
    }

    /// Grants to the first waiters of these resources, for as long as they can be granted. A grant records the path `cause` as
    /// taken.
    pub(super) fn hand_on(&mut self, resources: &[ResourceName], cause: Path) {
        let mut left: VecDeque<_> = resources.iter().cloned().collect();
        while let Some(resource) = left.pop_front() {
            let mut is_second = false;
            while let Some(head) = self.head(&resource).cloned() {
                let locks = &head.terms.locks;
                let can_be_had = |name| self.fits(name, locks.mode()) && self.closure_over(name).is_none();
                let is_first = |name| self.head(name).is_some_and(|first| first.place == head.place);
                if locks.pool().is_some() {
                    let ready = self.ready(&head.terms);
                    self.reach_if(
                        ready.contains(&resource) && ready.len() < locks.count(),
                        Path::PoolKeepsMember,
                    );
                    if !ready.contains(&resource) || ready.len() < locks.count() {
                        break;
                    }
                } else if !locks.resources().iter().all(can_be_had) {
                    break;
                } else if !locks.resources().iter().all(is_first) {
                    self.reach(Path::SeveralNotFirstEverywhere);
                    break;
                }
                if head.until <= self.now {
                    self.reach_if(locks.is_several(), Path::SeveralTimedOutInHandOff);
                    self.leave(&head.terms.request, WaitEnd::TimedOut);
                    left.extend(locks.resources().iter().filter(|other| **other != resource).cloned());
                    continue;
                }
                self.reach(cause);
                self.reach_if(locks.is_several(), Path::SeveralHandedOn);
                self.reach_if(is_second, Path::SecondHead);
                is_second = true;
                let Call::Open { attempt, .. } = head.call else { panic!("a head is attached") };
                let terms = self.chosen(&head.terms);
                self.reach_if(locks.pool().is_some(), Path::PoolHandedOn);
                left.extend(locks.resources().iter().filter(|name| !terms.is_on(name)).cloned());
                let grant = self.grant(terms, attempt, Some(head.since));
                self.answers.push((attempt, AcquireReply::Granted(grant), self.revision));
            }
        }
    }

    /// The members of a pool that are free, open and not needed by an earlier waiter.
    pub(super) fn ready(&self, terms: &Terms) -> Vec<ResourceName> {
        let is_ready = |name: &&ResourceName| {
            self.holdings(name).is_empty()
                && self.closure_over(name).is_none()
                && self.head(name).is_none_or(|first| first.terms.request == terms.request)
        };
        terms.locks.resources().iter().filter(is_ready).cloned().collect()
    }

    /// The terms of a request's lease. Of a pool it gets the ready members from a place on that the revision picks.
    pub(super) fn chosen(&self, terms: &Terms) -> Terms {
        let (members, mut ready) = (terms.locks.resources(), self.ready(terms));
        if terms.locks.pool().is_none() {
            return terms.clone();
        }
        let fraction = (self.revision as u128 * 0x9E37_79B9_7F4A_7C15 % (1 << 64)) >> 32;
        let start = &members[((fraction * members.len() as u128) >> 32) as usize];
        ready.sort_by_key(|name| name < start);
        ready.truncate(terms.locks.count());
        self.reach_if(members.iter().any(|name| self.closure_over(name).is_some()), Path::PoolPassesClosed);
        self.reach_if(
            self.waiting().any(|other| {
                other.terms.request != terms.request && members.iter().any(|name| other.terms.is_on(name))
            }),
            Path::PoolBesideWaiter,
        );
        Terms { locks: LockSet::chosen(ready).unwrap(), ..terms.clone() }
    }

    /// Serves every queue from the name `text` on. This does nothing to a queue whose resource hasn't changed.
    pub(super) fn hand_on_from(&mut self, text: &str, cause: Path) {
        let mut names: Vec<_> =
            self.waiting().flat_map(|waiting| waiting.terms.locks.resources()).cloned().collect();
        names.retain(|name| name.as_str() >= text);
        names.sort();
        self.hand_on(&names, cause);
    }

    /// Grants a request that has a record.
    pub(super) fn grant(&mut self, terms: Terms, attempt: Attempt, waited_since: Option<u64>) -> Grant {
        let (token, epoch) = self.announce(&terms, waited_since);
        let hold_until = self.now + self.policy.total_hold_ms_max;
        let until = hold_until.min(self.now + terms.ttl);
        let unseen = Some((attempt, self.term));
        self.begin(Lease {
            terms,
            token,
            epoch,
            since: self.now,
            first_since: self.now,
            until,
            hold_until,
            unseen,
            graced: false,
        })
    }

    /// Makes the events of a grant, and returns its token and its epoch.
    pub(super) fn announce(&mut self, terms: &Terms, waited_since: Option<u64>) -> (u64, u64) {
        let (token, resource) = (self.revision + 1, terms.locks.first());
        let oldest = self.leases_of(resource).next();
        let epoch = oldest.map_or(token, |other| other.epoch);
        self.reach_if(oldest.is_some_and(|other| other.token != epoch), Path::EpochOutlivesItsLease);
        self.reach_if(oldest.is_none() && self.delays_of(resource).next().is_some(), Path::NewRunBesideDelay);
        let change =
            ResourceChange::Granted { token: fence(token), fence_epoch: fence(epoch), ttl_ms: terms.ttl };
        self.happened(terms, &change, waited_since.map(|since| (since, SpanOf::Wait(WaitEnd::Granted))));
        (token, epoch)
    }

    pub(super) fn begin(&mut self, lease: Lease) -> Grant {
        self.record_mut(&lease.terms.request).state = State::Granted;
        self.record_mut(&lease.terms.request).first = lease.terms.locks.first().clone();
        let grant = self.show(&lease, Repeated::No);
        self.granted.push(lease.clone());
        self.leases.push(lease);
        grant
    }

    pub(super) fn show(&self, lease: &Lease, repeated: Repeated) -> Grant {
        Grant {
            lease_id: lease.terms.id,
            token: fence(lease.token),
            fence_epoch: fence(lease.epoch),
            mode: lease.terms.locks.mode(),
            remaining_ms: lease.until - self.now,
            ttl_ms: lease.terms.ttl,
            repeated,
            session: None,
            chosen: lease.terms.locks.chosen_members().cloned(),
            scheduled: None,
        }
    }

    /// Ends a lease, leaves its delay if it has one, and serves the waiters of its resources unless the lease is transferred.
    pub(super) fn end(&mut self, lease: &Lease, change: &ResourceChange) {
        let (how, delay) = match change {
            ResourceChange::Released { closed_ms, .. } => (LeaseEnd::Released, closed_ms.unwrap_or(0)),
            ResourceChange::Expired { .. } => (LeaseEnd::Expired, lease.terms.delay),
            ResourceChange::Forced { closed_ms, .. } => {
                (LeaseEnd::Forced, closed_ms.unwrap_or(lease.terms.delay))
            }
            ResourceChange::Abandoned { .. } => (LeaseEnd::Abandoned, 0),
            ResourceChange::Transferred { .. } => (LeaseEnd::Transferred, 0),
            other => panic!("{other:?} ends no lease"),
        };
        self.leases.retain(|other| other.token != lease.token);
        self.happened(&lease.terms, change, Some((lease.since, SpanOf::Lease(how))));
        self.record_mut(&lease.terms.request).state =
            State::Ended { at: self.now, how, token: lease.token, id: lease.terms.id };
        if delay > 0 {
            self.reach_if(lease.terms.locks.is_several(), Path::DelayOfSeveral);
            let by_release = how == LeaseEnd::Released;
            let waits = matches!(change, ResourceChange::Forced { closed_ms: Some(_), .. });
            let works_until = if waits { lease.until } else { 0 };
            self.delays.push(Delay {
                lease: lease.clone(),
                until: self.now + delay,
                by_release,
                day_end: self.time_of_day().filter(|_| by_release).map(|at| at + delay + 1_000),
                works_until,
            });
        }
        if how != LeaseEnd::Transferred {
            self.hand_on(lease.terms.locks.resources(), Path::AfterLease);
        }
    }
}

/// Whether both are shared, or both are permits of one total.
pub(super) fn alike(one: LockMode, other: LockMode) -> bool {
    let total = |mode: LockMode| Some(mode.permits()?.total());
    !one.is_exclusive() && !other.is_exclusive() && total(one) == total(other)
}
