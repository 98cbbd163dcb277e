//! A watch reports every change of its names from its first revision on, once and in order, and nothing else.
//!
//! During faults a watch may fall silent, so it is checked up to its last change. Without faults it must also have reported the
//! changes that came well before its client closed it.

use super::{Evidence, Violation};
use crate::workload::WatchRecord;

/// How long a change may take to reach a client, including the retransmission of lost data.
const REPORTED_WITHIN_US: u64 = 2_400_000;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let wrong = case.gathered.keys.watches.iter().filter_map(|watch| wrong(case, watch));
    wrong.map(|text| Violation::new(text, &[])).collect()
}

fn wrong(case: &Evidence<'_>, watch: &WatchRecord) -> Option<String> {
    let WatchRecord { who, names, from, changes, open_us } = watch;
    let owed_us = open_us.end.saturating_sub(REPORTED_WITHIN_US);
    let is_well =
        case.gathered.well.as_ref().is_some_and(|well| well.start < open_us.start && open_us.end < well.end);
    let owed = if is_well && open_us.start < owed_us { case.revision_before(owed_us)? } else { 0 };
    let last = changes.iter().map(|(revision, ..)| *revision).fold(owed, u64::max);
    let expected = case.keys.changes(names, *from, last);
    let place =
        (0..changes.len().max(expected.len())).find(|place| changes.get(*place) != expected.get(*place))?;
    case.committed.is_whole(0, last).then(|| {
        let (reported, expected) = (changes.get(place), expected.get(place));
        format!(
            "{who} watches {names:?} from revision {from}, and receives {reported:?}: expected {expected:?}"
        )
    })
}
