//! Compares the answers of the Redis, etcd and ZooKeeper clients with the history of all cells.
//!
//! Each must come from the cell that owned its names, and must have been true at some instant of its call. So a cell that can't
//! show a record, because it is on its way or because its history is lost, must refuse, and may not answer that it is absent.

use super::ledger::CellLedger;
use super::units::{Quarter, quarter_of, quarter_of_path};
use crate::workload::{KeyClaim, KeyHold, KeyRecord, NameSet, SeenKey, Sighting, ZnodeShown, ZnodeSighting};
use std::ops::Range;

/// The wrong answers, each with the property that it breaks and a description.
pub(crate) fn wrong_key_answers(ledger: &CellLedger, record: &KeyRecord) -> Vec<(&'static str, String)> {
    let keys = record.sightings.iter().filter_map(|seen| {
        let (property, why) = match &seen.names {
            NameSet::Prefix(namespace) if !namespace.contains('/') => {
                ("cell_ranges", untrue_range(ledger, seen, namespace)?)
            }
            NameSet::One(name) | NameSet::Prefix(name) => {
                let not_served = not_served(ledger, seen.place, quarter_of(name), &seen.during_us);
                ("cell_key_reads", not_served.or_else(|| untrue_keys(ledger, seen, |_| true))?)
            }
        };
        Some((property, format!("{seen:?}: {why}")))
    });
    let znodes = record.znodes.sightings.iter().filter_map(|seen| {
        let not_served = not_served(ledger, seen.place, quarter_of_path(&seen.path), &seen.during_us);
        let why = not_served.or_else(|| untrue_znode(ledger, seen))?;
        Some(("cell_znode_reads", format!("{seen:?}: {why}")))
    });
    let early =
        record.holds.iter().filter_map(|hold| Some(("cell_lease_time", early_end(ledger, record, hold)?)));
    keys.chain(znodes).chain(early).collect()
}

/// Why a cluster must not have answered about a quarter during a call.
fn not_served(ledger: &CellLedger, place: usize, quarter: Quarter, during_us: &Range<u64>) -> Option<String> {
    let mut owners = ledger.owners.get(&quarter).into_iter().flatten();
    if !owners.any(|owner| owner.place == place && owner.meets(during_us)) {
        return Some(format!("that cluster didn't serve {quarter:?} then"));
    }
    ledger.was_closed(quarter, during_us).then(|| format!("the history of {quarter:?} was lost then"))
}

/// Why the keys among `is_shown` were never as a client saw them during its call.
fn untrue_keys(ledger: &CellLedger, seen: &Sighting, is_shown: impl Fn(&str) -> bool) -> Option<String> {
    let (NameSet::One(prefix) | NameSet::Prefix(prefix)) = &seen.names;
    // A lease looks like a key to these clients. Its name has no key then.
    let is_key = |key: &&SeenKey| !key.value.starts_with("kunci:");
    let claim = match &seen.claim {
        KeyClaim::Keys(pick, keys) => KeyClaim::Keys(*pick, keys.iter().filter(is_key).cloned().collect()),
        other => other.clone(),
    };
    let states =
        ledger.keys.states(prefix, |name| seen.names.covers(name) && is_shown(name), &seen.during_us);
    let fits = |state: &Vec<(&str, &SeenKey)>| {
        claim.is_true_of(&state.iter().map(|(_, key)| *key).collect::<Vec<_>>())
    };
    (!states.iter().any(fits)).then(|| format!("there was {states:?}"))
}

/// A prefix without a slash selects among the keys of the cell that is asked. Those include what it has sealed, until another
/// cell has taken that over. The answer isn't checked if an owner changed during its call, or was lost.
fn untrue_range(ledger: &CellLedger, seen: &Sighting, namespace: &str) -> Option<String> {
    let mut own = Vec::new();
    for (quarter, owners) in ledger.owners.iter().filter(|(quarter, _)| quarter.0 == namespace) {
        let last = owners.iter().rfind(|owner| owner.from_us <= seen.during_us.end)?;
        let lost_us = ledger.clusters[&last.place].lost_us;
        if last.from_us >= seen.during_us.start || lost_us.is_some_and(|at_us| at_us <= seen.during_us.end) {
            return None;
        }
        if last.place == seen.place && ledger.was_closed(*quarter, &seen.during_us) {
            return Some(format!("the history of {quarter:?} was lost then"));
        }
        own.extend((last.place == seen.place).then_some(*quarter));
    }
    untrue_keys(ledger, seen, |name| own.contains(&quarter_of(name)))
}

fn untrue_znode(ledger: &CellLedger, seen: &ZnodeSighting) -> Option<String> {
    let ZnodeSighting { path, shown, during_us, .. } = seen;
    let lists = matches!(shown, ZnodeShown::Children(_));
    let is_meant = |other: &str| {
        other == path || (lists && other.rsplit_once('/').is_some_and(|(parent, _)| parent == path))
    };
    let states = ledger.znodes.states(path, is_meant, during_us);
    let fits = |state: &Vec<(&str, &(u64, u64))>| match (shown, state.split_first()) {
        (ZnodeShown::Missing, own) => own.is_none(),
        (_, None) => false,
        // A gate isn't stored. Its zxid is computed at each read, from the numbering of the cell that shows it.
        (ZnodeShown::Stat { czxid, mzxid }, Some(_)) if path.contains("/kunci-") => czxid == mzxid,
        (ZnodeShown::Stat { czxid, mzxid }, Some(((_, stat), _))) => **stat == (*czxid, *mzxid),
        (ZnodeShown::Children(shown), Some((_, children))) => {
            shown.iter().eq(children.iter().map(|(path, _)| path))
        }
    };
    (!states.iter().any(fits)).then(|| format!("there was {states:?}"))
}

/// A key lasts as long as it was promised, in whichever cell. A margin covers the rounding of times in a move.
fn early_end(ledger: &CellLedger, record: &KeyRecord, hold: &KeyHold) -> Option<String> {
    let (expired_us, until_us) = (*ledger.expired_us.get(&hold.key.token?)?, record.sure_until_us(hold));
    (expired_us + 2_000 < until_us).then(|| {
        format!(
            "{} is sure of {:?} until {until_us} µs, and it expires at {expired_us} µs",
            hold.who, hold.key
        )
    })
}
