//! Every answer can be parsed, and the calls before it explain it.

use super::{Evidence, Violation};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("an answer");
    found.extend(case.breaches_of("replay"));
    found
}
