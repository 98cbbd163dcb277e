//! S7: a lease's resources aren't granted to anybody else before the lease was over. The oracle checks this. The check is valid
//! in every run, because all clock rates stay within the tolerated error. That a resource stays closed after a release is checked
//! in the committed history too.

use super::replayed::wrong_grants;
use super::{Evidence, Violation};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("S7");
    found.extend(wrong_grants(case, |grant| {
        let (mode, resource) = (grant.event.mode, grant.resource);
        let is_early =
            mode.fits(resource.held()) && !mode.fits(resource.holdings_at_least(grant.event.at_ms));
        is_early.then(|| "while a release kept it closed".to_owned())
    }));
    found
}
