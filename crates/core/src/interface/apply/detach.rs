//! Detach: the client of a waiter has disconnected. The waiter is skipped, but keeps its place for the policy's waiter grace.

use crate::records::command::{Departure, Detach};
use crate::records::holding::GrantDelivery;
use crate::records::reply::{DetachReply, Repeated};
use crate::records::request::{Returnable, Waiter};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;

impl LockTable {
    pub(super) fn detach(&mut self, effects: &mut Effects, detach: &Detach) -> DetachReply {
        if let Some(lease) = self.store.lease_of(&detach.request)
            && matches!(lease.current().delivery, GrantDelivery::Pending { attempt, .. } if attempt == detach.attempt)
        {
            return DetachReply::Granted(self.grant_of(lease, Repeated::No));
        }
        let waiter =
            self.store.waiter(&detach.request).filter(|waiter| waiter.attempt() == Some(detach.attempt));
        let Some(mut waiter) = waiter.cloned() else { return DetachReply::Stale };
        if detach.departure == Departure::Answered {
            waiter.returnable = Returnable::Yes;
        }
        self.detach_waiter(effects, &waiter);
        self.hand_off(effects, &waiter.terms.locks);
        #[cfg(kunci_inject)]
        self.end_session_of_absent(effects, &waiter);
        match waiter.returnable {
            Returnable::Yes => DetachReply::Detached { position: self.position(&waiter) },
            Returnable::No => DetachReply::Dropped,
        }
    }

    /// The waiter's position in its queue, from 1. For a waiter in several queues, the largest of its positions. For that of a pool,
    /// its position among those with the same list.
    fn position(&self, waiter: &Waiter) -> u64 {
        let locks = &waiter.terms.locks;
        if let Some(pool) = locks.pool() {
            return self.store.index().queues.position_in_pool(pool, waiter.place);
        }
        let queues = locks.resources().iter().filter_map(|resource| self.store.queue(resource));
        queues.map(|queue| queue.position(waiter.place)).max().unwrap_or(0)
    }
}
