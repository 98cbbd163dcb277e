//! S1 (one holder) for Redlock clients with the addresses of several nodes: no two are sure of their majority at the same time.

use super::{Evidence, Violation, seconds};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut holds: Vec<_> =
        case.gathered.keys.redlocks.iter().filter(|(_, held_us)| !held_us.is_empty()).collect();
    holds.sort_by_key(|(_, held_us)| held_us.start);
    let overlaps = holds.windows(2).filter(|pair| pair[1].1.start < pair[0].1.end).map(|pair| {
        let ((first, held_us), (next, also_us)) = (pair[0], pair[1]);
        let text = format!(
            "{next} holds at {:.3} s, and {first} until {:.3} s",
            seconds(also_us.start),
            seconds(held_us.end)
        );
        Violation::new(text, &[])
    });
    overlaps.collect()
}
