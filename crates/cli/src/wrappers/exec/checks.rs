//! Asks the cluster about mistakes in the options before the command starts.
//!
//! Before the acquire, a question without a response is no error, since the acquire has its own retries.

use crate::cluster::environment::epoch_around;
use crate::exit::Failure;
use crate::waiting::is_own;
use kunci_client::unstable::wire::Calls;
use kunci_types::LockSet;
use std::time::Duration;
use tokio::time::timeout;

/// How long one question may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Refuses an exclusive lock if an outer `kunci exec` holds the same resource shared or with permits. The request would wait for
/// that outer lock forever, and all later requests would wait behind it.
pub(super) async fn no_upgrade(calls: &Calls, locks: &LockSet) -> Result<(), Failure> {
    // Of a pool, the request may get other members.
    for resource in locks.resources().iter().filter(|_| locks.count() == locks.resources().len()) {
        // The environment alone doesn't prove it: that lock may have ended, or belong to another cluster.
        if locks.mode().is_exclusive()
            && epoch_around(resource.as_str()).is_some()
            && let Ok(Ok(body)) = timeout(ANSWER_WITHIN, calls.status(resource.clone())).await
            && is_own(resource, &body.status)
            && let Some(mode) = &body.status.mode
        {
            return Err(Failure::usage(format!(
                "this command runs under a lock on {resource} ({mode}), which can't be upgraded: leave --{mode} out \
                 of the outer `kunci exec`"
            )));
        }
    }
    Ok(())
}
