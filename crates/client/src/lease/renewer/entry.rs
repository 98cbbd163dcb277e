//! The state of one lease at its holder, and how each event changes it.

use super::{Failure, Granted, LeaseTime, Renewal};
use crate::lease::state::{LeaseFacts, Loss};
use crate::lease::timing::Timing;
use kunci_process::Moment;
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    pub(super) timing: Timing,
    pub(super) facts: LeaseFacts,
    pub(super) is_on_its_way: bool,
    renew_every: Duration,
    renew_at: Moment,
    /// How many attempts to renew have failed in a row.
    failed: u32,
    /// Whether the lease has become uncertain by time alone; see [`Self::turns_at`].
    is_doubted: bool,
}

impl Lease {
    pub(super) fn new(granted: &Granted) -> Self {
        let Granted { timing, time, jitter, ends_at_limit } = *granted;
        let LeaseTime { sent_at, remaining, is_final, queue_length } = time;
        // The jitter shortens the renewal interval by up to a tenth.
        let renew_every = timing.renew_every - timing.renew_every / 10_000 * jitter.min(1_000);
        let deadline = deadline(timing, sent_at, remaining);
        let facts = LeaseFacts {
            deadline,
            doubt_at: (!is_final).then(|| sent_at.plus(timing.doubt_after()).min(deadline)),
            failing: false,
            is_final,
            ends_at_limit: ends_at_limit || is_final,
            queue_length,
            lost: None,
        };
        // The answer to a repeated acquire may leave less than the TTL, and then the first renewal comes sooner.
        let renew_at = if ends_at_limit { sent_at } else { sent_at.plus(renew_every.min(remaining / 3)) };
        Self { timing, facts, is_on_its_way: false, renew_every, renew_at, failed: 0, is_doubted: false }
    }

    /// When to send the next renewal.
    pub(super) fn renew_at(&self) -> Option<Moment> {
        (!self.is_on_its_way).then_some(self.renew_at)
    }

    /// When the state changes by time alone.
    pub(super) fn turns_at(&self) -> Moment {
        match self.facts.doubt_at {
            Some(at) if !self.is_doubted => at,
            _ => self.facts.deadline,
        }
    }

    pub(super) fn advance_to(&mut self, now: Moment) {
        self.is_doubted = true;
        match self.facts.loss_at(now) {
            Some(loss) => self.facts.lost = Some(loss),
            None => self.facts.failing = !self.facts.is_final,
        }
    }

    /// Whether the last attempt to renew has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.failed > 0
    }

    pub(super) fn renew_by(&mut self, at: Moment) {
        self.renew_at = self.renew_at.min(at);
    }

    pub(super) fn mark_sent(&mut self) {
        assert!(!self.is_on_its_way, "invariant 6: a lease has two renewals under way");
        self.is_on_its_way = true;
    }

    pub(super) fn record(&mut self, renewal: Renewal, now: Moment) {
        self.is_on_its_way = false;
        match renewal {
            Renewal::Failed(failure) => self.record_failure(failure, now),
            renewal => self.record_answer(renewal, now),
        }
    }

    /// Notes the answer to an attempt to renew, whether it came in time or late.
    pub(super) fn record_answer(&mut self, renewal: Renewal, now: Moment) {
        match renewal {
            // A lost lease stays lost, even if a good answer comes late.
            Renewal::Renewed(_) if now >= self.facts.deadline => self.advance_to(now),
            Renewal::Renewed(time) => self.extend(time),
            Renewal::Failed(_) => {}
            Renewal::Ended(ending) => self.facts.lost = Some(Loss::Ended(ending)),
        }
    }

    fn record_failure(&mut self, failure: Failure, now: Moment) {
        self.failed = self.failed.saturating_add(1);
        let (Failure::NoAnswer { connections } | Failure::Refused { connections }) = failure;
        let is_round = self.failed.is_multiple_of(connections.max(1));
        // The next connection is tried at once. There is a pause when all have failed.
        let pauses = is_round || matches!(failure, Failure::Refused { .. });
        self.renew_at = if pauses { now.plus(self.timing.retry_after()) } else { now };
        self.facts.failing |= is_round && !self.facts.is_final;
    }

    fn extend(&mut self, time: LeaseTime) {
        let LeaseTime { sent_at, remaining, is_final, queue_length } = time;
        // The server never shortens a lease, so the later of two deadlines is right.
        let later = self.facts.deadline.max(deadline(self.timing, sent_at, remaining));
        // An older answer that comes late doesn't move the deadline, and says nothing of a raised limit.
        self.facts.is_final = is_final || (self.facts.is_final && later == self.facts.deadline);
        self.facts.deadline = later;
        self.facts.ends_at_limit = self.facts.is_final;
        self.facts.queue_length = queue_length;
        self.facts.failing = false;
        let doubt_at = sent_at.plus(self.timing.doubt_after()).min(self.facts.deadline);
        self.facts.doubt_at =
            (!self.facts.is_final).then(|| self.facts.doubt_at.map_or(doubt_at, |at| at.max(doubt_at)));
        // After a late answer, the next renewal may be due at once, but never earlier than planned.
        self.renew_at = self.renew_at.max(sent_at.plus(self.renew_every));
        (self.failed, self.is_doubted) = (0, false);
    }
}

/// The instant from which the lease counts as lost. Before it, no other client can get the resource.
fn deadline(timing: Timing, sent_at: Moment, remaining: Duration) -> Moment {
    // No lease has more time than its TTL, so a larger number is wrong, and relying on it would be dangerous.
    let believed = remaining.min(timing.ttl);
    sent_at.plus(believed.saturating_sub(timing.margin()))
}
