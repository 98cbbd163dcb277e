//! Draws the commands of kunci's own clients.

use super::history::RandomHistory;
use kunci_core::command::{
    Abandon, Acquire, Cancel, Command, Departure, Detach, ForceRelease, Handover, LeaseLasts, Proof, Release,
    Renew, Renewal, RequestIdFrom, Transfer,
};
use kunci_core::session::{BeginSession, SessionClaim, SessionCommand};
use kunci_core::{FeatureLevel, RequestKey};
use kunci_types::{
    Attempt, Caller, CloseFor, LeaseId, LockDelay, LockMode, LockSet, Owner, Permits, Reason, RequestId,
    ResourceName, SecretHash, Wait,
};
use std::collections::BTreeSet;

impl RandomHistory {
    /// A new request, or a retry, which may come to another cell and name another session.
    pub(super) fn acquire(&self, at: usize) -> Option<Command> {
        let random = &self.random;
        let (lease_id, attempt) = (self.new_lease_id(), Attempt::new(random.unique()));
        if random.one_in(5) {
            let earlier = random.recent(&self.memory.acquires)?.clone();
            let session = if random.one_in(3) {
                earlier.session.and_then(|_| self.session(at))
            } else {
                earlier.session
            };
            return Some(Command::Acquire(Acquire { lease_id, attempt, session, job: None, ..earlier }));
        }
        let permits = |text| LockMode::Permits(Permits::parse(text).unwrap());
        let (count, mode) = random.one_of([
            (1, LockMode::Exclusive),
            (1, LockMode::Exclusive),
            (1, LockMode::Exclusive),
            (3, LockMode::Exclusive),
            (1, LockMode::Shared),
            (1, permits(random.one_of(["1/3", "2/3"]))),
        ]);
        let names = BTreeSet::from_iter(random.several(count, || random.name()));
        let ((caller, owner), session) = (self.client(), self.session(at).filter(|_| random.one_in(2)));
        let is_until_released = session.is_none() && random.one_in(12);
        let has_pools = self.table(at).feature_level() >= FeatureLevel::POOLS;
        let any = (has_pools && count > 1 && random.one_in(2)).then(|| 1 + random.below(names.len() as u64));
        Some(Command::Acquire(Acquire {
            locks: LockSet::asked(names.into_iter().collect(), mode, any).unwrap(),
            caller,
            owner,
            request_id: self.new_request_id(),
            lasts: if is_until_released { LeaseLasts::UntilReleased } else { LeaseLasts::ForTtl },
            job: None,
            request_id_from: if random.one_in(8) { RequestIdFrom::Server } else { RequestIdFrom::Client },
            ttl: (session.is_none() && !is_until_released).then(|| random.ttl()),
            wait: Wait::from_ms(random.below(2) * random.duration_ms()),
            lock_delay: LockDelay::from_ms(random.one_of([0, 0, 0, 2_000])),
            metadata: None,
            lease_id,
            attempt,
            session,
        }))
    }

    pub(super) fn renew(&self, at: usize) -> Option<Command> {
        let renewal = || {
            let (resource, proof) = self.proof(at)?;
            Some(Renewal { resource, proof, ttl: self.random.sometimes(4, || self.random.ttl()) })
        };
        Some(Command::Renew(Renew {
            leases: self.random.several(3, renewal).into_iter().collect::<Option<_>>()?,
        }))
    }

    pub(super) fn release(&self, at: usize) -> Option<Command> {
        let (resource, proof) = self.proof(at)?;
        let close_for = self.random.sometimes(4, || CloseFor::from_ms(self.random.duration_ms()));
        let session = self.session(at).filter(|_| self.random.one_in(3));
        let report = close_for.and_then(|_| self.release_report(at, None));
        Some(Command::Release(Release { resource, proof, close_for, session, report }))
    }

    pub(super) fn cancel(&self, _: usize) -> Option<Command> {
        let Acquire { locks, caller, request_id, .. } = self.random.recent(&self.memory.acquires)?.clone();
        Some(Command::Cancel(Cancel { resource: locks.first().clone(), caller, request_id }))
    }

    pub(super) fn detach(&self, _: usize) -> Option<Command> {
        let (request, attempt) = self.call()?;
        let departure = self.random.one_of([Departure::Lost, Departure::Answered]);
        Some(Command::Detach(Detach { request, attempt, departure }))
    }

    pub(super) fn abandon(&self, _: usize) -> Option<Command> {
        self.call().map(|(request, attempt)| Command::Abandon(Abandon { request, attempt }))
    }

    /// Ends a lease, a key or an ephemeral znode.
    pub(super) fn force_release(&self, at: usize) -> Option<Command> {
        let listed = self.random.any(self.table(at).view().list("", None, usize::MAX))?;
        let forced = self.random.any(self.table(at).view().forced_holders(&listed.resource));
        let token = forced.map(|holder| holder.token).or(listed.status.holder.map(|holder| holder.token))?;
        Some(Command::ForceRelease(ForceRelease {
            resource: listed.resource,
            token,
            reason: Reason::from_log("stuck"),
            handover: self.handover(at),
        }))
    }

    fn handover(&self, at: usize) -> Handover {
        let can_wait = self.table(at).feature_level() >= FeatureLevel::HANDOVER;
        if can_wait && !self.random.one_in(3) { Handover::AfterHolder } else { Handover::Now }
    }

    pub(super) fn transfer(&self, _: usize) -> Option<Command> {
        let ((resource, lease_id), (to_caller, to_owner)) =
            (self.random.recent(&self.memory.lease_ids)?.clone(), self.client());
        Some(Command::Transfer(Transfer {
            resource,
            lease_id,
            request_id: self.new_request_id(),
            to_caller,
            to_owner,
            ttl: self.random.sometimes(2, || self.random.ttl()),
            new_lease_id: self.new_lease_id(),
        }))
    }

    pub(super) fn begin_session(&self, at: usize) -> Option<Command> {
        let random = &self.random;
        let secret = if random.one_in(8) { self.session(at)?.secret } else { secret(random.unique()) };
        Some(Command::Session(SessionCommand::Begin(BeginSession {
            id: random.new_session(),
            secret,
            guard: random.sometimes(2, guard),
            owner: random.owner(),
            caller: random.sometimes(3, || random.caller()),
            ttl: Some(random.ttl()),
        })))
    }

    pub(super) fn keep_session(&self, at: usize) -> Option<Command> {
        Some(Command::Session(SessionCommand::Keep(self.session(at)?)))
    }

    pub(super) fn end_session(&self, at: usize) -> Option<Command> {
        Some(Command::Session(SessionCommand::End(self.session(at)?)))
    }

    pub(super) fn end_guarded_sessions(&self, at: usize) -> Option<Command> {
        self.session(at).map(|_| Command::Session(SessionCommand::EndGuarded(guard())))
    }

    pub(super) fn force_session(&self, at: usize) -> Option<Command> {
        let id = if self.random.one_in(4) { self.random.etcd_session() } else { self.session(at)?.id };
        Some(Command::Session(SessionCommand::Force {
            id,
            reason: Reason::from_log("stuck"),
            handover: self.handover(at),
        }))
    }

    fn session(&self, at: usize) -> Option<SessionClaim> {
        self.random.any(self.clusters[at].sessions.iter().rev().take(3).copied())
    }

    fn client(&self) -> (Caller, Owner) {
        let owner = self.random.owner();
        let proven = self.random.sometimes(3, || Caller::Proven(self.random.caller()));
        (proven.unwrap_or_else(|| Caller::Unproven(owner.clone())), owner)
    }

    fn proof(&self, at: usize) -> Option<(ResourceName, Proof)> {
        let (resource, lease_id) = self.random.recent(&self.memory.lease_ids)?.clone();
        let holder = self.table(at).view().status(&resource).holder.filter(|_| self.random.one_in(3));
        let by_token = holder.map(|holder| Proof::OwnerToken {
            caller: Caller::Unproven(holder.owner.clone()),
            owner: holder.owner,
            token: holder.token,
        });
        Some((resource, by_token.unwrap_or(Proof::LeaseId(lease_id))))
    }

    fn call(&self) -> Option<(RequestKey, Attempt)> {
        let acquire = self.random.recent(&self.memory.acquires)?;
        Some((RequestKey::new(&acquire.caller, &acquire.request_id), acquire.attempt))
    }

    /// Some clients use one id for several requests.
    fn new_request_id(&self) -> RequestId {
        RequestId::from_log(&format!("q{}", if self.random.one_in(10) { 0 } else { self.random.unique() }))
    }

    fn new_lease_id(&self) -> LeaseId {
        LeaseId::from_bytes(u128::from(self.random.unique()).to_be_bytes())
    }
}

pub(super) fn secret(number: u64) -> SecretHash {
    SecretHash::from_bytes(u128::from(number).to_be_bytes())
}

fn guard() -> SecretHash {
    secret(0)
}
