//! S8: no stale reads. Statuses, lists and errors with a holder show the state at their place in the log.
//!
//! `log_order` checks that this place isn't before the call began.

use super::Breach;
use super::currency::{contradictions, with_current_leases};
use super::facts::{Fact, HistoryFacts};
use crate::history::{HolderInfo, ParsedAnswer};

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let of_reads = contradictions(facts)
        .into_iter()
        .filter(|found| matches!(found.fact.parsed, ParsedAnswer::Status { .. } | ParsedAnswer::Refused(_)));
    let mut breaches: Vec<Breach> =
        of_reads.map(|found| Breach::new("S8", found.text, &[found.because, found.fact.call])).collect();
    breaches.extend(facts.iter().filter_map(|fact| untrue(facts, fact)));
    breaches.extend(too_few_holders(facts));
    breaches
}

/// Answers that count fewer holders than there certainly are.
fn too_few_holders(facts: &HistoryFacts<'_>) -> impl Iterator<Item = Breach> {
    let all = facts.by_resource().flat_map(|(_, of_one)| with_current_leases(facts, of_one));
    all.filter_map(|(fact, current)| {
        let held = shown(fact)?;
        let least = 1 + current.iter().filter(|lease| lease.token != held.token).count() as u64;
        (held.count < least).then(|| {
            let text =
                format!("{} at {}: {} of {least} holders are shown", fact.resource, fact.at, held.count);
            Breach::new("S8", text, &[fact.call])
        })
    })
}

/// Compares the holder in an answer with the grant that this holder got.
fn untrue(facts: &HistoryFacts<'_>, fact: &Fact<'_>) -> Option<Breach> {
    let held = shown(fact)?;
    let breach = |text: String| {
        Some(Breach::new("S8", format!("{} at {}: {text}", fact.resource, fact.at), &[fact.call]))
    };
    if held.token > fact.revision {
        return breach(format!("token {} is shown at revision {}", held.token, fact.revision));
    }
    let lease = facts.lease(held.token);
    if let Some(lease) = lease
        && (lease.owner != held.holder || !lease.resources.contains(&fact.resource.as_str()))
    {
        return breach(format!(
            "{} is shown as holder of token {}, which {} got",
            held.holder, held.token, lease.owner
        ));
    }
    let ttl_ms = held.ttl_ms.or(lease.map(|lease| lease.ttl_ms))?;
    // At the very end a lease may still be shown, with no time left.
    if held.remaining_ms > ttl_ms {
        return breach(format!("{} ms remain of a lease of {ttl_ms} ms", held.remaining_ms));
    }
    None
}

fn shown<'f>(fact: &'f Fact<'_>) -> Option<&'f HolderInfo> {
    match &fact.parsed {
        ParsedAnswer::Status { held, .. } => held.as_ref(),
        ParsedAnswer::Refused(refused) => refused.held.as_ref(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::script::{Script, TTL_MS};
    use super::*;
    use crate::history::AskedMode::Shared;

    #[test]
    fn a_stale_holder_is_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).released("r", 1, 2, (11, 0));
        script.at(40, 50).status_held("r", "a", 1, (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 1);
    }

    #[test]
    fn another_name_and_a_nonsense_time_are_found() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).status_held("r", "b", 1, (11, 0));
        script.at(40, 50).status("r", ("a", 1, TTL_MS + 1), (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), 2);
    }

    #[test]
    fn a_true_status_passes() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).status_held("r", "a", 1, (11, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_status_that_leaves_a_reader_out_is_found() {
        for (released_at, breaches) in [(12, 0), (14, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
            script.at(20, 30).grant_in("r", Shared, (2, 1), (11, 0));
            script.at(40, 50).status_held("r", "a", 1, (13, 0));
            script.at(40, 50).released("r", 2, 3, (released_at, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{released_at:?}");
        }
    }
}
