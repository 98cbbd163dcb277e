//! Waits for the lock, retrying after temporary errors, and meanwhile asks who leads.
//!
//! A candidate leads only when it holds the lock itself. A status that names it as the holder isn't enough.

use super::PAUSE;
use crate::cluster::trouble::report_outages;
use crate::exit::Failure;
use crate::output::{Output, quoted};
use kunci_api::wire::Code;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Client, ErrorKind, HeldLock, LockRequest, Retry};
use kunci_supervision::elect::{HealthCheck, KnownHolder, Standing};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause between two questions about the holder.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Without an answer in this time, the holder counts as unknown.
const LOOK_MAX: Duration = Duration::from_secs(2);

/// A candidate's request for the lock.
pub(super) struct Campaign<'a> {
    /// The client that asks.
    pub(super) client: &'a Client,
    /// The lock with its options.
    pub(super) request: LockRequest,
    /// The candidate's shared state, in which the current holder is recorded.
    pub(super) standing: &'a Standing,
    /// The candidate is in the queue only while its service is healthy.
    pub(super) health: &'a HealthCheck,
    /// Where messages go.
    pub(super) output: &'a Output,
}

impl Campaign<'_> {
    /// Waits for the lock. Fails only if asking again can't help, as when an option is out of policy.
    pub(super) async fn win(&self) -> Result<HeldLock, Failure> {
        let calls = Calls::of(self.client);
        tokio::select! {
            biased;
            won = self.health.while_healthy(async || self.acquire().await) => won,
            never = self.follow(&calls) => match never {},
            never = report_outages(&calls, None, self.output) => match never {},
        }
    }

    async fn acquire(&self) -> Result<HeldLock, Failure> {
        loop {
            let error = match self.request.clone().acquire().await {
                Ok(lock) => return Ok(lock),
                Err(error) => error,
            };
            let pause = match error.retry() {
                Retry::Never => return Err(error.into()),
                Retry::Anytime => PAUSE,
                Retry::After(pause) => pause.max(PAUSE),
            };
            // An outage has been reported already.
            if !matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::Unavailable(_)) {
                self.output.message(&format!("{error} (the campaign goes on)"));
            }
            sleep(pause).await;
        }
    }

    async fn follow(&self, calls: &Calls) -> Infallible {
        loop {
            let holder = match timeout(LOOK_MAX, calls.status(self.standing.resource().clone())).await {
                Ok(Ok(body)) => KnownHolder::of(body.status),
                // The caller may not read the status. Each further request would add a denial to the audit log.
                Ok(Err(error)) if error.code() == Some(Code::Forbidden) => break,
                Ok(Err(_)) | Err(_) => None,
            };
            if self.standing.follow(holder.clone())
                && let Some(KnownHolder { holder, fencing_token }) = holder
            {
                self.output
                    .message(&format!("{} leads under fencing token {fencing_token}", quoted(&holder)));
            }
            sleep(LOOK_EVERY).await;
        }
        self.standing.follow(None);
        self.output.message("you may not read who holds the lock, so a follower doesn't know who leads");
        std::future::pending().await
    }
}
