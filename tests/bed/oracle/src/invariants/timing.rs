//! Measures the time from the expiry of a lease to the next waiter's grant, for L1: a dead holder's lock is passed on in time.
//!
//! Only resources that are used as a plain exclusive lock count: on others, the next waiter may have more to wait for than that
//! lease.

use super::facts::{Fact, HistoryFacts};
use super::lifetime::over_by_us;
use crate::history::{Operation, ParsedAnswer, RecordedCall};

/// An expired lease, and the waiter that got the resource next.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct HandOver {
    /// The lease that ended.
    pub token: u64,
    /// The lease that came next.
    pub next: u64,
    /// How long its lock-delay kept the resource closed.
    pub closed_ms: u64,
    /// From the latest possible end of the lease and its lock-delay to the waiter's answer.
    pub delay_ms: u64,
}

/// Every hand-over in a history.
#[must_use]
pub fn hand_overs(calls: &[RecordedCall]) -> Vec<HandOver> {
    of_facts(&HistoryFacts::read(calls))
}

/// As [`hand_overs`], for a history that is already parsed and sorted.
pub(super) fn of_facts(facts: &HistoryFacts<'_>) -> Vec<HandOver> {
    let mut found = Vec::new();
    let mixed = facts.mixed();
    for (_, of_one) in facts.by_resource().filter(|(resource, _)| !mixed.contains(resource)) {
        let grants: Vec<&Fact<'_>> = of_one
            .into_iter()
            .filter(|fact| matches!(fact.parsed, ParsedAnswer::Granted { repeated: false, .. }))
            .collect();
        found.extend(grants.windows(2).filter_map(|pair| hand_over(facts, pair[0], pair[1])));
    }
    found
}

fn hand_over(facts: &HistoryFacts<'_>, before: &Fact<'_>, after: &Fact<'_>) -> Option<HandOver> {
    let (ParsedAnswer::Granted { token, .. }, ParsedAnswer::Granted { token: next, .. }) =
        (&before.parsed, &after.parsed)
    else {
        return None;
    };
    let lease = facts.lease(*token)?;
    let until_us = over_by_us(facts, lease, after.at)? + lease.delay_ms * 1_000;
    let waited = matches!(after.call.op, Operation::Acquire { wait_ms, .. } if wait_ms > 0)
        && after.call.began_us < until_us;
    if lease.releases.iter().any(|release| release.began_us < until_us) || !waited {
        return None;
    }
    let delay_ms = after.call.ended_us.saturating_sub(until_us) / 1_000;
    Some(HandOver { token: *token, next: *next, closed_ms: lease.delay_ms, delay_ms })
}

#[cfg(test)]
mod tests {
    use super::super::script::Script;
    use super::*;

    #[test]
    fn the_delay_counts_from_the_end_of_the_lease() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 1_120).grant_after_wait("r", "b", 2, (11, 0));

        let found = hand_overs(&script.calls());

        assert_eq!(found, [HandOver { token: 1, next: 2, closed_ms: 0, delay_ms: 110 }]);
    }
}
