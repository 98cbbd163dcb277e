//! S10 in a federation: each call is decided by access rules that may have been in force during it.
//!
//! Earlier rules may decide until all cells have confirmed a later change. A restored root brings the rules of its backup to all
//! cells. Another restored cell may refuse by the rules of its backup until it has the root's, but it may allow nothing by them.

use super::ledger::CellLedger;
use crate::workload::{AccessRecord, rights_in};
use kunci_oracle::{AccessCall, RulesChange, RulesVerdict, check_access};

/// Describes each call that no such rules explain.
pub(crate) fn wrong_verdicts(ledger: &CellLedger, record: &AccessRecord) -> Vec<String> {
    let (allowed, refused): (Vec<AccessCall>, Vec<AccessCall>) =
        record.calls.iter().cloned().partition(|call| matches!(call.verdict, RulesVerdict::Allowed { .. }));
    let restores = || ledger.clusters.values().filter_map(|cluster| cluster.restored_access.as_ref());
    let of_roots = restores().filter(|restore| restore.is_root).collect();
    let breaches = [(allowed, of_roots), (refused, Vec::from_iter(restores()))].map(|(calls, restores)| {
        let brought_back = restores.into_iter().map(|restore| RulesChange {
            began_us: restore.at_us,
            ended_us: u64::MAX,
            revision: 0,
            rules: rights_in(&restore.rules),
        });
        check_access(&until_confirmed(record.changes.iter().cloned().chain(brought_back)), &calls, |_| None)
    });
    breaches.into_iter().flatten().map(|breach| breach.text).collect()
}

/// The changes in order. One that not all cells have confirmed ends with the next one that they have.
fn until_confirmed(changes: impl Iterator<Item = RulesChange>) -> Vec<RulesChange> {
    let (mut changes, mut next_us) = (Vec::from_iter(changes), u64::MAX);
    changes.sort_by_key(|change| change.began_us);
    for change in changes.iter_mut().rev() {
        next_us = next_us.min(change.ended_us);
        change.ended_us = next_us;
    }
    changes
}
