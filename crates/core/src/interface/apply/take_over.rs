//! Takeover: a leader begins its term. Leases get the failover grace, and waiters get time to reconnect.

use crate::records::head::{PendingGrace, ReturnPeriod};
use crate::records::reply::Reply;
use crate::state::budget::DueBudget;
use crate::state::table::LockTable;
use kunci_types::{ClusterTime, Revision};

/// How long a new leader counts every waiter as attached, in ms.
const RETURN_PERIOD_MS: u64 = 2_000;

impl LockTable {
    pub(super) fn take_over(&mut self) -> Reply {
        let now = self.now();
        self.head.term += 1;
        self.head.taken_over_at = now;
        let return_period =
            ReturnPeriod { until: now.plus_ms(RETURN_PERIOD_MS), seen: (ClusterTime::START, Revision::ZERO) };
        self.head.return_period = (!self.store.index().waits.is_empty()).then_some(return_period);
        self.head.pending_grace = Some(PendingGrace { since: now, seen: None });
        self.give_grace(&mut DueBudget::of(self.due_max));
        Reply::TakeOver
    }
}
