//! S7: a lease's resources aren't granted to anybody else until it is released, or until its TTL since the last acknowledged
//! renewal and then its lock-delay have passed. If a release asks to keep them closed for a time, they aren't granted in that
//! time. A closing time also goes by the time of day, so a step ahead of the wall clocks shortens it by that step. No lease is
//! shortened.

use super::Breach;
use super::facts::{Fact, HistoryFacts};
use super::leases::GrantedLease;
use super::lifetime::{at_least_us, guaranteed_until_us, possible_ends, steps_us};
use crate::history::{Operation, ParsedAnswer, Position, RecordedCall};

/// A step ahead of the time of day that a majority of the nodes agrees on. Time that passes in an outage is no step.
#[derive(Clone, Copy, Debug)]
pub struct ClockStep {
    /// When the cluster followed it, on the clock of the history.
    pub at_us: u64,
    /// Its length.
    pub by_us: u64,
}

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let mut breaches = Vec::new();
    for (resource, of_one) in facts.by_resource() {
        let mut holding: Vec<&GrantedLease<'_>> = Vec::new();
        for fact in of_one {
            let ParsedAnswer::Granted { token, .. } = fact.parsed else { continue };
            let Some(lease) = facts.lease(token) else { continue };
            holding.retain(|other| {
                other.token != token && holds_until_us(facts, other, fact) > fact.call.ended_us
            });
            if !lease.mode.fits(holding.iter().map(|other| other.mode)) {
                let left_ms = |other| (holds_until_us(facts, other, fact) - fact.call.ended_us) / 1_000;
                let others: Vec<_> = holding
                    .drain(..)
                    .map(|other| format!("token {} has {} ms", other.token, left_ms(other)))
                    .collect();
                let text = format!(
                    "{resource} at {}: token {token} is granted while {} left",
                    fact.at,
                    others.join(" and ")
                );
                breaches.push(Breach::new("S7", text, &[fact.call]));
            }
            holding.push(lease);
        }
    }
    breaches
}

/// The time until which a lease, or the delay after it, certainly blocks its resources, whichever way it ended before `fact`.
fn holds_until_us(facts: &HistoryFacts<'_>, lease: &GrantedLease<'_>, fact: &Fact<'_>) -> u64 {
    // Include answers at the fact's own log position: the lease may have been granted there.
    let next = Position { place: fact.at.place.saturating_add(1), ..fact.at };
    let mut until_us =
        guaranteed_until_us(facts, lease, next).map_or(0, |until_us| until_us + steps_us(lease.delay_ms));
    let steps =
        facts.clock_steps.iter().filter(|step| (lease.asked_us..=fact.call.ended_us).contains(&step.at_us));
    let stepped_us = steps.map(|step| step.by_us).sum();
    let mut answers = lease.releases.iter().filter_map(|release| release.answer());
    if answers.any(|answer| answer.body["released"] == true) {
        // The lease was released, so it didn't expire.
        until_us = until_us.max(closed_until_us(lease, lease.releases.iter().copied(), stepped_us));
    }
    until_us.min(closed_until_us(lease, possible_ends(lease, fact.call), stepped_us))
}

/// The earliest time at which the lease's resources can be granted again after one of these releases or transfers.
fn closed_until_us<'a>(
    lease: &GrantedLease<'_>,
    ends: impl Iterator<Item = &'a RecordedCall>,
    stepped_us: u64,
) -> u64 {
    let until = ends.map(|end| match end.op {
        Operation::Release { close_ms: close_ms @ 1.., .. } => {
            lease.asked_us + at_least_us(close_ms).saturating_sub(stepped_us)
        }
        _ => 0,
    });
    until.min().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::script::{Script, permits};
    use super::*;
    use crate::history::AskedMode::{Exclusive, Shared};

    #[test]
    fn a_grant_before_the_full_ttl_since_the_last_renewal_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(900, 910).renewed("r", 1, 1, (11, 0));
        script.at(1_200, 1_300).grant("r", "b", 2, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_grant_within_the_lock_delay_of_an_expired_lease_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant_with_delay("r", ("a", 1), 500, (10, 0));
        script.at(100, 1_300).grant_after_wait("r", "b", 2, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_grant_may_be_early_by_one_step_of_the_clusters_clock_and_no_more() {
        for (delay_ms, granted_ms, breaches) in [(0, 998, 1), (0, 999, 0), (500, 1_498, 1), (500, 1_499, 0)] {
            let mut script = Script::new();
            script.at(0, 10).grant_with_delay("r", ("a", 1), delay_ms, (10, 0));
            script.at(100, granted_ms).grant_after_wait("r", "b", 2, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "at {granted_ms} ms");
        }
    }

    /// A read shows a lease with no time left while the entry that ends it is in flight. The lock-delay counts from that entry's
    /// time, so the next grant isn't too early.
    #[test]
    fn a_look_at_a_lease_that_is_due_says_nothing_about_its_lock_delay() {
        let mut script = Script::new();
        script.at(0, 10).grant_with_delay("r", ("a", 1), 500, (10, 0));
        script.at(1_100, 1_110).status("r", ("a", 1, 0), (11, 0));
        script.at(100, 1_520).grant_after_wait("r", "b", 2, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_grant_after_the_full_ttl_or_after_a_release_passes() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(900, 910).renewed("r", 1, 1, (11, 0));
        script.at(100, 1_900).grant_after_wait("r", "b", 2, (12, 0));
        script.at(1_910, 1_911).released("r", 2, 3, (13, 0));
        script.at(1_920, 1_930).grant("r", "c", 4, (14, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_writer_waits_for_every_reader_and_not_only_for_the_last() {
        for (mode, ms, breaches) in [(Exclusive, 900, 1), (Exclusive, 1_000, 0), (Shared, 900, 0)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
            script.at(20, 30).grant_in("r", Shared, (2, 1), (11, 0));
            script.at(40, 50).released("r", 2, 3, (12, 0));
            script.at(60, ms).grant_in("r", mode, (5, 5), (13, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{mode:?}, {ms:?}");
        }
    }

    #[test]
    fn permits_that_stay_closed_are_taken_until_so_long_after_their_grant() {
        for (count, ms, breaches) in [(2, 2_900, 1), (2, 3_000, 0), (1, 2_900, 0)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", permits(2, 3), (1, 1), (10, 0));
            script.at(500, 510).released_closing("r", 1, 3_000, (11, 0));
            script.at(600, ms).grant_in("r", permits(count, 3), (3, 3), (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{count:?}, {ms:?}");
        }
    }

    #[test]
    fn a_step_ahead_shortens_a_closing_time_by_its_length_if_it_comes_within_it() {
        for (step_ms, ms, breaches) in [(700, 1_100, 0), (700, 1_000, 1), (50, 1_100, 1), (1_200, 1_100, 1)] {
            let mut script = Script::new();
            script.at(100, 110).grant("r", "a", 1, (10, 0));
            script.at(500, 510).released_closing("r", 1, 3_000, (11, 0));
            script.at(600, ms).grant("r", "b", 3, (12, 0));
            let (calls, clock_steps) =
                (script.calls(), [ClockStep { at_us: step_ms * 1_000, by_us: 2_000_000 }]);
            let mut facts = HistoryFacts::read(&calls);
            facts.clock_steps = &clock_steps;

            assert_eq!(check(&facts).len(), breaches, "{step_ms:?}, {ms:?}");
        }
    }

    #[test]
    fn a_release_whose_answer_was_lost_may_have_closed_nothing() {
        for (ms, breaches) in [(900, 1), (1_000, 0)] {
            let mut script = Script::new();
            script.at(0, 10).grant("r", "a", 1, (10, 0));
            script.at(500, 510).released_closing("r", 1, 3_000, (11, 0));
            script.lose_answer();
            script.at(600, ms).grant("r", "b", 3, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{ms:?}");
        }
    }

    #[test]
    fn a_transfer_hands_on_all_resources_for_a_new_ttl() {
        for (ms, breaches) in [(1_400, 1), (1_500, 0)] {
            let mut script = Script::new();
            script.at(0, 10).grant_several(("r", "s"), 1, (10, 0));
            script.at(500, 510).transferred("r", (1, 5), (11, 0));
            script.at(600, ms).grant("s", "b", 9, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{ms:?}");
        }
    }
}
