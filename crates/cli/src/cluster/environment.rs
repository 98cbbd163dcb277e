//! Sets the environment variables of a command that runs under a lock, and reads them in a nested `kunci`.
//!
//! The command inherits no variable that names another cluster, and gets an access token only if the user asks for that.

use crate::cluster::target::Target;
use crate::cluster::target::{TOKEN, TOKEN_FILE};
use crate::exit::refusal::TOKEN_WITHHELD;
use kunci_api::wire::lease_id_text;
use kunci_client::HeldLock;
use kunci_supervision::Environment;

/// The number to show to a fence: the fence epoch.
pub(crate) const FENCING_TOKEN: &str = "KUNCI_FENCING_TOKEN";
/// The lease's own token.
const GRANT_TOKEN: &str = "KUNCI_GRANT_TOKEN";
/// The lease id.
pub(crate) const LEASE: &str = "KUNCI_LEASE_ID";
/// The resource; of several, the one that was named first.
pub(crate) const RESOURCE: &str = "KUNCI_RESOURCE";
/// The owner of the lease.
const OWNER: &str = "KUNCI_OWNER";
/// All locks under which the command runs, with those of a `kunci exec` around this one: a fence epoch, a space and a
/// resource on each line.
pub(crate) const HELD: &str = "KUNCI_HELD";
/// The scheduled time of a job with a calendar.
const SCHEDULED_AT: &str = "KUNCI_SCHEDULED_AT";
/// All variables that describe the lock.
pub(crate) const OF_A_LOCK: [&str; 7] =
    [FENCING_TOKEN, GRANT_TOKEN, LEASE, RESOURCE, OWNER, HELD, SCHEDULED_AT];

/// Whether a command gets the user's access token.
#[derive(Clone, Copy)]
pub(crate) enum TokenSharing {
    Passed,
    Withheld,
}

/// The variables by which a command finds the cluster.
pub(crate) fn of_cluster(target: &Target, sharing: TokenSharing) -> Environment {
    let mut environment = Environment { variables: target.variables().collect(), removed: Vec::new() };
    match sharing {
        TokenSharing::Passed => environment.variables.extend(target.token_variable()),
        TokenSharing::Withheld => {
            environment.removed.extend([TOKEN, TOKEN_FILE]);
            environment.variables.extend(target.has_access_token().then(|| (TOKEN_WITHHELD, "1".to_owned())));
        }
    }
    environment
}

/// Adds the variables of a lock, by the name `resource`, to those [`of_cluster`].
pub(crate) fn of_lock(mut environment: Environment, lock: &HeldLock, resource: &str) -> Environment {
    environment.set(FENCING_TOKEN, lock.token().to_string());
    environment.set(GRANT_TOKEN, lock.grant_token().to_string());
    environment.set(LEASE, lease_id_text(&lock.lease_id()));
    environment.set(RESOURCE, resource);
    environment.set(OWNER, lock.owner().as_str());
    if let Some(time) = lock.scheduled_at() {
        environment.set(SCHEDULED_AT, time);
    }
    let own = lock.resources().iter().map(|resource| format!("{} {}", lock.token(), resource.as_str()));
    environment.set(HELD, std::env::var(HELD).into_iter().chain(own).collect::<Vec<_>>().join("\n"));
    environment
}

/// The variables of a command that runs without the lock on `resource`. It inherits no token of a lock around this process.
pub(crate) fn without_lock(mut environment: Environment, resource: &str) -> Environment {
    environment.removed.extend([FENCING_TOKEN, GRANT_TOKEN, LEASE, OWNER]);
    environment.set(RESOURCE, resource);
    environment
}

/// The fence epoch of the innermost lock on `resource` under which this process runs.
pub(crate) fn epoch_around(resource: &str) -> Option<u64> {
    epoch_in(&std::env::var(HELD).ok()?, resource)
}

/// The fence epoch of the innermost lock on `resource` in a text of [`HELD`].
pub(crate) fn epoch_in(held: &str, resource: &str) -> Option<u64> {
    let (epoch, _) =
        held.lines().filter_map(|line| line.split_once(' ')).rfind(|(_, name)| *name == resource)?;
    epoch.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_around_this_process_is_found_at_any_depth() {
        let held = "5 orders/42\n7 with a space";
        let found = ["orders/42", "with a space", "orders/4", "space"].map(|name| epoch_in(held, name));
        assert_eq!(found, [Some(5), Some(7), None, None]);
    }
}
