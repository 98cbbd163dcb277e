//! The fence epoch of a grant is that of the resource's other leases, or the grant's own token if there are none. Clients see
//! only some of the leases; the committed history has all.

use super::replayed::wrong_grants;
use super::{Evidence, Violation};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("fence epoch");
    found.extend(wrong_grants(case, |grant| {
        let of_run = grant.resource.leases.values().next().map(|(_, epoch)| *epoch);
        let expected = of_run.or((!grant.locks.is_after_gap).then_some(grant.token))?;
        (grant.epoch != expected).then(|| format!("and with epoch {}: expected {expected}", grant.epoch))
    }));
    found
}
