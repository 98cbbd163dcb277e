//! Keeps a forced lock closed for as long as its holder may work.
//!
//! A forced lease ends at once, so its holder is notified, and can neither renew nor transfer it. Its delay covers the rest of its
//! time, and then its lock-delay. So a delay that is longer than the lock-delay *awaits* its holder, whose release shortens it.
//!
//! A forced key stays, because the clients of etcd and ZooKeeper take a lock as soon as the key before theirs is gone. It gets a last
//! countdown, or its session does, so its client learns of the end when it can't extend it.
//!
//! Invariants:
//!
//! 1. Only its holder's release, or a forced release that doesn't wait, ends the wait for a holder early.
//! 2. The whole lock-delay follows the wait.
//! 3. Nothing extends a forced key.

use crate::records::command::Proof;
use crate::records::countdown::Countdown;
use crate::records::event::{KeyChange, KeyStates, ResourceChange};
use crate::records::feature_level::FeatureLevel;
use crate::records::head::Head;
use crate::records::holding::{Holding, HoldingKind};
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::key::{KeyRefusal, ValueTag};
use crate::records::occupants::Occupants;
use crate::records::request_key::RequestKey;
use crate::records::session_record::{SessionEnding, SessionRecord};
use crate::records::znode::acl::ChangeAcls;
use crate::rules::effects::Effects;
use crate::rules::status::WITHOUT_END_MS;
use crate::state::table::LockTable;
use crate::state::view::View;
use alloc::vec::Vec;
use kunci_types::{FencingToken, LeaseId, Owner, Reason, ResourceName};
use triomphe::Arc;

/// The most forced holders that the status of one resource names.
const FORCED_SHOWN_MAX: usize = 16;

/// A forced holder, for which a resource stays closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForcedView {
    pub resource: ResourceName,
    pub owner: Owner,
    /// The token of its lease or key.
    pub token: FencingToken,
    /// How long it takes at most until the lock passes on, in ms.
    pub remaining_ms: u64,
}

impl Head {
    /// Whether this is the delay of a forced lease whose holder may still work.
    pub(crate) fn awaits_holder(&self, delay: &Holding) -> bool {
        delay.kind == HoldingKind::LockDelay
            && self.feature_level >= FeatureLevel::HANDOVER
            && delay.until > self.now.plus_ms(delay.terms.lock_delay.as_ms())
            // A restore keeps the end of a delay, and none of its terms.
            && delay.terms.lease_id != LeaseId::NONE
    }

    /// Whether a key with this countdown, its own or its session's, is forced.
    pub(crate) fn is_forced(&self, countdown: Countdown) -> bool {
        countdown.is_last() && self.feature_level >= FeatureLevel::HANDOVER
    }
}

impl Holding {
    /// Whether a current lease runs out, and doesn't last until it is released.
    pub(crate) fn has_end(&self) -> bool {
        self.terms.ttl.as_ms() < WITHOUT_END_MS
    }
}

impl LockTable {
    pub(crate) fn awaits_holder(&self, delay: &Holding) -> bool {
        self.head.awaits_holder(delay)
    }

    /// The delay that awaits the holder with this proof.
    pub(crate) fn forced_lease(&self, resource: &ResourceName, proof: &Proof) -> Option<&Holding> {
        self.holdings_at(resource).filter(|delay| self.awaits_holder(delay)).find(|delay| match proof {
            Proof::LeaseId(id) => delay.terms.lease_id == *id,
            Proof::OwnerToken { caller, owner, token } => {
                delay.token == *token && delay.terms.owner == *owner && delay.terms.request.is_of(caller)
            }
        })
    }

    /// The id of a request's forced lease, while the resource awaits its holder.
    pub fn forced_lease_id(&self, resource: &ResourceName, request: &RequestKey) -> Option<LeaseId> {
        let mut delays = self.holdings_at(resource).filter(|delay| self.awaits_holder(delay));
        delays.find(|delay| delay.terms.request == *request).map(|delay| delay.terms.lease_id)
    }

    /// Begins the lock-delay of a forced lease whose holder has stopped, and serves the waiters.
    pub(crate) fn stop_awaiting(&mut self, effects: &mut Effects, delay: &Holding) {
        let until = self.now().plus_ms(delay.terms.lock_delay.as_ms());
        let rest =
            (until > self.now()).then(|| delay.with(until, delay.kind)).or_else(|| self.delay_of_job(delay));
        self.store.set_holding(&delay.terms.locks, delay.token, rest.as_ref());
        self.hand_off(effects, &delay.terms.locks);
    }

    /// Makes `countdown` the last one of a key, or of its session.
    pub(crate) fn stop_key(
        &mut self,
        effects: &mut Effects,
        key: Arc<KeyRecord>,
        countdown: Countdown,
        reason: &Reason,
    ) {
        // Its client may have been told a time that includes the failover grace.
        let countdown = Countdown { until: countdown.end(&self.head), ..countdown }.as_last();
        if let Some(session) = key.session().and_then(|id| self.store.session(id)) {
            self.store.set_session(session.id, Some(SessionRecord { countdown, ..session.clone() }));
        } else {
            let last = Arc::new(KeyRecord { end: KeyEnd::Time(countdown), ..(*key).clone() });
            self.store.set_key(&key.name, Some(&last));
        }
        let closed_ms = Some(countdown.until.ms_since(self.now()));
        let change = ResourceChange::Forced { token: key.token, reason: reason.clone(), closed_ms };
        self.add_key_event(effects, KeyStates(KeyChange::Stopped(key), ChangeAcls::default()), change, None);
    }
}

impl View<'_> {
    /// The countdown that a key's holder relies on. `None` if its client gave it no end, though the policy may have.
    pub(crate) fn promised_countdown(&self, key: &KeyRecord) -> Option<Countdown> {
        self.countdown_of(key).filter(|_| !ValueTag::of(&key.value).has(ValueTag::WITHOUT_TTL))
    }

    /// Whether the lease or the key with this token runs out, so that a forced release can wait for that.
    pub fn runs_out(&self, resource: &ResourceName, token: FencingToken) -> bool {
        let key = self.store.holding_key(resource).filter(|key| key.token == token);
        key.is_some_and(|key| self.promised_countdown(key).is_some())
            || self.store.lease(resource, token).is_some_and(Holding::has_end)
    }

    fn forced_countdown(&self, key: &KeyRecord) -> Option<Countdown> {
        self.countdown_of(key).filter(|countdown| self.head.is_forced(*countdown))
    }

    /// The end that a put gives an existing key, if it has asked for `end`. A forced key can only get an earlier one.
    pub(crate) fn end_unless_forced(&self, key: &KeyRecord, end: KeyEnd) -> Result<KeyEnd, KeyRefusal> {
        match (self.forced_countdown(key).filter(|_| end != key.end), end) {
            (None, _) => Ok(end),
            (Some(last), KeyEnd::Time(new)) if new.until <= last.until => Ok(KeyEnd::Time(new.as_last())),
            (Some(_), _) => Err(KeyRefusal::Forced(key.name.clone())),
        }
    }

    /// The forced holders of a resource that may still work, the oldest first.
    pub fn forced_holders(&self, resource: &ResourceName) -> Vec<ForcedView> {
        self.forced_among(resource, self.store.shown_occupants(resource))
    }

    pub(crate) fn forced_among(
        &self,
        resource: &ResourceName,
        occupants: Option<&Occupants>,
    ) -> Vec<ForcedView> {
        match occupants {
            Some(Occupants::Leases(holdings)) => {
                let delays = holdings.iter().filter(|delay| self.awaits_holder(delay));
                delays
                    .filter_map(|delay| self.forced_holding(resource, delay))
                    .take(FORCED_SHOWN_MAX)
                    .collect()
            }
            Some(Occupants::Key(key)) => self.forced_key(resource, key).into_iter().collect(),
            None => Vec::new(),
        }
    }

    /// The forced holder with this token, until the lock has passed on from it. That includes its lock-delay.
    pub fn closed_for(&self, resource: &ResourceName, token: FencingToken) -> Option<ForcedView> {
        match self.store.holding(resource, token) {
            Some(holding) => self.forced_holding(resource, holding),
            None => {
                self.forced_key(resource, self.store.holding_key(resource).filter(|key| key.token == token)?)
            }
        }
    }

    pub(crate) fn forced_key(&self, resource: &ResourceName, key: &KeyRecord) -> Option<ForcedView> {
        let remaining_ms = self.forced_countdown(key)?.until.ms_since(self.now());
        Some(ForcedView {
            resource: resource.clone(),
            owner: key.owner.clone(),
            token: key.token,
            remaining_ms,
        })
    }

    fn forced_holding(&self, resource: &ResourceName, holding: &Holding) -> Option<ForcedView> {
        let until = match holding.kind {
            HoldingKind::LockDelay => holding.until,
            // The leases of a large session end in the entries after its own end.
            HoldingKind::Lease(_) => match self.session_in_use(holding.session()?).1.ending {
                Some(SessionEnding::Forced(_, until)) => until?.plus_ms(holding.terms.lock_delay.as_ms()),
                Some(_) | None => return None,
            },
            HoldingKind::StaysClosed(_) | HoldingKind::Pause(_) => return None,
        };
        Some(ForcedView {
            resource: resource.clone(),
            owner: holding.terms.owner.clone(),
            token: holding.token,
            remaining_ms: until.ms_since(self.now()),
        })
    }
}
