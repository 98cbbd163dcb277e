//! S3: only a current lease's id renews, releases or transfers; a late call changes nothing.

use super::Breach;
use super::currency::{contradictions, ended_by};
use super::facts::HistoryFacts;
use crate::history::ParsedAnswer;
use std::collections::BTreeMap;

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let of_proofs = contradictions(facts).into_iter().filter(|found| {
        matches!(found.fact.parsed, ParsedAnswer::Renewed { .. } | ParsedAnswer::Released { .. })
    });
    let breaches = of_proofs.map(|found| Breach::new("S3", found.text, &[found.because, found.fact.call]));
    breaches.chain(late_transfers(facts)).collect()
}

/// Transfers of leases whose end an earlier answer has reported.
fn late_transfers(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let mut ends = BTreeMap::new();
    let mut breaches = Vec::new();
    for fact in facts.iter() {
        let Some(old) = ended_by(facts, fact) else { continue };
        let end = *ends.entry(old).or_insert(fact);
        if matches!(fact.parsed, ParsedAnswer::Granted { token, .. } if token > end.revision) {
            let text = format!("{} at {}: token {old} is transferred after its end", fact.resource, fact.at);
            breaches.push(Breach::new("S3", text, &[end.call, fact.call]));
        }
    }
    breaches
}

#[cfg(test)]
mod tests {
    use super::super::script::Script;
    use super::*;
    use crate::history::AskedMode::{Exclusive, Shared};

    #[test]
    fn a_renewal_that_is_taken_after_a_successor_was_granted_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(2_000, 2_010).grant("r", "b", 2, (11, 0));
        script.at(2_020, 2_030).renewed("r", 1, 2, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_release_that_takes_effect_twice_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).released("r", 1, 2, (11, 0));
        script.at(40, 50).released("r", 1, 3, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn a_late_release_that_says_so_passes() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).released("r", 1, 2, (11, 0));
        script.at(40, 50).released_already("r", 1, 2, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_reader_renews_beside_a_later_reader_and_not_beside_a_writer() {
        for (later, epoch, breaches) in [(Shared, 1, 0), (Exclusive, 2, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
            script.at(20, 30).grant_in("r", later, (2, epoch), (11, 0));
            script.at(40, 50).renewed("r", 1, 2, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{later:?}, {epoch:?}");
        }
    }

    #[test]
    fn only_the_new_id_renews_after_a_transfer() {
        for (token, breaches) in [(3, 0), (1, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
            script.at(20, 30).transferred("r", (1, 3), (11, 0));
            script.at(40, 50).renewed("r", token, 3, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{token:?}");
        }
    }

    #[test]
    fn a_lease_is_transferred_once() {
        for (token, breaches) in [(3, 0), (1, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant("r", "a", 1, (10, 0));
            script.at(20, 30).transferred("r", (1, 3), (11, 0));
            script.at(40, 50).transferred("r", (token, 5), (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{token:?}");
        }
    }

    #[test]
    fn a_lease_of_several_that_goes_on_without_one_of_them_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant_several(("r", "s"), 1, (10, 0));
        script.at(20, 30).grant("s", "b", 3, (11, 0));
        script.at(40, 50).renewed("r", 1, 3, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }
}
