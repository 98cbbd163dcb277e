//! L1: a dead holder's resource reaches the next waiter in time while there are no faults. During faults, the time
//! without a leader comes on top; `lost_wake_up` checks that case.
//!
//! This is checked twice: by the cluster's clock, exactly as L1 states it, and by the simulation's clock, as clients see it, in
//! case the cluster's clock stands still.

use super::{Evidence, Violation};
use kunci_oracle::{HandOver, ParsedAnswer, RecordedCall, hand_overs};

/// L1 allows this many ms of cluster time from the end of a lease and its lock-delay to the next waiter's grant.
const WITHIN_MS: u64 = 250;
/// Extra time on a network that loses data: nothing is committed while a lost message is retransmitted, in practice at most
/// twice.
const SENT_AGAIN_MS: u64 = 600;
/// Extra time until the client sees its grant: for the commit, and for the retransmission of lost data.
const SEEN_LATER_MS: u64 = 650;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let Some(well) = &case.gathered.well else { return Vec::new() };
    let within_ms = WITHIN_MS + if case.loses_data { SENT_AGAIN_MS } else { 0 };
    let mut found = Vec::new();
    for hand_over in hand_overs(case.calls()) {
        let Some(next) = case.calls().iter().find(|call| grants(call, hand_over.next)) else { continue };
        let over_us = next.ended_us.saturating_sub(hand_over.delay_ms * 1_000);
        if over_us <= well.start || next.ended_us > well.end {
            continue;
        }
        if !case.committed.grant_follows(hand_over.token, hand_over.next) {
            // Another client held the lock in between, but the answer to that client was lost.
            continue;
        }
        let late = late_by_cluster_ms(case, &hand_over).filter(|late| *late > within_ms);
        if let Some(late) = late {
            found.push(late_hand_over(
                &hand_over,
                next,
                &format!("{late} ms of cluster time later, within {within_ms} ms"),
            ));
        }
        if hand_over.delay_ms > WITHIN_MS + SEEN_LATER_MS {
            let (seen, within) = (hand_over.delay_ms, WITHIN_MS + SEEN_LATER_MS);
            found.push(late_hand_over(&hand_over, next, &format!("{seen} ms later, within {within} ms")));
        }
    }
    found
}

/// The cluster time from the end of the lease and its lock-delay to the next grant; `None` unless the next holder was in the
/// queue. The committed history decides that: clients know the end of a lease only roughly, so to them a request that came after
/// the end may look as if it had waited.
fn late_by_cluster_ms(case: &Evidence<'_>, hand_over: &HandOver) -> Option<u64> {
    let end_ms = case.watched.end_ms(hand_over.token)? + hand_over.closed_ms;
    let queued_ms = case.committed.queued_ms(hand_over.token, hand_over.next)?;
    let granted = case.committed.at(hand_over.next)??;
    Some(granted.at_ms.saturating_sub(end_ms.max(queued_ms)))
}

fn late_hand_over(hand_over: &HandOver, next: &RecordedCall, when: &str) -> Violation {
    let text = format!(
        "the lease of token {} was over, and its resource came to the next {when} expected",
        hand_over.token
    );
    Violation::new(text, &[next])
}

fn grants(call: &RecordedCall, wanted: u64) -> bool {
    let parsed = call.answer().and_then(|answer| ParsedAnswer::read(&call.op, answer).ok());
    matches!(parsed, Some(ParsedAnswer::Granted { token, repeated: false, .. }) if token == wanted)
}
