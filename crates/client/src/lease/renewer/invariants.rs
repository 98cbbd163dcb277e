//! Asserts the invariants that the head of `renewer.rs` lists. No check looks at more than one lease.

use super::entry::Lease;
use super::{LeaseTime, ON_THEIR_WAY_MAX, Renewal, RenewalKey, Renewer};
use kunci_process::Moment;

/// A successful renewal, and when its answer came.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReceivedRenewal {
    time: LeaseTime,
    at: Moment,
}

impl ReceivedRenewal {
    /// `None` unless the renewal has succeeded.
    pub(super) fn new(renewal: Renewal, at: Moment) -> Option<Self> {
        match renewal {
            Renewal::Renewed(time) => Some(Self { time, at }),
            Renewal::Failed(_) | Renewal::Ended(_) => None,
        }
    }
}

/// Checks a deadline that was just taken from an answer.
pub(super) fn check_deadline(key: RenewalKey, lease: &Lease, answer: LeaseTime) {
    let relied_on = lease.facts.deadline.since(answer.sent_at);
    let (ttl, margin) = (lease.timing.ttl, lease.timing.margin());
    assert!(
        relied_on <= answer.remaining.saturating_sub(margin),
        "invariant 1: {key:?} relies on {relied_on:?}, which leaves no margin in {answer:?}"
    );
    assert!(
        relied_on <= ttl.saturating_sub(margin),
        "invariant 1: {key:?} relies on {relied_on:?}, which leaves no margin in a TTL of {ttl:?}"
    );
}

/// Checks one change of a lease. `renewal` is the successful renewal that has caused it, if there is one.
pub(super) fn check_change(key: RenewalKey, before: &Lease, after: &Lease, renewal: Option<ReceivedRenewal>) {
    let (old, new) = (before.facts.deadline, after.facts.deadline);
    assert!(new >= old, "invariant 2: the deadline of {key:?} went back from {old:?} to {new:?}");
    match renewal {
        Some(ReceivedRenewal { time, at }) if new > old => {
            assert!(at < old, "invariant 2: an answer at {at:?} moved the deadline {old:?} of {key:?}");
            check_deadline(key, after, time);
        }
        _ => assert_eq!(new, old, "invariant 2: the deadline of {key:?} moved without a renewal"),
    }
    assert!(
        after.facts.is_final || !before.facts.is_final || new > old,
        "invariant 5: {key:?} is no longer final"
    );
}

/// Checks a lease that the renewer goes on keeping.
pub(super) fn check_kept(key: RenewalKey, lease: &Lease) {
    let facts = lease.facts;
    assert!(facts.lost.is_none(), "invariant 3: {key:?} is kept after its loss: {facts:?}");
    assert!(lease.turns_at() <= facts.deadline, "invariant 4: {key:?} would be lost late: {lease:?}");
    assert!(
        facts.is_final || facts.doubt_at.is_some_and(|at| at <= facts.deadline),
        "invariant 4: {key:?} wouldn't become uncertain by its deadline: {facts:?}"
    );
}

impl Renewer {
    /// Checks what is left once all that was due at `now` has been taken.
    pub(super) fn check_schedule(&self, now: Moment) {
        let (leases, under_way) = (self.leases.len(), self.on_their_way);
        assert_eq!(self.turns.len(), leases, "invariant 4: each lease has one time at which to look at it");
        let renewals = self.renewals.len() + self.ready.len() + under_way;
        assert_eq!(renewals, leases, "invariant 6: {leases} leases have {renewals} renewals");
        assert!(under_way <= ON_THEIR_WAY_MAX, "invariant 6: {under_way} renewals are under way");
        let wake_at = self.wake_at();
        assert!(wake_at.is_none_or(|at| at > now), "invariant 7: {wake_at:?} is still due at {now:?}");
    }
}
