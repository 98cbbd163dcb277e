//! S1: an exclusive lease is alone on each of its resources, and the permits in use never exceed their number.

use super::Breach;
use super::currency::{contradictions, with_current_leases};
use super::facts::HistoryFacts;
use crate::history::{AskedMode, ParsedAnswer};

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let of_grants = contradictions(facts)
        .into_iter()
        .filter(|found| matches!(found.fact.parsed, ParsedAnswer::Granted { .. }));
    let breaches = of_grants.map(|found| Breach::new("S1", found.text, &[found.because, found.fact.call]));
    breaches.chain(misfits(facts)).collect()
}

/// Grants of shared leases or permits that conflict with the resource's other leases. `contradictions` finds conflicts with an
/// exclusive lease.
fn misfits(facts: &HistoryFacts<'_>) -> impl Iterator<Item = Breach> {
    let all = facts.by_resource().flat_map(|(_, of_one)| with_current_leases(facts, of_one));
    all.filter_map(|(fact, mut others)| {
        let ParsedAnswer::Granted { token, .. } = fact.parsed else { return None };
        let mode = facts.lease(token)?.mode;
        others.retain(|other| other.token != token);
        (mode != AskedMode::Exclusive && !mode.fits(others.iter().map(|other| other.mode))).then(|| {
            let others: Vec<_> = others.iter().map(|other| (other.token, other.mode)).collect();
            let text =
                format!("{} at {}: token {token} is {mode:?} beside {others:?}", fact.resource, fact.at);
            Breach::new("S1", text, &[fact.call])
        })
    })
}

#[cfg(test)]
mod tests {
    use super::super::script::{Script, permits};
    use super::*;
    use crate::history::AskedMode::{Exclusive, Shared};

    #[test]
    fn a_second_current_lease_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).grant("r", "b", 2, (11, 0));
        script.at(40, 50).grant_again("r", "a", (1, 1), (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_lease_that_is_shown_again_after_its_end_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).released("r", 1, 2, (11, 0));
        script.at(40, 50).grant_again("r", "a", (1, 1), (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_release_and_the_grant_that_it_brings_share_a_step() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(5, 30).grant_after_wait("r", "b", 3, (11, 0));
        script.at(20, 31).released("r", 1, 3, (11, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_lease_joins_only_others_of_its_kind() {
        for (first, second, breaches) in [
            (Shared, Shared, 0),
            (Exclusive, Shared, 1),
            (Shared, permits(1, 3), 1),
            (permits(1, 4), permits(1, 3), 1),
        ] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", first, (1, 1), (10, 0));
            script.at(20, 30).grant_in("r", second, (2, 1), (11, 0));
            script.at(40, 50).renewed("r", 1, 2, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{first:?}, {second:?}");
        }
    }

    #[test]
    fn permits_add_up() {
        for (of, breaches) in [(4, 0), (3, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", permits(1, of), (1, 1), (10, 0));
            script.at(20, 30).grant_in("r", permits(1, of), (2, 1), (11, 0));
            script.at(40, 50).grant_in("r", permits(2, of), (3, 1), (12, 0));
            script.at(60, 70).released("r", 1, 4, (13, 0));
            script.at(80, 90).released("r", 2, 5, (14, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{of:?}");
        }
    }
}
