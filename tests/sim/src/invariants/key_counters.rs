//! A Redis counter can serve as a fencing token: no two calls of `INCR` get the same number, and a later call gets a larger one.
//! The same holds for the time of day, whatever the wall clocks do.

use super::{Evidence, Violation, seconds};
use crate::workload::Count;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let keys = &case.gathered.keys;
    out_of_order(&keys.counts).into_iter().chain(out_of_order(&keys.times)).collect()
}

fn out_of_order(counts: &[Count]) -> Vec<Violation> {
    let mut counts: Vec<_> = counts.iter().collect();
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
