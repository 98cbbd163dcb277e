//! S10: the rules in force decide every call, and nothing is delivered to a caller without the right. The oracle checks this.
//!
//! This file gives the oracle the cluster time of each event, because a wait or a stream must end within a second of cluster time
//! after it loses its right.

use super::{Evidence, Violation};
use kunci_oracle::check_access;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let access = &case.gathered.access;
    let breaches = check_access(&access.changes, &access.calls, |revision| case.committed.time_ms(revision));
    breaches.into_iter().map(|breach| Violation { text: breach.text, calls: breach.calls }).collect()
}
