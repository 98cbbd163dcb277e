//! Checks that every answer has a reason in the calls before it.
//!
//! Overlapping leases, growing tokens and the like are left to the files of the single guarantees, `s1_one_holder.rs` to
//! `s8_reads.rs`.

use super::Breach;
use super::facts::{Fact, HistoryFacts};
use super::lifetime::at_least_us;
use crate::history::{Operation, ParsedAnswer, ParsedRefusal, RecordedCall};
use std::collections::BTreeMap;

/// A node times out an acquire without a wait if it couldn't propose the acquire for this long.
const TRY_TOO_LATE_US: u64 = 2_000_000;

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let mut by_request: BTreeMap<(&str, &str), Vec<&RecordedCall>> = BTreeMap::new();
    for call in facts.calls() {
        if let Some(key) = call.op.request() {
            by_request.entry(key).or_default().push(call);
        }
    }
    let none = Vec::new();
    let explained = facts.iter().filter_map(|fact| {
        let key = fact.call.op.request();
        let of_request = key.and_then(|key| by_request.get(&key)).unwrap_or(&none);
        let text = unexplained(facts, fact, of_request)?;
        Some(Breach::new("replay", format!("{} at {}: {text}", fact.resource, fact.at), &[fact.call]))
    });
    explained.collect()
}

/// Why an answer isn't allowed, if it isn't.
fn unexplained(facts: &HistoryFacts<'_>, fact: &Fact<'_>, of_request: &[&RecordedCall]) -> Option<String> {
    match &fact.parsed {
        ParsedAnswer::Granted { token, remaining_ms, .. } => {
            let ttl_ms = facts.lease(*token)?.ttl_ms;
            let nonsense = *remaining_ms == 0 || (ttl_ms > 0 && *remaining_ms > ttl_ms);
            nonsense.then(|| format!("{remaining_ms} ms of a lease of {ttl_ms} ms"))
        }
        ParsedAnswer::Renewed { remaining_ms } => {
            let ttl_ms = facts.lease_meant(&fact.call.op)?.ttl_ms;
            let nonsense = *remaining_ms == 0 || *remaining_ms > ttl_ms;
            nonsense.then(|| format!("renewed to {remaining_ms} ms of {ttl_ms} ms"))
        }
        ParsedAnswer::Released { already: true } => {
            let lease = facts.lease_meant(&fact.call.op)?;
            let other =
                lease.releases.iter().any(|call| call.number != fact.call.number && is_before(call, fact));
            (!other).then(|| format!("token {} was released already, and by nobody", lease.token))
        }
        ParsedAnswer::Queued { .. } if wait_ms(&fact.call.op) == Some(0) => {
            Some("a try-once is queued".to_owned())
        }
        ParsedAnswer::Refused(refused) => refusal(facts, fact, refused, of_request),
        _ => None,
    }
}

fn refusal(
    facts: &HistoryFacts<'_>,
    fact: &Fact<'_>,
    refused: &ParsedRefusal,
    of_request: &[&RecordedCall],
) -> Option<String> {
    match refused.code.as_str() {
        // An acquire that waits is queued instead of getting these errors. A retry keeps the wait of its first call, and in these
        // workloads all calls of a request have the same wait.
        code @ ("held" | "closed" | "waiters_ahead") if wait_ms(&fact.call.op) > Some(0) => {
            Some(format!("{code}, though it would wait"))
        }
        "held" if refused.held.is_none() => Some("held, and by nobody".to_owned()),
        "timed_out" => timed_out(fact, of_request),
        "cancelled" => {
            let cancel = of_request
                .iter()
                .any(|call| matches!(call.op, Operation::Cancel { .. }) && is_before(call, fact));
            // A waiter whose call broke off is dropped after the waiter grace.
            let earlier =
                of_request.iter().any(|call| call.number != fact.call.number && is_before(call, fact));
            (!cancel && !earlier).then(|| "cancelled by nobody".to_owned())
        }
        "superseded" => {
            let other =
                of_request.iter().any(|call| call.number != fact.call.number && is_before(call, fact));
            (!other).then(|| "superseded by nothing".to_owned())
        }
        "lease_ended" => lease_ended(facts, fact, refused, of_request),
        code @ ("lock_delay" | "other_mode" | "waiters_ahead") => {
            // Also a call that is refused in the end, with `applied: no`, may have been in the queue.
            let mut earlier = facts.calls().iter().filter(|call| call.began_us <= fact.call.ended_us);
            let is_caused = earlier.any(|call| may_cause(facts, &call.op, code, fact));
            (!is_caused).then(|| format!("{code}, and no call can have caused that"))
        }
        "not_holder" | "held" | "closed" => None,
        // Only the simulator knows which policy was in force at which time.
        "out_of_policy" | "over_limit" if facts.calls().iter().any(|call| changes_policy(call, fact)) => None,
        other => Some(format!("{other} isn't a refusal that this workload asks for")),
    }
}

/// Why a `lease_ended` error isn't allowed, if it isn't: a lease may only expire, or end as its holder asked.
fn lease_ended(
    facts: &HistoryFacts<'_>,
    fact: &Fact<'_>,
    refused: &ParsedRefusal,
    of_request: &[&RecordedCall],
) -> Option<String> {
    let is_among = |calls: &[&RecordedCall]| {
        calls.iter().any(|call| call.number != fact.call.number && is_before(call, fact))
    };
    // A repeated transfer may report the end of the new lease.
    let meant = facts.lease_meant(&fact.call.op).filter(|_| !is_among(of_request));
    let lease = meant.or_else(|| refused.token.and_then(|token| facts.lease(token)))?;
    match refused.reason.as_deref() {
        Some("expired") => None,
        Some("released") if is_among(&lease.releases) => None,
        Some("transferred") if is_among(&lease.transfers) => None,
        // The grant was answered, so the lease can't have been abandoned.
        reason => Some(format!("token {} ended as {reason:?}, which nobody asked for", lease.token)),
    }
}

/// Whether an operation may have caused the obstacle that a request's error names.
fn may_cause(facts: &HistoryFacts<'_>, op: &Operation, code: &str, fact: &Fact<'_>) -> bool {
    let resource = fact.resource.as_str();
    match (code, op) {
        ("lock_delay", Operation::Release { resource: named, close_ms: 1.., .. }) => {
            match facts.lease_meant(op) {
                Some(lease) => lease.resources.contains(&resource),
                // The released lease's grant isn't in the history, so look for a call that asked for both resources together.
                None => facts.calls().iter().any(|call| {
                    [named, resource].iter().all(|wanted| call.op.resources().any(|own| own == *wanted))
                }),
            }
        }
        _ if !op.resources().any(|named| named == resource) => false,
        ("lock_delay", Operation::Acquire { delay_ms, .. }) => *delay_ms > 0,
        ("waiters_ahead", Operation::Acquire { also, wait_ms: 1.., .. }) => !also.is_empty(),
        ("other_mode", Operation::Acquire { mode: other, .. }) => {
            matches!(fact.call.op, Operation::Acquire { mode, .. } if mode.clashes_with(*other))
        }
        _ => false,
    }
}

/// Why a `timed_out` error isn't allowed, if it isn't: no request may time out before its wait is over.
fn timed_out(fact: &Fact<'_>, of_request: &[&RecordedCall]) -> Option<String> {
    let first_us = of_request.iter().map(|call| call.began_us).min()?;
    let waited_us = fact.call.ended_us.saturating_sub(first_us);
    let least_us = match wait_ms(&fact.call.op)? {
        0 => TRY_TOO_LATE_US,
        wait_ms => at_least_us(wait_ms),
    };
    (waited_us < least_us).then(|| format!("timed out after {waited_us} µs, expected at least {least_us}"))
}

fn changes_policy(call: &RecordedCall, fact: &Fact<'_>) -> bool {
    matches!(call.op, Operation::ChangePolicy { .. }) && is_before(call, fact)
}

fn wait_ms(op: &Operation) -> Option<u64> {
    if let Operation::Acquire { wait_ms, .. } = op { Some(*wait_ms) } else { None }
}

fn is_before(call: &RecordedCall, fact: &Fact<'_>) -> bool {
    call.may_precede(fact.call)
}

#[cfg(test)]
mod tests {
    use super::super::script::{Script, permits};
    use super::*;
    use crate::history::AskedMode::{Exclusive, Shared};

    fn found(script: &Script) -> usize {
        check(&HistoryFacts::read(&script.calls())).len()
    }

    #[test]
    fn an_end_that_nobody_asked_for_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).renew_refused("r", 1, ("lease_ended", "released"), (11, 0));
        script.at(40, 50).renew_refused("r", 1, ("lease_ended", "forced"), (12, 0));
        script.at(60, 70).released_already("r", 1, 2, (13, 0));

        assert_eq!(found(&script), 3);
    }

    #[test]
    fn a_wait_that_ends_more_than_one_step_of_cluster_time_too_early_is_found() {
        for (ended_ms, breaches) in [(450, 1), (498, 1), (499, 0)] {
            let mut script = Script::new();
            script.at(0, ended_ms).acquire_refused("r", ("a", 1), "timed_out", (10, 0));

            assert_eq!(found(&script), breaches, "after {ended_ms} of 500 ms");
        }
    }

    #[test]
    fn a_cancel_and_a_queue_that_nobody_asked_for_are_found() {
        let mut script = Script::new();
        script.at(0, 450).acquire_refused("r", ("a", 1), "cancelled", (10, 0));
        script.at(0, 450).acquire_refused("r", ("b", 2), "superseded", (11, 0));
        script.at(0, 450).acquire_refused("r", ("c", 3), "held", (12, 0));
        script.at(0, 450).acquire_refused("r", ("d", 4), "lock_delay", (13, 0));

        assert_eq!(found(&script), 4);
    }

    #[test]
    fn a_limit_that_nobody_can_have_changed_is_found() {
        let mut script = Script::new();
        script.at(0, 50).acquire_refused("r", ("a", 1), "out_of_policy", (10, 0));
        script.at(60, 70).change_policy_unknown();
        script.at(80, 90).acquire_refused("r", ("b", 2), "over_limit", (11, 0));

        assert_eq!(found(&script), 1);
    }

    #[test]
    fn what_was_asked_for_passes() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).release_unknown("r", 1);
        script.at(40, 50).released_already("r", 1, 2, (11, 0));
        script.at(0, 600).acquire_refused("r", ("b", 3), "timed_out", (12, 0));

        assert_eq!(found(&script), 0);
    }

    #[test]
    fn only_another_kind_or_number_is_another_mode() {
        for (mode, breaches) in [(Shared, 0), (permits(1, 4), 0), (permits(3, 3), 1), (Exclusive, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", permits(1, 3), (1, 1), (10, 0));
            script.at(20, 30).try_refused("r", mode, "other_mode", (11, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{mode:?}");
        }
    }

    #[test]
    fn a_request_for_several_explains_refusals_at_its_own_resources() {
        for (resource, breaches) in [("s", 0), ("t", 2)] {
            let mut script = Script::new();
            script.at(10, 20).try_refused(resource, Exclusive, "waiters_ahead", (9, 0));
            script.at(0, 30).grant_several(("r", "s"), 1, (10, 0));
            script.at(40, 50).released_closing("r", 1, 500, (11, 0));
            script.at(60, 70).try_refused(resource, Exclusive, "lock_delay", (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{resource:?}");
        }
    }

    /// No answer shows the grant of the released lease, but an acquire asked for `r` and `s` together, so both may stay closed.
    #[test]
    fn a_release_of_a_lease_whose_grant_is_unknown_explains_a_lock_delay_of_what_was_asked_with_it() {
        for (resource, breaches) in [("r", 0), ("s", 0), ("t", 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_several(("r", "s"), 2, (10, 0));
            script.at(40, 50).released_closing("r", 1, 500, (11, 0));
            script.at(60, 70).try_refused(resource, Exclusive, "lock_delay", (12, 0));

            assert_eq!(found(&script), breaches, "{resource:?}");
        }
    }

    #[test]
    fn a_lease_ends_as_transferred_only_after_a_transfer() {
        for (ms, breaches) in [(20, 0), (60, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant("r", "a", 1, (10, 0));
            script.at(ms, 70).transferred("r", (1, 3), (11, 0));
            script.lose_answer();
            script.at(40, 50).renew_refused("r", 1, ("lease_ended", "transferred"), (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{ms:?}");
        }
    }

    #[test]
    fn a_request_that_times_out_later_may_have_been_in_the_way() {
        let mut script = Script::new();
        script.at(0, 2_500).try_refused("r", Shared, "timed_out", (11, 0));
        script.at(20, 30).try_refused("r", permits(1, 3), "other_mode", (10, 0));

        assert_eq!(found(&script), 0);
    }
}
