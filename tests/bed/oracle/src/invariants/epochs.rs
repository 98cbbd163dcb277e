//! Checks fence epochs. A run is an unbroken series of overlapping leases on a resource, and the fence epoch of each is the token
//! of the run's first lease.
//!
//! Clients don't see every lease, so they can't know where each run begins. But leases that are current together are of one
//! run, and a run has no exclusive lease in it.

use super::Breach;
use super::currency::with_current_leases;
use super::facts::HistoryFacts;
use super::leases::GrantedLease;
use crate::history::{AskedMode, ParsedAnswer};
use std::collections::BTreeMap;

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let mut breaches = Vec::new();
    for (resource, of_one) in facts.by_resource() {
        let mut granted = BTreeMap::new();
        for (fact, current) in with_current_leases(facts, of_one) {
            let ParsedAnswer::Granted { token, epoch, .. } = fact.parsed else { continue };
            let Some(lease) = facts.lease(token) else { continue };
            granted.insert(token, lease);
            // The range includes the granted lease itself, so a repeated grant must have the same epoch as the first answer.
            let of_run = granted.range(epoch.min(token)..=token).rev().take(2).map(|(_, other)| *other);
            if let Some(other) = of_run.chain(current).find(|other| !is_of_run(other, epoch, token)) {
                let text = format!(
                    "{resource} at {}: token {token} has epoch {epoch}, and token {} is {:?} with epoch {}",
                    fact.at, other.token, other.mode, other.epoch
                );
                breaches.push(Breach::new("fence epoch", text, &[fact.call]));
            }
        }
    }
    breaches
}

/// Whether a lease can be of a run that begins with the token `epoch` and has `token` in it.
fn is_of_run(lease: &GrantedLease<'_>, epoch: u64, token: u64) -> bool {
    lease.epoch == epoch && if lease.mode == AskedMode::Exclusive { epoch == token } else { epoch <= token }
}

#[cfg(test)]
mod tests {
    use super::super::script::Script;
    use super::*;
    use crate::history::AskedMode::{Exclusive, Shared};

    #[test]
    fn readers_at_the_same_time_have_one_epoch() {
        for (epoch, breaches) in [(1, 0), (2, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
            script.at(20, 30).grant_in("r", Shared, (2, epoch), (11, 0));
            script.at(40, 50).renewed("r", 1, 2, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{epoch:?}");
        }
    }

    #[test]
    fn a_run_begins_after_the_last_writer_and_maybe_with_a_lease_that_nobody_was_told_of() {
        for (epoch, breaches) in [(1, 1), (3, 1), (5, 0), (6, 0), (7, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
            script.at(2_000, 2_010).grant_in("r", Exclusive, (3, 3), (11, 0));
            script.at(4_000, 4_010).grant_in("r", Shared, (6, epoch), (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{epoch:?}");
        }
    }

    #[test]
    fn a_run_keeps_its_epoch_when_its_first_lease_ends() {
        for (epoch, breaches) in [(1, 0), (2, 1)] {
            let mut script = Script::new();
            script.at(0, 10).grant_in("r", Shared, (1, 1), (10, 0));
            script.at(20, 30).grant_in("r", Shared, (2, 1), (11, 0));
            script.at(40, 50).released("r", 1, 3, (12, 0));
            script.at(60, 70).grant_in("r", Shared, (4, epoch), (13, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{epoch:?}");
        }
    }
}
