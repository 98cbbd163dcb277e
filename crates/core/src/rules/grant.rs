//! Begins and ends leases. This is the only place where a lease gets a new token.
//!
//! Invariants:
//!
//! 1. A new lease's token is larger than every earlier revision, and no later event gets the token's revision.
//! 2. A new lease without a session lasts its whole TTL, unless its hold limit comes first.
//! 3. An acquired lease ends no later than its hold limit.
//! 4. After a lease expires or is forced, its resources stay closed for its whole lock-delay.
//! 5. A lease that has ended is no longer current.
//! 6. The lock-delay of a forced lease begins only when its holder must have stopped, if the operator waits for that.

use crate::broken::broken;
use crate::records::countdown::Grace;
use crate::records::event::{ResourceChange, Span, SpanOf};
use crate::records::holding::{GrantDelivery, Holding, HoldingKind, Lease, PackedMs};
use crate::records::outcome::{OutcomeRecord, RequestEnd, hash_of_lease};
use crate::records::past::PastTime;
use crate::records::reply::{Grant, LeaseEnd, Repeated, WaitEnd};
use crate::records::request::{LeaseTerms, RequestRecord};
use crate::records::request_key::RequestKey;
use crate::records::session::GrantInSession;
use crate::rules::clock::CLOSING_MARGIN_MS;
use crate::rules::effects::Effects;
use crate::state::store::RequestState;
use crate::state::table::LockTable;
use kunci_types::{Attempt, CloseFor, ClusterTime, FencingToken, LockSet, Owner, Reason};
use triomphe::Arc;

/// How a lease begins.
#[derive(Clone, Copy)]
pub(crate) enum LeaseBeginning<'a> {
    /// Acquired by this call, at once or after a wait that began at the given time.
    Acquired { attempt: Attempt, waited_since: Option<ClusterTime> },
    /// Transferred: it replaces this lease.
    Transferred(&'a Holding),
}

/// How a lease is to end.
#[derive(Clone, Copy)]
pub(crate) enum LeaseEnding<'a> {
    /// With a closing time, or with the cause of a run's failure.
    Released(Option<CloseFor>, Option<&'a Reason>),
    Expired,
    /// With a time, its holder may work until then.
    Forced(&'a Reason, Option<ClusterTime>),
    Abandoned,
    Transferred(&'a Owner),
}

impl LeaseEnding<'_> {
    const fn name(self) -> LeaseEnd {
        match self {
            Self::Released(..) => LeaseEnd::Released,
            Self::Expired => LeaseEnd::Expired,
            Self::Forced(..) => LeaseEnd::Forced,
            Self::Abandoned => LeaseEnd::Abandoned,
            Self::Transferred(_) => LeaseEnd::Transferred,
        }
    }
}

impl LockTable {
    /// A current lease as it is reported to its holder.
    pub(crate) fn grant_of(&self, holding: &Holding, repeated: Repeated) -> Grant {
        let mut grant = holding.grant(self.now(), repeated);
        if repeated == Repeated::Yes {
            grant.scheduled = self.scheduled_time_of(holding);
        }
        let Some(id) = holding.session() else { return grant };
        let (session, native) = self.session_in_use(id);
        let remaining_ms = self.end_of_holding(holding).ms_since(self.now());
        // Invariant I10: a session that is over gets no grant.
        assert!(
            remaining_ms > 0,
            "I10: the lease with token {} is granted to an ended session",
            holding.token
        );
        let end_age_ms = holding.current().hold_until.ms_since(session.began_at);
        let in_session = GrantInSession { id, end_age_ms, losses: self.losses(native) };
        Grant { remaining_ms, ttl_ms: session.countdown.ttl.as_ms(), session: Some(in_session), ..grant }
    }

    /// Grants a lease. The caller has checked that its resources have room. A request that waited leaves its queues.
    pub(crate) fn begin_lease(
        &mut self,
        effects: &mut Effects,
        terms: Arc<LeaseTerms>,
        beginning: LeaseBeginning<'_>,
    ) -> Grant {
        let (now, token) = (self.now(), self.next_revision().token());
        assert!(token.revision() > self.head.revision, "the new token {token} is not above the revision");
        let mut lease = Lease {
            fence_epoch: self.running_epoch(&terms.locks).unwrap_or(token),
            ttl: terms.ttl,
            granted_at: now,
            held_before: PackedMs::ZERO,
            hold_until: now.plus_ms(self.head.policy.total_hold_ms_max),
            delivery: GrantDelivery::Confirmed,
            grace: Grace::Unused,
        };
        let wanted = if terms.session.is_some() { lease.hold_until } else { now.plus_ms(terms.ttl.as_ms()) };
        let (until, waited_since) = match beginning {
            LeaseBeginning::Acquired { attempt, waited_since } => {
                lease.delivery = GrantDelivery::Pending { attempt, term: self.head.term };
                // A policy that changed while the request waited may allow less than its TTL.
                (wanted.min(lease.hold_until), waited_since)
            }
            LeaseBeginning::Transferred(old) => {
                (lease.held_before, lease.hold_until) =
                    (PackedMs::new(self.held_in_all_ms(old)), self.hold_limit_of(old));
                if wanted > lease.hold_until {
                    // Otherwise alternating transfers and leader changes could keep a lease past its total-hold limit for ever.
                    lease.grace = old.current().grace;
                }
                (wanted.min(lease.hold_until.max(old.until)), None)
            }
        };
        assert!(
            terms.session.is_some() || until >= now.plus_ms(terms.ttl.as_ms()).min(lease.hold_until),
            "the lease with token {token} begins with less than its TTL"
        );
        assert!(
            until <= lease.hold_until || matches!(beginning, LeaseBeginning::Transferred(_)),
            "the lease with token {token} begins with more than its hold limit"
        );
        let change =
            ResourceChange::Granted { token, fence_epoch: lease.fence_epoch, ttl_ms: terms.ttl.as_ms() };
        let wait = waited_since
            .map(|since| Span { ms: PastTime(since).age_ms(now), of: SpanOf::Wait(WaitEnd::Granted) });
        self.add_events(effects, &terms, &change, wait);
        assert!(token.revision() <= self.head.revision, "the token {token} could be granted again");
        let holding = Holding { terms, token, until, kind: HoldingKind::Lease(lease) };
        self.enter_lease(&holding);
        let LeaseBeginning::Transferred(old) = beginning else {
            return self.grant_of(&holding, Repeated::No);
        };
        self.transfer_run(old, &holding);
        Grant { scheduled: self.scheduled_time_of(&holding), ..self.grant_of(&holding, Repeated::No) }
    }

    /// Adds a new lease to the store, with the record of its request.
    pub(crate) fn enter_lease(&mut self, holding: &Holding) {
        self.put_holding(holding);
        let record = RequestRecord::Granted { terms: holding.terms.clone(), token: holding.token };
        self.store.set_request(&holding.terms.request, RequestState::Current(record));
    }

    pub(crate) fn put_holding(&mut self, holding: &Holding) {
        self.store.set_holding(&holding.terms.locks, holding.token, Some(holding));
    }

    /// The fence epoch of the holders that a new lease joins.
    fn running_epoch(&self, locks: &LockSet) -> Option<FencingToken> {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::EpochIsToken) {
            return None;
        }
        if locks.mode().is_exclusive() { None } else { self.store.holdings(locks.first())?.fence_epoch() }
    }

    /// Repeats the grant of a request whose lease is current.
    pub(crate) fn grant_again(&mut self, request: &RequestKey) -> Grant {
        let Some(holding) = self.store.lease_of(request) else {
            broken("I5: a request is granted and its resource isn't held");
        };
        // This reply delivers the grant, and an earlier one may have too. So the lease must never be abandoned as undelivered.
        let lease = Lease { delivery: GrantDelivery::Confirmed, ..holding.current() };
        let holding = holding.with(holding.until, HoldingKind::Lease(lease));
        self.put_holding(&holding);
        self.grant_of(&holding, Repeated::Yes)
    }

    /// Ends a current lease, and replaces it by its delay, if it has one. The caller must then serve the waiters or grant a new
    /// lease.
    pub(crate) fn end_lease(&mut self, effects: &mut Effects, holding: &Holding, ending: LeaseEnding<'_>) {
        self.end_own_lease(effects, holding, ending);
        if let Some(id) = holding.session() {
            self.count_lost_lease(id);
        }
    }

    /// As [`Self::end_lease`], for an end that the holder of the lease's session knows of: its own release, or the session's end.
    pub(crate) fn end_own_lease(
        &mut self,
        effects: &mut Effects,
        holding: &Holding,
        ending: LeaseEnding<'_>,
    ) {
        let (now, token, terms) = (self.now(), holding.token, &holding.terms);
        let how = ending.name();
        let (close_for, cause) = match ending {
            LeaseEnding::Released(close_for, cause) => (close_for, cause),
            LeaseEnding::Forced(reason, _) => (None, Some(reason)),
            LeaseEnding::Expired | LeaseEnding::Abandoned | LeaseEnding::Transferred(_) => (None, None),
        };
        let run = self.end_run(holding, how, close_for, cause);
        let delay = self.delay_after(holding, ending, run.and_then(|run| run.done_until));
        let delay = delay.or_else(|| self.delay_of_job(holding).filter(|_| how != LeaseEnd::Transferred));
        if matches!(ending, LeaseEnding::Expired | LeaseEnding::Forced(..)) {
            let closed_until = delay.as_ref().map_or(now, |delay| delay.until);
            assert!(
                closed_until >= now.plus_ms(terms.lock_delay.as_ms()),
                "the lock-delay of token {token} is cut short"
            );
        }
        let change = match ending {
            LeaseEnding::Released(..) => {
                let closed_ms =
                    delay.as_ref().filter(|delay| !delay.is_pause()).map(|delay| delay.until.ms_since(now));
                ResourceChange::Released { token, closed_ms, run: run.map(|run| run.outcome) }
            }
            LeaseEnding::Expired => {
                let is_at_hold_limit = (holding.current().hold_until..=now).contains(&holding.until);
                ResourceChange::Expired { token, is_at_hold_limit }
            }
            LeaseEnding::Forced(reason, _) => {
                let awaited = delay.as_ref().filter(|delay| self.awaits_holder(delay));
                let closed_ms = awaited.map(|delay| delay.until.ms_since(now));
                ResourceChange::Forced { token, reason: reason.clone(), closed_ms }
            }
            LeaseEnding::Abandoned => ResourceChange::Abandoned { token },
            LeaseEnding::Transferred(to) => ResourceChange::Transferred { token, to: to.clone() },
        };
        let held = Span { ms: PastTime(holding.current().granted_at).age_ms(now), of: SpanOf::Lease(how) };
        self.add_events(effects, terms, &change, Some(held));
        self.store.set_holding(&terms.locks, token, delay.as_ref());
        debug_assert!(
            self.store.lease(terms.locks.first(), token).is_none(),
            "the lease with token {token} outlives its end"
        );
        let end = RequestEnd::Lease { how, token, lease: hash_of_lease(terms.lease_id) };
        self.store.set_request(&terms.request, RequestState::Ended(OutcomeRecord::of(terms, now, end)));
        self.settle_standbys(effects, holding, run, delay.as_ref());
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::ExpiredLeasesCount) && how == LeaseEnd::Expired {
            self.store.count_again(&terms.request);
        }
    }

    /// The delay that keeps a lease's resources closed after its end: its lock-delay if the holder may still be working, or the time
    /// that its release asks for, or for which its job is done.
    fn delay_after(
        &self,
        holding: &Holding,
        ending: LeaseEnding<'_>,
        done_until: Option<ClusterTime>,
    ) -> Option<Holding> {
        let now = self.now();
        let (until, kind) = match ending {
            LeaseEnding::Expired | LeaseEnding::Forced(_, None) => {
                (now.plus_ms(holding.terms.lock_delay.as_ms()), HoldingKind::LockDelay)
            }
            LeaseEnding::Forced(_, Some(until)) => {
                #[cfg(kunci_inject)]
                let until = if crate::injected::is(crate::injected::Bug::ForcedPassesEarly) {
                    now.plus_ms(until.ms_since(now) / 4)
                } else {
                    until
                };
                (until.max(now).plus_ms(holding.terms.lock_delay.as_ms()), HoldingKind::LockDelay)
            }
            LeaseEnding::Released(close_for, _) => {
                let missed_ms = self.head.clock.map_or(0, |clock| clock.missed_since_ms(holding.token));
                let asked = PastTime(holding.current().granted_at)
                    .plus_ms(close_for?.as_ms().saturating_sub(missed_ms));
                let until = done_until.map_or(asked, |until| until.max(asked));
                let end_ms =
                    self.head.clock.map(|clock| clock.ms_at(until).saturating_add(CLOSING_MARGIN_MS));
                (until, HoldingKind::StaysClosed(end_ms))
            }
            LeaseEnding::Abandoned | LeaseEnding::Transferred(_) => return None,
        };
        #[cfg(kunci_inject)]
        let until = crate::injected::records::end_of_delay(holding, now, until);
        (until > now).then(|| holding.with(until, kind))
    }
}
