//! A Redis counter can serve as a fencing token: no two calls of `INCR` get the same number, and a later call gets a larger one.
//! The same holds for the time of day, whatever the wall clocks do.
//!
//! In a federation that also holds across moves and restores. The counter may begin again only when an operator opens its name
//! after its history was lost.

use super::{Evidence, Violation, seconds};
use crate::workload::Count;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let keys = &case.gathered.keys;
    let resets_before =
        |at_us: u64| case.gathered.counter_resets_us.partition_point(|reset_us| *reset_us < at_us);
    let of_counter = (0..=case.gathered.counter_resets_us.len()).flat_map(|resets| {
        let is_between = |count: &&Count| {
            resets_before(count.during_us.start) == resets && resets_before(count.during_us.end + 1) == resets
        };
        out_of_order(keys.counts.iter().filter(is_between).collect())
    });
    of_counter.chain(out_of_order(keys.times.iter().collect())).collect()
}

fn out_of_order(mut counts: Vec<&Count>) -> Vec<Violation> {
    counts.sort_by_key(|count| count.number);
    let wrong = counts
        .windows(2)
        .filter(|pair| pair[0].number == pair[1].number || pair[1].during_us.end < pair[0].during_us.start);
    let described = wrong.map(|pair| {
        let [small, large] = [pair[0], pair[1]].map(|count| {
            let (began, ended) = (seconds(count.during_us.start), seconds(count.during_us.end));
            format!("{} counts {} between {began:.3} and {ended:.3} s", count.who, count.number)
        });
        Violation::new(format!("{small}, and {large}"), &[])
    });
    described.collect()
}
