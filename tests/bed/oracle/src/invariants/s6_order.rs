//! S6: attached waiters, whose clients are connected, are served in the order of the queue, and no request overtakes them.
//!
//! Clients see the queue when they read it. A waiter whose only call was open from before that read until its grant was attached
//! all the time. So no request behind it, and no later one, may be granted in between. A waiter with an earlier call that broke
//! off isn't checked: the queue may have shown that call, whose waiter is detached until the next call reaches the log.

use super::Breach;
use super::facts::{Fact, HistoryFacts};
use crate::history::{Operation, ParsedAnswer, RecordedCall};
use std::collections::BTreeMap;

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let acquires = Acquires::of(facts.calls());
    facts.by_resource().flat_map(|(_, of_one)| of_resource(&of_one, &acquires)).collect()
}

/// How many waiters were seen in a read of the queue and later granted. The order is checked for each of them.
pub(super) fn followed_count(facts: &HistoryFacts<'_>) -> usize {
    let acquires = Acquires::of(facts.calls());
    facts.by_resource().map(|(_, of_one)| followed(&of_one, &acquires).len()).sum()
}

/// All acquire calls, by resource and owner.
struct Acquires<'a>(BTreeMap<(&'a str, &'a str), Vec<&'a RecordedCall>>);

impl<'a> Acquires<'a> {
    fn of(calls: &'a [RecordedCall]) -> Self {
        let mut acquires: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for call in calls {
            let Some(owner) = owner_of(call) else { continue };
            for resource in call.op.resources() {
                acquires.entry((resource, owner)).or_default().push(call);
            }
        }
        Self(acquires)
    }

    /// Whether the owner's waiter in a read of the queue can only belong to this call.
    fn is_only(&self, call: &RecordedCall, read: &RecordedCall) -> bool {
        let (Some(resource), Some(owner)) = (read.op.resource(), owner_of(call)) else { return false };
        let others = self.0.get(&(resource, owner)).into_iter().flatten();
        others
            .filter(|other| other.number != call.number && other.began_us < read.ended_us)
            .all(|other| is_answered_before(other, read.began_us))
    }
}

/// Whether the call was answered before `by_us` with a known outcome, so that it left no attached waiter in the queue.
fn is_answered_before(call: &RecordedCall, by_us: u64) -> bool {
    call.ended_us < by_us && call.answer().is_some_and(|answer| answer.body["applied"] != "unknown")
}

/// A waiter that was in the queue at a read of it, and waited in its only call until its grant.
struct Followed<'f, 'a> {
    seen: &'f Fact<'a>,
    served: &'f Fact<'a>,
    owner: &'f str,
    ahead: Vec<&'f str>,
}

fn followed<'f, 'a>(of_one: &[&'f Fact<'a>], acquires: &Acquires<'_>) -> Vec<Followed<'f, 'a>> {
    let grants: Vec<&Fact<'a>> = of_one.iter().copied().filter(|fact| is_first_grant(fact)).collect();
    let mut found = Vec::new();
    for seen in of_one {
        let ParsedAnswer::Queue { waiters } = &seen.parsed else { continue };
        for (place, (owner, attached)) in waiters.iter().enumerate() {
            let waited_through = |grant: &&&Fact<'_>| {
                owner_of(grant.call) == Some(owner)
                    && grant.call.began_us < seen.call.began_us
                    && grant.call.ended_us > seen.call.ended_us
                    && grant.at > seen.at
                    && acquires.is_only(grant.call, seen.call)
            };
            if let Some(served) = grants.iter().find(waited_through).filter(|_| *attached) {
                let ahead = waiters[..place].iter().map(|(owner, _)| owner.as_str()).collect();
                found.push(Followed { seen, served, owner, ahead });
            }
        }
    }
    found
}

fn of_resource(of_one: &[&Fact<'_>], acquires: &Acquires<'_>) -> Vec<Breach> {
    let grants: Vec<&Fact<'_>> = of_one.iter().copied().filter(|fact| is_first_grant(fact)).collect();
    let mut breaches = Vec::new();
    for Followed { seen, served, owner, ahead } in followed(of_one, acquires) {
        let barged = grants.iter().filter(|grant| {
            grant.at > seen.at
                && (grant.at, grant.revision) < (served.at, served.revision)
                && owner_of(grant.call).is_some_and(|other| other != owner && !ahead.contains(&other))
        });
        breaches.extend(barged.map(|grant| {
            let text = format!(
                "{}: {owner} waited at {}, and {} was granted at {} before it",
                seen.resource,
                seen.at,
                owner_of(grant.call).unwrap_or_default(),
                grant.at
            );
            Breach::new("S6", text, &[seen.call, grant.call, served.call])
        }));
    }
    breaches
}

fn is_first_grant(fact: &Fact<'_>) -> bool {
    matches!(
        (&fact.parsed, &fact.call.op),
        (ParsedAnswer::Granted { repeated: false, .. }, Operation::Acquire { .. })
    )
}

fn owner_of(call: &RecordedCall) -> Option<&str> {
    match &call.op {
        Operation::Acquire { owner, .. } => Some(owner),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::script::Script;
    use super::*;
    use crate::history::AskedMode::Shared;

    fn history(first: &str, second: &str) -> Script {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(100, 110).queue("r", &["b", "c"], (13, 0));
        script.at(20, 200).grant_after_wait("r", first, 5, (14, 0));
        script.at(20, 300).grant_after_wait("r", second, 7, (15, 0));
        script
    }

    #[test]
    fn a_waiter_that_overtakes_another_is_found() {
        assert_eq!(check(&HistoryFacts::read(&history("c", "b").calls())).len(), 1);
    }

    #[test]
    fn a_newcomer_that_barges_in_is_found() {
        let mut script = history("b", "c");
        script.at(250, 260).grant("r", "d", 6, (14, 5));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn the_order_of_the_queue_passes_and_so_does_a_waiter_that_came_back() {
        assert_eq!(check(&HistoryFacts::read(&history("b", "c").calls())), []);

        let mut script = Script::new();
        script.at(100, 110).queue("r", &["b", "c"], (13, 0));
        script.at(20, 200).grant_after_wait("r", "c", 5, (14, 0));
        script.at(150, 300).grant_after_wait("r", "b", 7, (15, 0));
        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    /// A client gave up a call and retried with the same request id. The queue shows the waiter as attached because of the first
    /// call; the retry reaches the log only after others were served.
    #[test]
    fn a_waiter_whose_first_call_broke_off_may_be_passed_over_until_its_second_one_is_there() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 25).acquire_unknown("r", "b", 7);
        script.at(100, 110).queue("r", &["b", "c"], (13, 0));
        script.at(20, 200).grant_after_wait("r", "c", 5, (14, 0));
        script.at(30, 300).grant_after_wait("r", "b", 7, (15, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_reader_that_joins_readers_past_a_waiting_writer_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
        script.at(100, 110).queue("r", &["b"], (12, 0));
        script.at(120, 130).grant_in("r", Shared, (3, 1), (13, 0));
        script.at(20, 2_000).grant_after_wait("r", "b", 6, (15, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_transfer_goes_past_the_queue() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(100, 110).queue("r", &["b"], (12, 0));
        script.at(120, 130).transferred("r", (1, 4), (13, 0));
        script.at(20, 2_000).grant_after_wait("r", "b", 6, (15, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }
}
