//! The shortest time that a lease must last.
//!
//! As "Time" in docs/guarantees.md describes, a client counts the remaining time of an answer from before its call, and the
//! cluster's clock never runs ahead of real time by more than 500 ppm. So by this machine's clock the lease can't end earlier,
//! unless its holder releases or transfers it.

use super::facts::HistoryFacts;
use super::leases::GrantedLease;
use crate::history::{Operation, ParsedAnswer, Position, RecordedCall};

/// Parts of a million that the cluster's clock may be fast.
const RATE_ERROR_PPM: u64 = 500;

/// The time until which the lease can't expire, on the clock of the history. Only answers before the position `before` count.
pub(super) fn guaranteed_until_us(
    facts: &HistoryFacts<'_>,
    lease: &GrantedLease<'_>,
    before: Position,
) -> Option<u64> {
    // An answer with no time left proves nothing: the entry that ends the lease may have been proposed before it.
    let reported = reported_remaining(facts, lease, before).filter(|(_, remaining_ms)| *remaining_ms > 0);
    let until = reported.map(|(call, remaining_ms)| {
        // A waiter's lease begins at its grant, after the call began. So this bound is too early, which is safe.
        call.began_us + at_least_us(remaining_ms)
    });
    until.max()
}

/// The shortest time on this machine's clock in which the cluster's clock can move by `ms`. That clock counts whole milliseconds,
/// and its first step may come at once.
pub(super) fn at_least_us(ms: u64) -> u64 {
    steps_us(ms.saturating_sub(1))
}

/// The shortest time on this machine's clock from one step of the cluster's clock to the one that is `ms` later.
pub(super) fn steps_us(ms: u64) -> u64 {
    let real_us = ms * 1_000;
    real_us - real_us * RATE_ERROR_PPM / 1_000_000
}

/// The latest time at which the lease expires: each answer's remaining time counted from the end of its call.
pub(super) fn over_by_us(
    facts: &HistoryFacts<'_>,
    lease: &GrantedLease<'_>,
    before: Position,
) -> Option<u64> {
    reported_remaining(facts, lease, before)
        .map(|(call, remaining_ms)| call.ended_us + remaining_ms * 1_000)
        .max()
}

/// Every answer before a position that tells how long the lease lasts.
fn reported_remaining<'f, 'a>(
    facts: &'f HistoryFacts<'a>,
    lease: &'f GrantedLease<'_>,
    before: Position,
) -> impl Iterator<Item = (&'a RecordedCall, u64)> {
    let of_lease = lease
        .resources
        .iter()
        .flat_map(move |resource| facts.of(resource).take_while(move |fact| fact.at < before));
    of_lease.filter_map(move |fact| {
        let remaining_ms = match &fact.parsed {
            ParsedAnswer::Granted { token, remaining_ms, .. } if *token == lease.token => *remaining_ms,
            ParsedAnswer::Renewed { remaining_ms } if means(&fact.call.op, lease) => *remaining_ms,
            ParsedAnswer::Status { held: Some(held), .. } if held.token == lease.token => held.remaining_ms,
            _ => return None,
        };
        Some((fact.call, remaining_ms))
    })
}

/// The releases and transfers that may have ended the lease by the time that a call was answered.
pub(super) fn possible_ends<'a>(
    lease: &GrantedLease<'a>,
    by: &RecordedCall,
) -> impl Iterator<Item = &'a RecordedCall> {
    lease.releases.iter().chain(&lease.transfers).copied().filter(|end| end.may_precede(by))
}

fn means(op: &Operation, lease: &GrantedLease<'_>) -> bool {
    matches!(op, Operation::Renew { lease: id, .. } if *id == lease.id)
}
