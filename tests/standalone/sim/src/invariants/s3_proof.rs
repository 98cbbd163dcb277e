//! S3: only the current lease id renews or releases. The oracle checks this in the clients' answers.

use super::{Evidence, Violation};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    case.breaches_of("S3")
}
