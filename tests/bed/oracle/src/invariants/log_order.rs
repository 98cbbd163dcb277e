//! The order of the log: the positions of decided answers agree with real time.
//!
//! A call that ended before another one began has the smaller position; two reads may have the same, since a read comes after
//! the whole entry.

use super::Breach;
use super::facts::{Fact, HistoryFacts};
use crate::history::{Operation, ParsedAnswer};

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let mut breaches = against_time(facts);
    breaches.extend(revisions(facts));
    breaches
}

fn against_time(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let mut by_begin: Vec<&Fact<'_>> = facts.iter().filter(|fact| has_place(fact)).collect();
    let mut by_end = by_begin.clone();
    by_begin.sort_by_key(|fact| fact.call.began_us);
    by_end.sort_by_key(|fact| fact.call.ended_us);
    let mut ended = by_end.into_iter().peekable();
    let mut last: Option<&Fact<'_>> = None;
    let mut breaches = Vec::new();
    for fact in by_begin {
        while let Some(before) = ended.next_if(|before| before.call.ended_us < fact.call.began_us) {
            if last.is_none_or(|last| (before.at, !is_read(before)) > (last.at, !is_read(last))) {
                last = Some(before);
            }
        }
        if let Some(last) = last
            && !may_follow(last, fact)
        {
            let text = format!(
                "an answer at {} was there before a call began that is placed at {}",
                last.at, fact.at
            );
            breaches.push(Breach::new("log order", text, &[last.call, fact.call]));
        }
    }
    breaches
}

fn may_follow(before: &Fact<'_>, after: &Fact<'_>) -> bool {
    let both_read = is_read(before) && is_read(after);
    before.at < after.at || (both_read && before.at == after.at)
}

/// Whether a node may have given this answer without writing a log entry. Besides reads, that is true of opening a closure that
/// doesn't exist, and of a refused acquire that doesn't wait.
fn is_read(fact: &Fact<'_>) -> bool {
    match (&fact.call.op, &fact.parsed) {
        (Operation::Acquire { wait_ms: 0, .. }, ParsedAnswer::Refused(refused)) => {
            ["held", "lock_delay", "closed", "waiters_ahead"].contains(&refused.code.as_str())
        }
        (op, parsed) => op.is_read() || *parsed == ParsedAnswer::Opened,
    }
}

/// Whether the answer's position orders it. That of a `timed_out` error may not: a node itself times out a request that waited
/// too long to be proposed.
fn has_place(fact: &Fact<'_>) -> bool {
    !matches!(&fact.parsed, ParsedAnswer::Refused(refused) if refused.code == "timed_out")
}

/// The revision is a count of events, so it must never decrease along the log.
fn revisions(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let mut breaches = Vec::new();
    let mut last: Option<&Fact<'_>> = None;
    for fact in facts.iter().filter(|fact| has_place(fact)) {
        if let Some(last) = last
            && last.at < fact.at
            && last.revision > fact.revision
        {
            let text = format!(
                "revision {} at {} and then {} at {}",
                last.revision, last.at, fact.revision, fact.at
            );
            breaches.push(Breach::new("log order", text, &[last.call, fact.call]));
        }
        if last.is_none_or(|last| last.revision <= fact.revision) {
            last = Some(fact);
        }
    }
    breaches
}

#[cfg(test)]
mod tests {
    use super::super::script::Script;
    use super::*;
    use crate::history::AskedMode::Exclusive;

    #[test]
    fn an_answer_from_before_an_earlier_answer_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 5, (20, 0));
        script.at(20, 30).status_held("r", "a", 5, (19, 1));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_revision_that_goes_back_is_found() {
        let mut script = Script::new();
        script.at(0, 30).grant("r", "a", 7, (20, 0));
        script.at(10, 40).grant("s", "b", 6, (21, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn calls_at_the_same_time_may_come_in_any_order_and_reads_may_share_a_place() {
        let mut script = Script::new();
        script.at(0, 30).grant("r", "a", 5, (20, 0));
        script.at(10, 40).status_free("r", (19, 1));
        script.at(50, 60).status_held("r", "a", 5, (20, 1));
        script.at(70, 80).status_held("r", "a", 5, (20, 1));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_command_never_shares_the_place_of_an_earlier_one() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 5, (20, 0));
        script.at(20, 30).grant("s", "b", 6, (20, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn only_a_blocked_try_shares_its_place_with_reads() {
        for (code, breaches) in [("held", 0), ("closed", 0), ("other_mode", 1), ("over_limit", 1)] {
            let mut script = Script::new();
            script.at(0, 10).try_refused("r", Exclusive, code, (20, 1));
            script.at(20, 30).status_free("s", (20, 1));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{code}");
        }
    }

    #[test]
    fn a_blocked_try_never_shares_the_place_of_an_earlier_grant() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 5, (20, 0));
        script.at(20, 30).try_refused("r", Exclusive, "held", (20, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn an_open_that_finds_no_closure_shares_its_place_with_reads() {
        let mut script = Script::new();
        script.at(0, 10).opened("r", (20, 1));
        script.at(20, 30).status_free("r", (20, 1));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }
}
