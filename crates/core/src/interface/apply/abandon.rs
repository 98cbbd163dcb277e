//! Abandon: end a grant that provably was never delivered. No lock-delay: no client can be working under it.
//!
//! A status read shows the owner and the token of such a grant, but doesn't deliver it. A client that relies on the status
//! must renew first, and a lease that was renewed is never abandoned.

use crate::records::command::Abandon;
use crate::records::holding::GrantDelivery;
use crate::records::reply::AbandonReply;
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseEnding;
use crate::state::table::LockTable;

impl LockTable {
    pub(super) fn abandon(&mut self, effects: &mut Effects, abandon: &Abandon) -> AbandonReply {
        let meant = GrantDelivery::Pending { attempt: abandon.attempt, term: self.head.term };
        let lease = self.store.lease_of(&abandon.request).filter(|lease| lease.current().delivery == meant);
        // The target of a move may have delivered it.
        let lease = lease.filter(|lease| !self.head.is_frozen(lease.terms.locks.first()));
        let Some(lease) = lease.cloned() else { return AbandonReply::Stale };
        self.end_lease(effects, &lease, LeaseEnding::Abandoned);
        self.hand_off(effects, &lease.terms.locks);
        AbandonReply::Abandoned
    }
}
