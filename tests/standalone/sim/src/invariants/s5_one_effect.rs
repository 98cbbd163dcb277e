//! S5: one request id is granted at most once, on whichever node it is repeated. The oracle checks this.

use super::{Evidence, Violation};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    case.breaches_of("S5")
}
