//! Decides when to renew which lease, and knows the state of each, without a clock or a network.
//!
//! Callers pass the time in, and get back the renewals to send and the changes of state. A lease's *deadline* is the
//! instant from which its holder counts it as lost, and must stop.
//!
//! Invariants:
//!
//! 1. The holder relies on a lease for no longer than the time in the server's answer, and no longer than the TTL, each minus
//!    the safety margin. That time counts from before the request was sent. So the holder stops before the server ends the lease.
//! 2. Only a renewal that is answered before the deadline moves the deadline, and never to an earlier time.
//! 3. A lost lease stays lost. The renewer reports the loss once, and then no longer keeps the lease.
//! 4. The renewer asks to be woken by each deadline, and then reports the loss, even if no server answers. A lease that isn't
//!    final becomes uncertain at its deadline or earlier.
//! 5. A final lease, which the hold limit lets no renewal extend, stays final until a raised limit has moved its deadline.
//! 6. Every lease has exactly one renewal, which is planned, waits for room, or is under way. At most
//!    [`ON_THEIR_WAY_MAX`] renewals are under way.
//! 7. After [`Renewer::take_due`] nothing is due, so its caller can sleep.
//!
//! The assertions name these numbers, and are on in every build. They check only this code: no answer, reading of the clock or
//! option of a lock can make one fail. If one fails, the keeper task ends, and each holder learns that its lock is lost.

mod entry;
mod invariants;

use crate::lease::state::{Ending, LeaseFacts, Loss};
use crate::lease::timing::Timing;
use entry::Lease;
use invariants::{ReceivedRenewal, check_change, check_deadline, check_kept};
use kunci_process::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The id of a lease or a session within one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RenewalKey(pub(crate) u64);

/// The most renewals under way at once. A connection carries 4,096 requests at most.
pub(crate) const ON_THEIR_WAY_MAX: usize = 1_024;

/// What the answer to an acquire or a renewal says of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaseTime {
    /// The time before the request was sent.
    pub(crate) sent_at: Moment,
    /// The remaining time in the answer.
    pub(crate) remaining: Duration,
    /// Whether the answer said that no renewal extends the lease.
    pub(crate) is_final: bool,
    /// How many requests wait for the resource. Only the answer to a renewal has this number.
    pub(crate) queue_length: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Granted {
    pub(crate) timing: Timing,
    pub(crate) time: LeaseTime,
    /// A number from 0 to 1,000, so that leases that began together aren't renewed together.
    pub(crate) jitter: u32,
    /// Whether its time ends at the hold limit that its grant has named. It is then renewed at once.
    pub(crate) ends_at_limit: bool,
}

impl Granted {
    pub(crate) fn new(timing: Timing, time: LeaseTime, jitter: u32) -> Self {
        Self { timing, time, jitter, ends_at_limit: false }
    }

    /// The lease's state right after the grant.
    pub(crate) fn facts(&self) -> LeaseFacts {
        Lease::new(self).facts
    }
}

/// The result of one try to renew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renewal {
    Renewed(LeaseTime),
    Failed(Failure),
    Ended(Ending),
}

/// Why a try has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// One connection gave no answer, or none yet: see [`Renewer::record_late`]. The client has `connections` in all.
    NoAnswer { connections: u32 },
    /// A server can't decide now. Asking the others at once would only add load.
    Refused { connections: u32 },
}

/// The renewals and changes that are due.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Due {
    /// Send a renewal for each, in this order; report each result with [`Renewer::record`].
    pub(crate) renew: Vec<RenewalKey>,
    /// The leases whose state has changed, each with its new state.
    pub(crate) changed: Vec<(RenewalKey, LeaseFacts)>,
}

/// All leases of one client.
#[derive(Debug, Default)]
pub(crate) struct Renewer {
    leases: BTreeMap<RenewalKey, Lease>,
    /// The leases by the time of their next renewal.
    renewals: BTreeSet<(Moment, RenewalKey)>,
    /// The leases whose renewal is due but not sent, because too many are under way; ordered by deadline. These aren't in
    /// `renewals`.
    ready: BTreeSet<(Moment, RenewalKey)>,
    /// When [`Self::take_due`] was last asked.
    asked_at: Moment,
    /// The leases by the time at which they become uncertain or lost.
    turns: BTreeSet<(Moment, RenewalKey)>,
    on_their_way: usize,
}

impl Renewer {
    /// Begins to keep a lease, and returns the first facts about it.
    pub(crate) fn keep(&mut self, key: RenewalKey, granted: &Granted) -> LeaseFacts {
        let lease = Lease::new(granted);
        check_deadline(key, &lease, granted.time);
        let facts = lease.facts;
        self.put(key, lease);
        facts
    }

    /// Stops keeping a lease, because it is released or its holder is gone.
    pub(crate) fn forget(&mut self, key: RenewalKey) {
        if let Some(lease) = self.take(key)
            && lease.is_on_its_way
        {
            self.on_their_way -= 1;
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.leases.len()
    }

    /// When to ask [`Self::take_due`] again; `None` while there is nothing to wait for.
    pub(crate) fn wake_at(&self) -> Option<Moment> {
        let first = |leases: &BTreeSet<(Moment, RenewalKey)>| leases.first().map(|(at, _)| *at);
        let renewal = if self.ready.is_empty() { first(&self.renewals) } else { Some(self.asked_at) };
        let renewal = renewal.filter(|_| self.on_their_way < ON_THEIR_WAY_MAX);
        renewal.into_iter().chain(first(&self.turns)).min()
    }

    /// The renewals and changes that are due at `now`. Each is returned once.
    pub(crate) fn take_due(&mut self, now: Moment) -> Due {
        let mut due = Due::default();
        while let Some((at, key)) = self.turns.first().copied()
            && at <= now
        {
            let changed = self.change(key, None, |lease| lease.advance_to(now));
            due.changed.extend(changed.map(|facts| (key, facts)));
        }
        self.asked_at = now;
        // This runs after every answer. Due leases move to `ready`, so that one that can't be sent yet isn't sorted again each
        // time.
        for (at, key) in self.near(now).collect::<Vec<_>>() {
            self.renewals.remove(&(at, key));
            self.ready.extend(self.leases.get(&key).map(|lease| (lease.facts.deadline, key)));
        }
        // Nearest deadline first: the lease that would be lost next is renewed next.
        while self.on_their_way < ON_THEIR_WAY_MAX
            && let Some((_, key)) = self.ready.first().copied()
        {
            self.change(key, None, Lease::mark_sent);
            self.on_their_way += 1;
            due.renew.push(key);
        }
        self.check_schedule(now);
        due
    }

    /// Notes the result of a renewal, and returns the new facts if they have changed.
    pub(crate) fn record(&mut self, key: RenewalKey, renewal: Renewal, now: Moment) -> Option<LeaseFacts> {
        // An answer for a lease that isn't kept any more changes nothing.
        if !self.leases.get(&key).is_some_and(|lease| lease.is_on_its_way) {
            return None;
        }
        self.on_their_way -= 1;
        self.change(key, ReceivedRenewal::new(renewal, now), |lease| lease.record(renewal, now))
    }

    /// Makes the renewals due that pause after a failure, because there is a new leader to ask.
    pub(crate) fn end_pauses(&mut self, now: Moment) {
        let failed = self.leases.iter().filter(|(_, lease)| lease.has_failed()).map(|(key, _)| *key);
        for key in failed.collect::<Vec<_>>() {
            self.renew_now(key, now);
        }
    }

    /// Makes a lease's next renewal due.
    pub(crate) fn renew_now(&mut self, key: RenewalKey, now: Moment) {
        self.change(key, None, |lease| lease.renew_by(now));
    }

    /// Notes that the server reported the end of a lease, and returns the new facts if they have changed.
    pub(crate) fn record_end(&mut self, key: RenewalKey, how: Ending) -> Option<LeaseFacts> {
        self.change(key, None, |lease| lease.facts.lost = Some(Loss::Ended(how)))
    }

    /// Notes a late answer to a try that counted as failed. Like any answer, it counts from when its request was sent,
    /// and changes nothing after the deadline.
    pub(crate) fn record_late(
        &mut self,
        key: RenewalKey,
        renewal: Renewal,
        now: Moment,
    ) -> Option<LeaseFacts> {
        self.change(key, ReceivedRenewal::new(renewal, now), |lease| lease.record_answer(renewal, now))
    }

    /// The leases whose renewal is due now or soon, so that one write carries them all.
    fn near(&self, now: Moment) -> impl Iterator<Item = (Moment, RenewalKey)> {
        let is_due = self.renewals.first().is_some_and(|(at, _)| *at <= now);
        let until = now.plus(TOGETHER_MAX);
        self.renewals
            .iter()
            .take_while(move |(at, _)| is_due && *at <= until)
            .filter(move |(at, key)| {
                let together = |lease: &Lease| TOGETHER_MAX.min(lease.timing.renew_every / 20);
                self.leases.get(key).is_some_and(|lease| at.since(now) <= together(lease))
            })
            .copied()
    }

    /// Changes a lease, and returns its new facts if they differ. `renewal` is the successful renewal that causes the change.
    fn change(
        &mut self,
        key: RenewalKey,
        renewal: Option<ReceivedRenewal>,
        change: impl FnOnce(&mut Lease),
    ) -> Option<LeaseFacts> {
        let mut lease = self.take(key)?;
        let before = lease;
        change(&mut lease);
        check_change(key, &before, &lease, renewal);
        if lease.facts.lost.is_none() {
            self.put(key, lease);
        } else if lease.is_on_its_way {
            // The lease was lost during a renewal, whose answer changes nothing now.
            self.on_their_way -= 1;
        }
        (lease.facts != before.facts).then_some(lease.facts)
    }

    fn take(&mut self, key: RenewalKey) -> Option<Lease> {
        let lease = self.leases.remove(&key)?;
        if let Some(at) = lease.renew_at() {
            let was_planned =
                self.renewals.remove(&(at, key)) || self.ready.remove(&(lease.facts.deadline, key));
            assert!(was_planned, "invariant 6: {key:?} had no renewal");
        }
        let was_watched = self.turns.remove(&(lease.turns_at(), key));
        assert!(was_watched, "invariant 4: nothing waited for the deadline of {key:?}");
        Some(lease)
    }

    fn put(&mut self, key: RenewalKey, lease: Lease) {
        check_kept(key, &lease);
        if let Some(at) = lease.renew_at() {
            self.renewals.insert((at, key));
        }
        self.turns.insert((lease.turns_at(), key));
        let replaced = self.leases.insert(key, lease);
        assert!(replaced.is_none(), "invariant 6: {key:?} is kept twice");
    }

    /// Counts every lease as lost, because none is renewed any more.
    pub(crate) fn give_up(&mut self) -> Vec<(RenewalKey, LeaseFacts)> {
        let given_up = std::mem::take(self);
        let lost = |(key, lease): (RenewalKey, Lease)| {
            (key, LeaseFacts { lost: Some(Loss::ClientGone), ..lease.facts })
        };
        given_up.leases.into_iter().map(lost).collect()
    }
}

/// The most that a renewal is sent early, so that it can go out together with others.
const TOGETHER_MAX: Duration = Duration::from_millis(250);

/// A number from 0 to 1,000 that spreads renewals over time. Fibonacci hashing puts neighbouring ids far apart.
pub(crate) fn jitter(id: u64) -> u32 {
    let fraction = id.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    u32::try_from((fraction * 1_001) >> 32).unwrap_or_default()
}

#[cfg(test)]
mod tests;
