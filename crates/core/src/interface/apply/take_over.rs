//! Takeover: a leader begins its term. Leases get the failover grace, and waiters get time to reconnect.

use crate::records::head::PendingGrace;
use crate::records::reply::Reply;
use crate::state::budget::DueBudget;
use crate::state::table::LockTable;

impl LockTable {
    pub(super) fn take_over(&mut self) -> Reply {
        let now = self.now();
        self.head.term += 1;
        self.head.taken_over_at = now;
        if let Some(clock) = &mut self.head.clock {
            clock.taken_over.get_or_insert(self.head.revision);
        }
        self.begin_return_period();
        self.head.pending_grace = Some(PendingGrace { since: now, seen: None });
        self.give_grace(&mut DueBudget::new(self.due_max));
        Reply::TakeOver
    }
}
