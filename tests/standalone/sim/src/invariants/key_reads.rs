//! S8 (no stale reads) for Redis and etcd keys: what an answer says of a name or a prefix was true at a moment of its call, and
//! at the revision that it names. That includes the compares of scripts, and the ranges within a transaction.

use super::{Evidence, Violation};
use crate::workload::Sighting;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let untrue = case.gathered.keys.sightings.iter().filter_map(|seen| untrue(case, seen));
    untrue.map(|text| Violation::new(text, &[])).collect()
}

fn untrue(case: &Evidence<'_>, seen: &Sighting) -> Option<String> {
    let (first, last) =
        (case.revision_before(seen.during_us.start)?, case.revision_before(seen.during_us.end + 1)?);
    let mut possible = (first..=last).filter(|revision| seen.revision.is_none_or(|named| named == *revision));
    (!possible.any(|revision| seen.claim.is_true_of(&case.keys.at(&seen.names, revision)))).then(|| {
        let there = case.keys.at(&seen.names, seen.revision.unwrap_or(last));
        format!(
            "{seen:?} is untrue: its call lasted from revision {first} to {last}, and there was {there:?}"
        )
    })
}
