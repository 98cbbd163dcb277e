//! S9: once a protected store has accepted token n, it accepts no smaller one. Equal tokens pass.

use super::{Evidence, Violation};
use crate::workload::Write;
use std::collections::BTreeMap;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut largest: BTreeMap<&str, u64> = BTreeMap::new();
    let mut found = Vec::new();
    for Write { sent: write, at_us, is_accepted } in &case.gathered.writes {
        let largest = largest.entry(&write.resource).or_default();
        if *is_accepted != (write.token >= *largest) {
            let what = if *is_accepted { "was let in" } else { "was refused" };
            let text = format!(
                "{}: token {} of {} {what} at {:.3} s, after token {largest}",
                write.resource,
                write.token,
                write.who,
                super::seconds(*at_us)
            );
            found.push(Violation::new(text, &[]));
        }
        if *is_accepted {
            *largest = write.token.max(*largest);
        }
    }
    found
}
