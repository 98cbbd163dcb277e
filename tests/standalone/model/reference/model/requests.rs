//! Acquire, cancel and detach in the reference model.

use super::grants::alike;
use super::paths::Path;
use super::{Arguments, Call, Record, Reference, State, Terms, Waiting, fence, network};
use kunci_core::RequestKey;
use kunci_core::command::{Acquire, Cancel, Departure, Detach, RequestIdFrom};
use kunci_core::event::ResourceChange;
use kunci_core::reply::{
    AcquireRefusal, AcquireReply, CancelReply, DetachReply, Grant, Obstacle, Repeated, WaitEnd,
};
use kunci_types::{Attempt, LockMode, LockSet, ResourceName, Ttl, Wait};

impl Reference {
    pub(super) fn acquire(&mut self, acquire: &Acquire) -> Result<AcquireReply, AcquireRefusal> {
        let request = RequestKey::new(&acquire.caller, &acquire.request_id);
        let Some(record) = self.record(&request) else { return self.acquire_new(request, acquire) };
        let is_same = if record.arguments == Arguments::Unseen {
            self.reach_if(acquire.locks.is_several(), Path::SeveralCancelledBeforehand);
            acquire.locks.resources().contains(record.locks.first())
        } else {
            record.locks == acquire.locks && record.arguments == arguments(acquire)
        };
        match record.state {
            _ if !is_same => Err(AcquireRefusal::RequestIdReused),
            State::Granted => {
                self.reach_if(acquire.locks.pool().is_some(), Path::PoolRepeated);
                Ok(AcquireReply::Granted(self.grant_again(&request)))
            }
            State::Ended { how, token, .. } => Err(AcquireRefusal::LeaseEnded { how, token: fence(token) }),
            State::TimedOut { .. } => Err(AcquireRefusal::TimedOut(Repeated::Yes)),
            State::Cancelled { .. } => Err(AcquireRefusal::Cancelled(Repeated::Yes)),
            State::Waiting(waiting) => Ok(self.come_back(&waiting, acquire.attempt)),
        }
    }

    pub(super) fn grant_again(&mut self, request: &RequestKey) -> Grant {
        let at = self.leases.iter().position(|lease| lease.terms.request == *request).unwrap();
        self.leases[at].unseen = None;
        self.show(&self.leases[at], Repeated::Yes)
    }

    fn come_back(&mut self, waiting: &Waiting, attempt: Attempt) -> AcquireReply {
        if let Call::Open { attempt: older, .. } = waiting.call
            && older != attempt
        {
            self.answers.push((older, AcquireReply::Refused(AcquireRefusal::Superseded), self.revision));
        }
        self.waiting_of(&waiting.terms.request).terms.address = self.address;
        self.waiting_of(&waiting.terms.request).call = Call::Open { attempt, term: self.term };
        self.hand_on(waiting.terms.locks.resources(), Path::AfterReturn);
        let granted = self.answers.iter().position(|(answered, ..)| *answered == attempt);
        granted.map_or(AcquireReply::Queued, |at| self.answers.remove(at).1)
    }

    fn acquire_new(
        &mut self,
        request: RequestKey,
        acquire: &Acquire,
    ) -> Result<AcquireReply, AcquireRefusal> {
        let Acquire { locks, attempt, .. } = acquire;
        let ttl = acquire.ttl.map_or(self.policy.ttl_ms_default, Ttl::as_ms);
        self.policy.check_ttl(Ttl::from_ms(ttl)).map_err(AcquireRefusal::OutOfPolicy)?;
        if self.level < 9 {
            self.policy.check_wait(acquire.wait).map_err(AcquireRefusal::OutOfPolicy)?;
        }
        self.policy.check_lock_delay(acquire.lock_delay).map_err(AcquireRefusal::OutOfPolicy)?;
        if let Some(in_force) = self.other_mode(locks) {
            return Err(AcquireRefusal::OtherMode { in_force });
        }
        let terms = Terms {
            from: network(self.address),
            request,
            caller: acquire.caller.clone(),
            locks: locks.clone(),
            owner: acquire.owner.clone(),
            ttl,
            delay: acquire.lock_delay.as_ms(),
            metadata: acquire.metadata.clone(),
            id: acquire.lease_id,
            server_made: acquire.request_id_from == RequestIdFrom::Server,
            address: self.address,
        };
        match (self.blocked(&terms), acquire.wait) {
            (None, _) => {
                let chosen = self.chosen(&terms);
                self.lease_room(&chosen)
                    .and(self.byte_room(&chosen, chosen.lease_bytes()))
                    .map_err(AcquireRefusal::OverLimit)?;
                self.remember(&terms, arguments(acquire), State::Granted);
                Ok(AcquireReply::Granted(self.grant(chosen, *attempt, None)))
            }
            (Some((resource, by)), Wait::Try) => {
                self.reach_if(matches!(by, Obstacle::Closed(_)), Path::TryClosed);
                self.reach_if(matches!(by, Obstacle::LockDelay { .. }), Path::TryDelayed);
                self.reach_if(matches!(by, Obstacle::WaitersAhead { .. }), Path::TryWaitersAhead);
                Err(AcquireRefusal::Blocked { resource, by })
            }
            (Some(_), Wait::UpToMs(wait)) => {
                self.waiter_room(&terms)
                    .and(self.byte_room(&terms, terms.waiter_bytes()))
                    .map_err(AcquireRefusal::OverLimit)?;
                let (place, call) = (self.revision + 1, Call::Open { attempt: *attempt, term: self.term });
                self.happened(&terms, &ResourceChange::Queued, None);
                let waiting = Waiting {
                    terms: terms.clone(),
                    place,
                    since: self.now,
                    until: self.now + wait.min(1 << 52),
                    call,
                };
                self.remember(&terms, arguments(acquire), State::Waiting(Box::new(waiting)));
                Ok(AcquireReply::Queued)
            }
        }
    }

    /// The first resource that a new request can't have. Of a pool, a closed member is named last.
    fn blocked(&self, terms: &Terms) -> Option<(ResourceName, Obstacle)> {
        let locks = &terms.locks;
        let mut all = locks
            .resources()
            .iter()
            .filter_map(|name| Some((name.clone(), self.obstacle(name, locks.mode())?)));
        match locks.pool() {
            None => all.next(),
            Some(_) if self.ready(terms).len() >= locks.count() => None,
            Some(_) => all.min_by_key(|(_, by)| matches!(by, Obstacle::Closed(_))),
        }
    }

    pub(super) fn remember(&mut self, terms: &Terms, arguments: Arguments, state: State) {
        let Terms { request, caller, locks, .. } = terms.clone();
        let (first, from) = (locks.first().clone(), network(self.address));
        self.records.push(Record { request, caller, locks, first, from, arguments, state });
    }

    fn other_mode(&self, locks: &LockSet) -> Option<LockMode> {
        let (resource, mode) = (locks.first(), locks.mode());
        let is_other =
            |other: &LockMode| !mode.is_exclusive() && !other.is_exclusive() && !alike(mode, *other);
        let held = self.holdings(resource).into_iter().find(is_other);
        let waits = self.waiters(resource).map(|waiting| waiting.terms.locks.mode()).find(is_other);
        self.reach_if(held.is_some(), Path::OtherModeHeld);
        self.reach_if(held.is_none() && waits.is_some(), Path::OtherModeWaits);
        held.or(waits)
    }

    fn obstacle(&self, resource: &ResourceName, mode: LockMode) -> Option<Obstacle> {
        if let Some(closure) = self.closure_over(resource) {
            return Some(Obstacle::Closed(closure));
        }
        if self.fits(resource, mode) {
            self.head(resource)?;
            self.reach_if(self.held_by(resource).is_some(), Path::FitsBehindWaiter);
        }
        Some(match (self.held_by(resource), self.delay_left(resource)) {
            (Some(held_by), _) => Obstacle::Held(held_by),
            (None, Some(remaining_ms)) => Obstacle::LockDelay {
                remaining_ms,
                is_released: self.delays_of(resource).all(|delay| delay.by_release),
            },
            (None, None) => Obstacle::WaitersAhead { queue_length: self.queue_length(resource) },
        })
    }

    pub(super) fn cancel(&mut self, cancel: &Cancel) -> CancelReply {
        let request = RequestKey::new(&cancel.caller, &cancel.request_id);
        let Some(record) = self.record(&request) else {
            let locks = LockSet::from(cancel.resource.clone());
            if let Err(limit) = self.cancel_room(&locks) {
                return CancelReply::OverLimit(limit);
            }
            self.records.push(Record {
                request,
                caller: cancel.caller.clone(),
                locks,
                first: cancel.resource.clone(),
                from: network(self.address),
                arguments: Arguments::Unseen,
                state: State::Cancelled { at: self.now },
            });
            return CancelReply::Cancelled(Repeated::No);
        };
        match record.state {
            _ if !record.is_named_by(&cancel.resource) => CancelReply::RequestIdReused,
            State::Waiting(_) => {
                self.wait_over(&request, WaitEnd::Cancelled);
                CancelReply::Cancelled(Repeated::No)
            }
            State::Granted => {
                let grant = self.grant_again(&request);
                let is_other = grant.chosen.as_ref().is_some_and(|got| !got.contains(&cancel.resource));
                self.reach_if(is_other, Path::PoolCancelledByOtherMember);
                CancelReply::Granted(grant)
            }
            State::Ended { how, token, .. } => CancelReply::LeaseEnded { how, token: fence(token) },
            State::TimedOut { .. } | State::Cancelled { .. } => CancelReply::Cancelled(Repeated::Yes),
        }
    }

    pub(super) fn detach(&mut self, detach: &Detach) -> DetachReply {
        if let Some(lease) = self.leases.iter().find(|lease| lease.terms.request == detach.request) {
            return match lease.unseen {
                Some((attempt, _)) if attempt == detach.attempt => {
                    DetachReply::Granted(self.show(lease, Repeated::No))
                }
                _ => DetachReply::Stale,
            };
        }
        let Some(Record { state: State::Waiting(waiting), .. }) = self.record(&detach.request) else {
            return DetachReply::Stale;
        };
        if !matches!(waiting.call, Call::Open { attempt, .. } if attempt == detach.attempt) {
            return DetachReply::Stale;
        }
        let ahead = |name| self.waiters(name).filter(|other| other.place < waiting.place).count() as u64;
        let position = match waiting.terms.locks.pool() {
            Some(pool) => self.waiting_for(pool).filter(|other| other.place <= waiting.place).count() as u64,
            None => waiting.terms.locks.resources().iter().map(ahead).max().unwrap() + 1,
        };
        if detach.departure == Departure::Answered {
            self.waiting_of(&detach.request).terms.server_made = false;
        }
        self.detach_waiter(&detach.request);
        self.hand_on(waiting.terms.locks.resources(), Path::AfterDetach);
        if waiting.terms.server_made && detach.departure == Departure::Lost {
            return DetachReply::Dropped;
        }
        DetachReply::Detached { position }
    }
}

fn arguments(acquire: &Acquire) -> Arguments {
    Arguments::Acquire(acquire.ttl, acquire.lock_delay, acquire.metadata.clone())
}
