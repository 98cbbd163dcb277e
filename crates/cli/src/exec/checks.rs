//! Asks the cluster about mistakes in the options before the lock is requested.
//!
//! A question without a response is no error, since the acquire that follows has its own retries.

use crate::duration::{as_ms, human};
use crate::environment::epoch_around;
use crate::exit::{Exit, Failure};
use crate::waiting::is_own;
use kunci_client::unstable::Calls;
use kunci_types::LockSet;
use std::time::Duration;
use tokio::time::timeout;

/// How long one question may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Refuses an `--at-least` that the policy doesn't allow. The release would find that out only after the command has run.
pub(super) async fn at_least(calls: &Calls, at_least: Option<Duration>) -> Result<(), Failure> {
    if let Some(ms) = at_least.map(as_ms)
        && let Ok(Ok(answer)) = timeout(ANSWER_WITHIN, calls.cluster().policy()).await
        && ms > answer.policy.close_ms_max
    {
        let (found, max) = (human(ms), human(answer.policy.close_ms_max));
        let text = format!(
            "--at-least is {found}, expected at most {max}: use less, or raise closeMsMax with `kunci policy`"
        );
        return Err(Failure::new(Exit::NotAllowed, text));
    }
    Ok(())
}

/// Refuses an exclusive lock if an outer `kunci exec` holds the same resource shared or with permits. The request would wait for
/// that outer lock forever, and all later requests would wait behind it.
pub(super) async fn no_upgrade(calls: &Calls, locks: &LockSet) -> Result<(), Failure> {
    for resource in locks.resources() {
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
