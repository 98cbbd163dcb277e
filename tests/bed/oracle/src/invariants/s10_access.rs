//! S10: no call is carried out, and no data delivered, unless the rules in force allow it to the caller.
//!
//! A call may have been decided by any rules that were in force between its beginning and its answer. A wait or a stream may go
//! on for one second of cluster time after it lost its right. So what it delivers is also checked against the rules of that
//! second, but not against older ones.

use super::Breach;
use crate::history::{AccessCall, RulesChange, RulesVerdict, TokenRights};
use std::collections::BTreeMap;

/// How long a wait or a stream may outlive its right, in ms of cluster time.
const OUTLIVES_MS: u64 = 1_000;

/// Checks S10. `changes` are the changes of the access rules in order, and the first was made before any call. `cluster_ms` gives
/// the cluster time of a revision.
#[must_use]
pub fn check_access(
    changes: &[RulesChange],
    calls: &[AccessCall],
    cluster_ms: impl Fn(u64) -> Option<u64>,
) -> Vec<Breach> {
    let wrong = calls.iter().filter(|call| !is_explained(changes, call, &cluster_ms));
    let wrong = wrong.map(|call| Breach::new("S10", format!("no rules in force decide so: {call:?}"), &[]));
    wrong.chain(leases_given_to_others(calls)).collect()
}

/// Whether any rules that may have been in force during the call give the verdict that it got.
fn is_explained(
    changes: &[RulesChange],
    call: &AccessCall,
    cluster_ms: &impl Fn(u64) -> Option<u64>,
) -> bool {
    let over = over_for_long(changes, call, cluster_ms);
    let over = over.max(changes.partition_point(|change| change.ended_us < call.began_us));
    let until = changes.partition_point(|change| change.began_us <= call.ended_us);
    let possible = changes.get(over.saturating_sub(1)..until).unwrap_or_default();
    possible.iter().any(|change| decides_so(&change.rules, call))
}

/// How many changes of the rules were made more than `OUTLIVES_MS` before the event that the call delivered. The rules that they
/// replaced can't justify that event.
fn over_for_long(
    changes: &[RulesChange],
    call: &AccessCall,
    cluster_ms: &impl Fn(u64) -> Option<u64>,
) -> usize {
    let RulesVerdict::Allowed { revision: Some(event), .. } = call.verdict else { return 0 };
    let Some(event_ms) = cluster_ms(event) else { return 0 };
    let is_long_ago = |change: &RulesChange| {
        // A change gets its cluster time when it is proposed, but may take effect seconds later. So real time is checked too.
        call.ended_us > change.ended_us + OUTLIVES_MS * 1_000
            && change.revision < event
            && cluster_ms(change.revision).is_some_and(|made_ms| event_ms > made_ms + OUTLIVES_MS)
    };
    changes.iter().rposition(is_long_ago).map_or(0, |last| last + 1)
}

fn decides_so(rules: &TokenRights, call: &AccessCall) -> bool {
    let rights = call.shown.as_ref().and_then(|shown| rules.get(shown));
    let is_allowed = rights.is_some_and(|rights| {
        rights.iter().any(|one| one.right == call.right && call.scope.starts_with(&one.prefix))
    });
    match call.verdict {
        RulesVerdict::Allowed { .. } => is_allowed,
        RulesVerdict::Unauthenticated => rights.is_none(),
        RulesVerdict::Forbidden => rights.is_some() && !is_allowed,
    }
}

/// Only the caller that acquired a lease receives it, even if another caller names the same owner and request id.
fn leases_given_to_others(calls: &[AccessCall]) -> Vec<Breach> {
    let mut first_receiver: BTreeMap<&str, &AccessCall> = BTreeMap::new();
    let others = calls.iter().filter_map(|call| {
        let RulesVerdict::Allowed { lease: Some(lease), .. } = &call.verdict else { return None };
        let first = first_receiver.entry(lease).or_insert(call);
        (first.shown != call.shown).then(|| {
            Breach::new(
                "S10",
                format!("a caller receives another one's lease: {first:?}, then {call:?}"),
                &[],
            )
        })
    });
    others.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::PrefixRight;

    /// Rules for a caller that may read `a/` at first, loses that right between 100 and 110 ms, and regains it between 5,000 and
    /// 5,010 ms. In these tests, revision n has the cluster time n × 100 ms.
    fn changes() -> [RulesChange; 3] {
        let rules = |rights| TokenRights::from([("caller".to_owned(), rights)]);
        let may_read = vec![PrefixRight { right: "read", prefix: "a/".to_owned() }];
        [(0, 0, 1, may_read.clone()), (100, 110, 20, Vec::new()), (5_000, 5_010, 90, may_read)].map(
            |(began_ms, ended_ms, revision, rights)| RulesChange {
                began_us: began_ms * 1_000,
                ended_us: ended_ms * 1_000,
                revision,
                rules: rules(rights),
            },
        )
    }

    fn call(from_ms: u64, to_ms: u64, verdict: RulesVerdict) -> AccessCall {
        let (shown, scope) = (Some("caller".to_owned()), "a/1".to_owned());
        AccessCall {
            began_us: from_ms * 1_000,
            ended_us: to_ms * 1_000,
            shown,
            right: "read",
            scope,
            verdict,
        }
    }

    fn delivered(revision: impl Into<Option<u64>>) -> RulesVerdict {
        RulesVerdict::Allowed { revision: revision.into(), lease: None }
    }

    fn found(call: &AccessCall) -> usize {
        check_access(&changes(), std::slice::from_ref(call), |revision| Some(revision * 100)).len()
    }

    #[test]
    fn a_call_after_a_change_was_answered_is_never_decided_by_the_old_rules() {
        assert_eq!(found(&call(111, 200, delivered(None))), 1);
        assert_eq!(found(&call(111, 200, RulesVerdict::Forbidden)), 0);
        assert_eq!(found(&call(5_011, 5_020, RulesVerdict::Forbidden)), 1);
        assert_eq!(found(&call(5_011, 5_020, delivered(None))), 0);
    }

    #[test]
    fn while_a_change_is_made_both_rules_may_decide() {
        for (from_ms, to_ms) in [(90, 100), (105, 107), (110, 200), (4_000, 5_000)] {
            assert_eq!(found(&call(from_ms, to_ms, delivered(None))), 0);
            assert_eq!(found(&call(from_ms, to_ms, RulesVerdict::Forbidden)), 0);
        }
    }

    #[test]
    fn what_no_rule_ever_allowed_is_found() {
        assert_eq!(found(&AccessCall { scope: "b/1".to_owned(), ..call(1, 2, delivered(None)) }), 1);
        assert_eq!(found(&AccessCall { right: "lock", ..call(1, 2, delivered(None)) }), 1);
        assert_eq!(found(&AccessCall { shown: None, ..call(1, 2, delivered(None)) }), 1);
        assert_eq!(found(&AccessCall { shown: None, ..call(1, 2, RulesVerdict::Forbidden) }), 1);
        assert_eq!(found(&AccessCall { shown: None, ..call(1, 2, RulesVerdict::Unauthenticated) }), 0);
    }

    /// The stream began while its reader had the right.
    #[test]
    fn an_event_is_told_for_a_second_after_the_right_is_lost() {
        assert_eq!(found(&call(50, 1_200, delivered(30))), 0);
        assert_eq!(found(&call(50, 1_200, delivered(31))), 1);
        assert_eq!(found(&call(50, 6_000, delivered(95))), 0);
    }

    /// The change of the rules waited for a quorum, so the next entry's cluster time is more than a second after the change's.
    #[test]
    fn the_grace_for_events_starts_when_an_access_change_takes_effect() {
        assert_eq!(found(&call(105, 150, delivered(31))), 0);
    }

    #[test]
    fn a_lease_that_two_callers_are_told_is_found() {
        let grant = RulesVerdict::Allowed { revision: None, lease: Some("l".to_owned()) };
        let mine = call(1, 2, grant);
        let others = AccessCall { shown: Some("other".to_owned()), ..mine.clone() };
        assert_eq!(leases_given_to_others(&[mine.clone(), mine.clone()]), []);
        assert_eq!(leases_given_to_others(&[mine, others]).len(), 1);
    }
}
