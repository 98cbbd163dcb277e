//! A resource under a closure gives no grant, not by a transfer either, and no other one is refused as closed.
//! `lost_wake_up` checks that its waiters are served when it opens.

use super::replayed::wrong_grants;
use super::{Evidence, Violation};
use crate::workload::WAKE_UPS;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("closures");
    found.extend(wrong_grants(case, |grant| {
        // An import copies its keys under its own closure.
        let is_lock = !grant.event.resource.starts_with(WAKE_UPS) && !grant.event.is_imported();
        grant
            .locks
            .closure_over(&grant.event.resource)
            .filter(|_| is_lock)
            .map(|id| format!("under the closure {id}"))
    }));
    found
}
