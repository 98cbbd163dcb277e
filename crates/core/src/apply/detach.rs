//! Detach: a waiter's call has gone away. It keeps its place for the waiter grace and is passed over meanwhile.

use crate::command::{Departure, Detach};
use crate::effects::Effects;
use crate::holding::GrantDelivery;
use crate::reply::{DetachReply, Repeated};
use crate::request::{Returnable, Waiter};
use crate::table::LockTable;

impl LockTable {
    pub(super) fn detach(&mut self, effects: &mut Effects, detach: &Detach) -> DetachReply {
        if let Some(lease) = self.store.lease_of(&detach.request)
            && matches!(lease.current().delivery, GrantDelivery::Pending { attempt, .. } if attempt == detach.attempt)
        {
            return DetachReply::Granted(lease.grant(self.now(), Repeated::No));
        }
        let waiter =
            self.store.waiter(&detach.request).filter(|waiter| waiter.attempt() == Some(detach.attempt));
        let Some(mut waiter) = waiter.cloned() else { return DetachReply::Stale };
        if detach.departure == Departure::Answered {
            waiter.returnable = Returnable::Yes;
        }
        self.detach_waiter(effects, &waiter);
        self.hand_off(effects, &waiter.terms.locks);
        match waiter.returnable {
            Returnable::Yes => DetachReply::Detached { position: self.position(&waiter) },
            Returnable::No => DetachReply::Dropped,
        }
    }

    /// The place in the queue, from 1; of several queues, the farthest back.
    fn position(&self, waiter: &Waiter) -> u64 {
        let queues = waiter.terms.locks.resources().iter().filter_map(|resource| self.store.queue(resource));
        queues.map(|queue| queue.all.range(..=waiter.place).count() as u64).max().unwrap_or(0)
    }
}
