//! Renew: extend leases to their full TTL from now.
//!
//! The total-hold limit is the longest time that the policy lets one lease last. Each renewal takes it from the policy in force.
//!
//! Invariants:
//!
//! 1. A renewal never shortens a lease.
//! 2. A renewal never extends a lease past its total-hold limit.
//! 3. A renewed lease lasts its whole TTL from now, unless the reply says that the limit is reached.
//! 4. A lease that was renewed has time left.

use crate::records::command::{Renew, Renewal};
use crate::records::countdown::Grace;
use crate::records::holding::{GrantDelivery, Holding, HoldingKind, Lease};
use crate::records::reply::{HoldLimit, LeaseEnd, NotHolder, RenewReply};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{SessionId, Ttl};

impl LockTable {
    pub(super) fn renew(&mut self, effects: &mut Effects, renew: &Renew) -> Vec<RenewReply> {
        renew.leases.iter().map(|renewal| self.renew_one(effects, renewal)).collect()
    }

    fn renew_one(&mut self, effects: &mut Effects, renewal: &Renewal) -> RenewReply {
        if let Some(why) = self.misplaced(&renewal.resource) {
            return RenewReply::Misplaced(why);
        }
        if self.head.pending_grace.is_some()
            && let Ok(token) = self.proven(&renewal.resource, &renewal.proof)
        {
            self.give_grace_to(&renewal.resource, token);
        }
        let holding = match self.prove(&renewal.resource, &renewal.proof) {
            Ok(holding) => holding,
            Err(not_holder) => return RenewReply::NotHolder(not_holder),
        };
        if let Some(Err(out_of_policy)) = renewal.ttl.map(|ttl| self.head.policy.check_ttl(ttl)) {
            return RenewReply::OutOfPolicy(out_of_policy);
        }
        if let Some(id) = holding.session() {
            return self.renew_in_session(&holding.clone(), id, renewal.ttl);
        }
        let (now, before) = (self.now(), holding.until);
        let lease = Lease { hold_until: self.hold_limit_of(holding), ..holding.current() };
        let ttl = renewal.ttl.unwrap_or(lease.ttl);
        let wanted = now.plus_ms(ttl.as_ms());
        let hold_limit = if wanted > lease.hold_until { HoldLimit::Reached } else { HoldLimit::NotReached };
        let until = wanted.min(lease.hold_until).max(before);
        if until <= now {
            // The total-hold limit was reached: the lease expires later in this same entry.
            return RenewReply::NotHolder(NotHolder::Ended(LeaseEnd::Expired));
        }
        // A lease at its total-hold limit has little time left however early it is renewed, so that doesn't count as late.
        let is_late = before.ms_since(now) < lease.ttl.as_ms() / 3 && before < lease.hold_until;
        effects.late_renewals = effects.late_renewals.saturating_add(u32::from(is_late));
        // Only a renewal that extended the lease makes it eligible for another failover grace. Otherwise repeated leader changes
        // could keep a lease alive past its total-hold limit.
        let grace =
            if hold_limit == HoldLimit::NotReached || until > before { Grace::Unused } else { lease.grace };
        let renewed = holding.with(
            until,
            HoldingKind::Lease(Lease { ttl, delivery: GrantDelivery::Confirmed, grace, ..lease }),
        );
        let token = renewed.token;
        assert!(renewed.until >= before, "a renewal shortens the lease with token {token}");
        assert!(
            renewed.until <= lease.hold_until.max(before),
            "a renewal extends the lease with token {token} past its hold limit"
        );
        assert!(
            renewed.until >= wanted || hold_limit == HoldLimit::Reached,
            "a renewal gives the lease with token {token} less than its TTL"
        );
        self.put_holding(&renewed);
        // Of all that the invariants check, a renewal changes only the end of the lease.
        if until != before {
            self.check_deadline(&renewed);
        }
        self.renewed(&renewed, hold_limit)
    }

    /// Keeps the lease's whole session, for a script that knows only the lease id, and for a holder that is near its hold limit.
    fn renew_in_session(&mut self, holding: &Holding, id: SessionId, ttl: Option<Ttl>) -> RenewReply {
        if let Some(ending) = &self.session_in_use(id).1.ending {
            return RenewReply::NotHolder(NotHolder::Ended(ending.name().of_leases()));
        }
        if holding.until <= self.now() {
            return RenewReply::NotHolder(NotHolder::Ended(LeaseEnd::Expired));
        }
        let hold_until = self.hold_limit_of(holding);
        let lease = Lease { hold_until, delivery: GrantDelivery::Confirmed, ..holding.current() };
        let holding = &holding.with(holding.until.max(hold_until), HoldingKind::Lease(lease));
        self.put_holding(holding);
        let kept_until = self.now().plus_ms(self.keep_session(id, ttl).remaining_ms);
        self.renewed(
            holding,
            if kept_until > lease.hold_until { HoldLimit::Reached } else { HoldLimit::NotReached },
        )
    }

    fn renewed(&self, lease: &Holding, hold_limit: HoldLimit) -> RenewReply {
        assert!(
            lease.until > self.now(),
            "the lease with token {} is renewed and has no time left",
            lease.token
        );
        let queue_lengths =
            lease.terms.locks.resources().iter().map(|resource| self.store.queue_length(resource));
        RenewReply::Renewed {
            remaining_ms: self.end_of_holding(lease).ms_since(self.now()),
            hold_limit,
            queue_length: queue_lengths.max().unwrap_or(0),
        }
    }
}
