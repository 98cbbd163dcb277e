//! S1: an exclusive lease is alone, and the permits in use never exceed their number: in the clients' answers, and in the
//! committed history.

use super::replayed::wrong_grants;
use super::{Evidence, Violation};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("S1");
    found.extend(wrong_grants(case, |grant| {
        let fits = grant.event.mode.fits(grant.resource.held());
        (!fits).then(|| format!("beside the leases {:?}", grant.resource.leases))
    }));
    found
}
