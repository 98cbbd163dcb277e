//! Merges the leases and delays of another leader into this table. A delay keeps a resource closed after its lease ended.
//!
//! Of two conflicting holders, the one that shows the larger number to a fence stays. That number is the fence epoch of a lease,
//! and the token of a key or a delay. "Here" is this table, and "the other side" is the other leader's.

use super::TimeShift;
use crate::records::event::ResourceChange;
use crate::records::holding::{GrantDelivery, Holding, HoldingKind, Lease};
use crate::records::key::record::KeyRecord;
use crate::records::occupants::Occupants;
use crate::records::outcome::{OutcomeRecord, RequestEnd, hash_of_lease};
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseEnding;
use crate::rules::key::change::KeyEnding;
use crate::state::store::OutcomeKey;
use crate::state::table::LockTable;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use kunci_types::{FencingToken, LeaseEnd, LockSet, Reason, ResourceName, SessionId};
use triomphe::Arc;

/// The reason that is recorded when a merge ends the holder with the smaller token.
pub(super) const REASON: &str = "another node was active too";

/// The holdings that conflict with a holder from the other side, by token and first name. Imported keys can share a token.
pub(super) type Rivals = BTreeMap<(FencingToken, ResourceName), Rival>;

pub(super) enum Rival {
    Holding(Holding),
    Key(Arc<KeyRecord>),
}

impl Rival {
    /// Its entry in [`Rivals`].
    pub(super) fn listed(self) -> ((FencingToken, ResourceName), Self) {
        let key = match &self {
            Self::Holding(holding) => (holding.token, holding.terms.locks.first().clone()),
            Self::Key(key) => (key.token, key.name.clone()),
        };
        (key, self)
    }

    pub(super) fn shown(&self) -> FencingToken {
        match self {
            Self::Holding(holding) => holding.lease().map_or(holding.token, |lease| lease.fence_epoch),
            Self::Key(key) => key.token,
        }
    }
}

impl LockTable {
    pub(super) fn merge_holding(&mut self, effects: &mut Effects, theirs: &Holding, shift: TimeShift) {
        let (terms, Some(until)) = (&theirs.terms, shift.end(theirs.until)) else { return };
        terms.locks.resources().iter().for_each(|resource| self.catch_up_resource(effects, resource));
        let own = self.store.holding(terms.locks.first(), theirs.token).cloned();
        let Some(lease) = theirs.lease() else {
            // A delay of the other side is added only if its resources are free here, so it never ends a lease.
            if own.is_none() && self.rivals(&terms.locks, None).is_empty() {
                self.insert_holding(&theirs.with(until, theirs.kind));
                self.hand_off(effects, &terms.locks);
            }
            return;
        };
        // A lease ends with its session, whichever side has ended that.
        if terms.session.is_some_and(|id| !self.is_session_open(id) || self.is_session_over(id)) {
            return;
        }
        let lease = Lease {
            granted_at: shift.time(lease.granted_at),
            hold_until: shift.time(lease.hold_until),
            delivery: GrantDelivery::Confirmed,
            ..lease
        };
        match own.map(|own| (own.kind, own)) {
            // Both sides have the lease, and its holder may have renewed it at either. Keep the later end.
            Some((HoldingKind::Lease(_), own)) if own.until < until => {
                self.put_holding(&own.with(until, HoldingKind::Lease(lease)));
            }
            Some((HoldingKind::Lease(_) | HoldingKind::StaysClosed(_), _)) => {}
            // It was forced here, and its holder may have renewed it at the other side.
            Some((HoldingKind::LockDelay, own)) if self.awaits_holder(&own) => {
                let end = self.end_of_holding(&theirs.with(until, theirs.kind));
                self.put_holding(&own.with(own.until.max(end.plus_ms(terms.lock_delay.as_ms())), own.kind));
            }
            Some((HoldingKind::LockDelay | HoldingKind::Pause(_), _)) | None => {
                self.merge_lease(effects, &theirs.with(until, HoldingKind::Lease(lease)));
            }
        }
    }

    /// Adds a lease of the other side that isn't current here. If a conflicting holder wins, records the lease as forced instead.
    fn merge_lease(&mut self, effects: &mut Effects, theirs: &Holding) {
        let (Holding { terms, token, .. }, fence_epoch) = (theirs, theirs.current().fence_epoch);
        let end = self.store.outcomes(OutcomeKey::Token(*token)).max_by_key(OutcomeRecord::recency);
        let end = end.map(|outcome| outcome.end);
        // Only a lease that expired here can be brought back, because its holder may have kept renewing it at the other side.
        // A client that still waits here never learned of its grant there.
        if end.is_some_and(|end| !matches!(end, RequestEnd::Lease { how: LeaseEnd::Expired, .. }))
            || self.store.waiter(&terms.request).is_some()
        {
            return;
        }
        let mut rivals = self.rivals(&terms.locks, Some(fence_epoch));
        // A request that was granted at both sides must keep only one lease, so its lease here is a rival too.
        rivals.extend(self.store.lease_of(&terms.request).map(|own| Rival::Holding(own.clone()).listed()));
        let stays = rivals.iter().all(|((other, _), rival)| other == token || rival.shown() < fence_epoch);
        #[cfg(kunci_inject)]
        let stays =
            stays != (crate::injected::is(crate::injected::Bug::SmallerTokenStays) && !rivals.is_empty());
        if !stays {
            if end.is_none() {
                self.note_forced(effects, theirs);
            }
            return;
        }
        let freed = self.force_rivals(effects, rivals, None);
        // If the lease expired here, remove the lock-delay that it left.
        if self.store.holding(terms.locks.first(), *token).is_some() {
            self.store.set_holding(&terms.locks, *token, None);
        }
        let change = ResourceChange::Granted { token: *token, fence_epoch, ttl_ms: terms.ttl.as_ms() };
        self.add_events(effects, terms, &change, None);
        self.insert_holding(theirs);
        self.enter_lease(theirs);
        for locks in freed.iter().chain([&terms.locks]) {
            self.hand_off(effects, locks);
        }
    }

    /// The holders and delays on `locks` that conflict with a new holder. Leases with the same `fence_epoch` don't conflict.
    pub(super) fn rivals(&self, locks: &LockSet, fence_epoch: Option<FencingToken>) -> Rivals {
        let mut rivals = Rivals::new();
        for occupants in locks.resources().iter().filter_map(|resource| self.store.occupants(resource)) {
            match occupants {
                Occupants::Key(key) => rivals.extend([Rival::Key(key.clone()).listed()]),
                Occupants::Leases(holdings) => {
                    let is_one_run =
                        holdings.fence_epoch().zip(fence_epoch).is_none_or(|(own, theirs)| own == theirs);
                    if !(is_one_run && holdings.fits(locks.mode(), self.head.policy.holders_per_resource_max))
                    {
                        rivals.extend(holdings.iter().map(|own| Rival::Holding(own.clone()).listed()));
                    }
                }
            }
        }
        rivals
    }

    /// Ends the rivals without a lock-delay, since the winning holder is already working. Returns their resources, whose waiters
    /// must be served next. `winner` is the etcd session of that holder.
    pub(super) fn force_rivals(
        &mut self,
        effects: &mut Effects,
        rivals: Rivals,
        winner: Option<SessionId>,
    ) -> Vec<LockSet> {
        let reason = Reason::from_log(REASON);
        let force = |((token, _), rival)| match rival {
            Rival::Key(key) => {
                self.end_key(effects, &key.name, KeyEnding::Forced(&reason));
                self.stop_session_of(&key, winner);
                key.name.clone().into()
            }
            Rival::Holding(own) => {
                if own.lease().is_some() {
                    self.end_lease(effects, &own, LeaseEnding::Forced(&reason, None));
                }
                if self.store.holding(own.terms.locks.first(), token).is_some() {
                    self.store.set_holding(&own.terms.locks, token, None);
                }
                own.terms.locks.clone()
            }
        };
        let mut freed: Vec<LockSet> = rivals.into_iter().map(force).collect();
        freed
            .extend(self.awaited_etcd_locks(freed.iter().map(LockSet::first)).into_iter().map(LockSet::from));
        freed
    }

    /// Records the end of a lease that was never current here, so that its holder can learn the reason.
    fn note_forced(&mut self, effects: &mut Effects, theirs: &Holding) {
        let Holding { terms, token, .. } = theirs;
        let change =
            ResourceChange::Forced { token: *token, reason: Reason::from_log(REASON), closed_ms: None };
        self.add_events(effects, terms, &change, None);
        let end =
            RequestEnd::Lease { how: LeaseEnd::Forced, token: *token, lease: hash_of_lease(terms.lease_id) };
        self.store.push_outcome(OutcomeRecord::of(terms, self.now(), end));
    }

    /// Adds a holding that may be older than the other holdings of its resource. The store requires them to be added oldest
    /// first.
    fn insert_holding(&mut self, holding: &Holding) {
        let newer = self.holdings_after(holding.terms.locks.first(), holding.token);
        newer.iter().for_each(|own| self.store.set_holding(&own.terms.locks, own.token, None));
        self.put_holding(holding);
        newer.iter().for_each(|own| self.put_holding(own));
    }

    /// All holdings of a resource if the oldest is newer than `token`; otherwise none.
    fn holdings_after(&self, resource: &ResourceName, token: FencingToken) -> Vec<Holding> {
        let holdings = self.store.holdings(resource).filter(|holdings| holdings.oldest().token > token);
        holdings.map(|holdings| holdings.iter().cloned().collect()).unwrap_or_default()
    }
}
