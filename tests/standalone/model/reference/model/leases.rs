//! The commands about a current lease in the reference model.

use super::paths::Path;
use super::{Arguments, Delay, Lease, Record, Reference, State, Terms, fence};
use kunci_core::RequestKey;
use kunci_core::command::{Abandon, ForceRelease, Handover, Proof, Release, Renewal, Transfer};
use kunci_core::event::{EventKind, ResourceChange};
use kunci_core::reply::{
    AbandonReply, AcquireRefusal, ForceReleaseReply, Grant, HoldLimit, LeaseEnd, NotHolder, Obstacle,
    ReleaseReply, RenewReply, Repeated, TransferReply,
};
use kunci_types::{RequestId, ResourceName, ResourceScope, Ttl};

impl Reference {
    /// The index in `leases` of the lease that `proof` identifies.
    fn prove(&self, resource: &ResourceName, proof: &Proof) -> Result<usize, NotHolder> {
        if matches!(proof, Proof::OwnerToken { .. }) && !self.policy.owner_token_proof {
            return Err(NotHolder::ProofNotAllowed);
        }
        let current =
            self.leases.iter().position(|lease| lease.terms.is_on(resource) && proves(proof, lease));
        current.ok_or_else(|| {
            self.records
                .iter()
                .filter(|record| record.is_named_by(resource))
                .find_map(|record| match (&record.state, proof) {
                    (State::Ended { how, id, .. }, Proof::LeaseId(shown)) if id == shown => Some(*how),
                    (State::Ended { how, token: ended, .. }, Proof::OwnerToken { caller, token, .. })
                        if *ended == token.get() && record.caller == *caller =>
                    {
                        Some(*how)
                    }
                    _ => None,
                })
                .or(self.awaited(resource, proof).map(|_| LeaseEnd::Forced))
                .map_or(NotHolder::UnknownLease, NotHolder::Ended)
        })
    }

    /// The forced lease with this proof, if its holder may still work.
    fn awaited(&self, resource: &ResourceName, proof: &Proof) -> Option<Lease> {
        let mut awaited = self.delays_of(resource).filter(|delay| delay.works_until > self.now);
        awaited.find(|delay| proves(proof, &delay.lease)).map(|delay| delay.lease.clone())
    }

    /// Leaves only the lock-delay of a forced lease, from now on.
    fn stop_awaiting(&mut self, lease: &Lease) {
        self.delays.retain(|delay| delay.lease.token != lease.token);
        if lease.terms.delay > 0 {
            let until = self.now + lease.terms.delay;
            self.delays.push(Delay {
                lease: lease.clone(),
                until,
                by_release: false,
                day_end: None,
                works_until: 0,
            });
        }
        self.hand_on(lease.terms.locks.resources(), Path::AfterLease);
    }

    fn let_go(&mut self, release: &Release) {
        let Some(lease) = self.awaited(&release.resource, &release.proof) else { return };
        self.reach(Path::ForcedLetsGo);
        for resource in lease.terms.locks.resources().iter().filter(|_| lease.terms.delay == 0) {
            self.happened_kind(EventKind::Opened {
                scope: ResourceScope::Resource(resource.clone()),
                id: None,
            });
        }
        self.stop_awaiting(&lease);
    }

    pub(super) fn hold_limit(&self, lease: &Lease) -> u64 {
        if self.level < 9 { lease.hold_until } else { lease.first_since + self.policy.total_hold_ms_max }
    }

    pub(super) fn renew(&mut self, renewal: &Renewal) -> RenewReply {
        let at = match self.prove(&renewal.resource, &renewal.proof) {
            Ok(at) => at,
            Err(why) => return RenewReply::NotHolder(why),
        };
        if let Some(ttl) = renewal.ttl
            && let Err(out_of_policy) = self.policy.check_ttl(ttl)
        {
            return RenewReply::OutOfPolicy(out_of_policy);
        }
        let hold_until = self.hold_limit(&self.leases[at]);
        self.reach_if(hold_until != self.leases[at].hold_until, Path::RenewedUnderOtherLimit);
        let lease = &mut self.leases[at];
        let ttl = renewal.ttl.map_or(lease.terms.ttl, Ttl::as_ms);
        let wanted = self.now + ttl;
        let until = lease.until.max(wanted.min(hold_until));
        if until <= self.now {
            return RenewReply::NotHolder(NotHolder::Ended(LeaseEnd::Expired));
        }
        lease.hold_until = hold_until;
        if wanted <= lease.hold_until || until > lease.until {
            lease.graced = false;
        }
        lease.until = until;
        lease.terms.ttl = ttl;
        lease.unseen = None;
        let hold_limit = if wanted > lease.hold_until { HoldLimit::Reached } else { HoldLimit::NotReached };
        let queues = self.leases[at].terms.locks.resources().iter().map(|name| self.queue_length(name));
        RenewReply::Renewed {
            remaining_ms: until - self.now,
            hold_limit,
            queue_length: queues.max().unwrap(),
        }
    }

    pub(super) fn release(&mut self, release: &Release) -> ReleaseReply {
        let lease = match self.prove(&release.resource, &release.proof) {
            Ok(at) => self.leases[at].clone(),
            Err(NotHolder::Ended(LeaseEnd::Released)) => return ReleaseReply::Released(Repeated::Yes),
            Err(why @ NotHolder::Ended(LeaseEnd::Forced)) => {
                self.let_go(release);
                return ReleaseReply::NotHolder(why);
            }
            Err(why) => return ReleaseReply::NotHolder(why),
        };
        self.reach_if(*lease.terms.locks.first() != release.resource, Path::SeveralByLaterResource);
        let mut closed_ms = None;
        if let Some(close_for) = release.close_for {
            if let Err(out_of_policy) = self.policy.check_close(close_for) {
                self.reach(Path::CloseOutOfPolicy);
                return ReleaseReply::OutOfPolicy(out_of_policy);
            }
            let passed = self.now - lease.since + self.missed_since(lease.token);
            closed_ms = close_for.as_ms().checked_sub(passed).filter(|ms| *ms > 0);
            self.reach(if closed_ms.is_some() { Path::StaysClosed } else { Path::HeldLongEnough });
        }
        self.end(&lease, &ResourceChange::Released { token: fence(lease.token), closed_ms, run: None });
        ReleaseReply::Released(Repeated::No)
    }

    pub(super) fn abandon(&mut self, abandon: &Abandon) -> AbandonReply {
        let unseen = Some((abandon.attempt, self.term));
        let lease = self.leases.iter().find(|it| it.terms.request == abandon.request && it.unseen == unseen);
        let Some(lease) = lease.cloned() else { return AbandonReply::Stale };
        self.end(&lease, &ResourceChange::Abandoned { token: fence(lease.token) });
        AbandonReply::Abandoned
    }

    pub(super) fn force(&mut self, force: &ForceRelease) -> ForceReleaseReply {
        let forced = |closed_ms| ResourceChange::Forced {
            token: force.token,
            reason: force.reason.clone(),
            closed_ms,
        };
        let waits = force.handover == Handover::AfterHolder;
        let delay =
            self.delays_of(&force.resource).find(|delay| delay.lease.token == force.token.get()).cloned();
        if let Some(Delay { lease, .. }) =
            delay.filter(|delay| !delay.by_release && (waits || delay.works_until > self.now))
        {
            if !waits {
                self.happened(&lease.terms, &forced(None), None);
                self.stop_awaiting(&lease);
            }
            return ForceReleaseReply::Forced { owner: lease.terms.owner };
        }
        let Some(held_by) = self.held_by(&force.resource) else { return ForceReleaseReply::NotHeld };
        let lease = self.leases_of(&force.resource).find(|lease| lease.token == force.token.get()).cloned();
        let Some(lease) = lease else { return ForceReleaseReply::OtherToken { held_by } };
        self.reach_if(waits, Path::ForcedWaits);
        self.end(&lease, &forced(waits.then(|| lease.until - self.now + lease.terms.delay)));
        ForceReleaseReply::Forced { owner: lease.terms.owner }
    }

    pub(super) fn transfer(&mut self, transfer: &Transfer) -> TransferReply {
        let granted = match self.record(&key(transfer)) {
            Some(record) => self.transfer_again(&record, transfer),
            None => match self.prove(&transfer.resource, &Proof::LeaseId(transfer.lease_id)) {
                Ok(at) => self.pass_on(&self.leases[at].clone(), transfer),
                Err(why) => return TransferReply::NotHolder(why),
            },
        };
        granted.map_or_else(TransferReply::Refused, TransferReply::Granted)
    }

    fn transfer_again(&mut self, record: &Record, transfer: &Transfer) -> Result<Grant, AcquireRefusal> {
        let is_named = match record.state {
            State::Granted => record.locks.resources().contains(&transfer.resource),
            _ => record.is_named_by(&transfer.resource),
        };
        if record.arguments != arguments(transfer) || !is_named {
            self.reach(Path::TransferReused);
            return Err(AcquireRefusal::RequestIdReused);
        }
        if let State::Ended { how, token, .. } = record.state {
            self.reach(Path::TransferRepeatedLate);
            return Err(AcquireRefusal::LeaseEnded { how, token: fence(token) });
        }
        self.reach(Path::TransferRepeated);
        Ok(self.grant_again(&record.request))
    }

    fn pass_on(&mut self, old: &Lease, transfer: &Transfer) -> Result<Grant, AcquireRefusal> {
        let locks = &old.terms.locks;
        if let Some(ttl) = transfer.ttl {
            self.policy.check_ttl(ttl).map_err(AcquireRefusal::OutOfPolicy)?;
        }
        for resource in locks.resources() {
            if let Some(closure) = self.closure_over(resource) {
                self.reach(Path::TransferClosed);
                return Err(AcquireRefusal::Blocked {
                    resource: resource.clone(),
                    by: Obstacle::Closed(closure),
                });
            }
        }
        let terms = Terms {
            request: key(transfer),
            caller: transfer.to_caller.clone(),
            owner: transfer.to_owner.clone(),
            ttl: transfer.ttl.map_or(old.terms.ttl, Ttl::as_ms),
            id: transfer.new_lease_id,
            from: super::network(self.address),
            address: self.address,
            ..old.terms.clone()
        };
        let room = if terms.caller == old.terms.caller { Ok(()) } else { self.room_of_recipient(&terms) };
        self.reach_if(room.is_err(), Path::TransferOverLimit);
        room.and(self.byte_room(&terms, terms.lease_bytes())).map_err(AcquireRefusal::OverLimit)?;

        self.end(old, &ResourceChange::Transferred { token: fence(old.token), to: terms.owner.clone() });
        self.remember(&terms, arguments(transfer), State::Granted);
        let (token, epoch) = self.announce(&terms, None);
        let (wanted, hold_until) = (self.now + terms.ttl, self.hold_limit(old));
        let until = wanted.min(hold_until.max(old.until));
        self.reach_if(locks.is_several(), Path::TransferOfSeveral);
        self.reach_if(epoch != token, Path::TransferBesideOthers);
        self.reach_if(self.head(locks.first()).is_some(), Path::TransferPastQueue);
        self.reach_if(until < wanted, Path::TransferAtHoldLimit);
        // A lease at its total-hold limit gets no new failover grace, or leader changes could keep it alive for ever.
        let graced = old.graced && wanted > hold_until;
        Ok(self.begin(Lease {
            terms,
            token,
            epoch,
            since: self.now,
            first_since: if self.level < 9 { self.now } else { old.first_since },
            until,
            hold_until,
            unseen: None,
            graced,
        }))
    }
}

fn proves(proof: &Proof, lease: &Lease) -> bool {
    match proof {
        Proof::LeaseId(id) => lease.terms.id == *id,
        Proof::OwnerToken { caller, owner, token } => {
            lease.terms.caller == *caller && lease.terms.owner == *owner && lease.token == token.get()
        }
    }
}

fn key(transfer: &Transfer) -> RequestKey {
    let id = format!("{} {:x}", transfer.request_id, u128::from_be_bytes(*transfer.lease_id.as_bytes()));
    RequestKey::new(&transfer.to_caller, &RequestId::from_log(&id))
}

fn arguments(transfer: &Transfer) -> Arguments {
    Arguments::Transfer(transfer.to_owner.clone(), transfer.ttl)
}
