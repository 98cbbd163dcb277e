//! S8: a read shows the state at its place in the log, and that place isn't before any earlier answer.

use super::{Evidence, Violation};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("S8");
    found.extend(case.breaches_of("log order"));
    found
}
