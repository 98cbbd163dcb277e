//! Leader election: among all candidates for a resource, the holder of its lock leads.
//!
//! A leader's work is never resumed after its lock is lost.

use crate::client::Client;
use crate::error::{Error, Retry};
use crate::lock::held::HeldLock;
use crate::lock::options::TTL_DEFAULT;
use crate::protocol::status::Status;
use crate::protocol::wire::PAUSE;
use kunci_process::{LogThrottle, sleep};
use kunci_types::FencingToken;
use std::time::Duration;

/// An election among all clients that name the same resource. Candidates lead in the order of its queue, each under
/// the owner of its client.
#[derive(Clone, Debug)]
#[must_use = "nothing is asked before `campaign`, `run` or `leader`"]
pub struct Election {
    client: Client,
    resource: String,
    ttl: Duration,
    metadata: Option<String>,
}

/// The candidate that leads an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The owner of its lock.
    pub owner: String,
    /// Its fencing token: larger than that of every leader before it.
    pub token: FencingToken,
}

impl Election {
    pub(crate) fn new(client: &Client, resource: &str) -> Self {
        Self { client: client.clone(), resource: resource.to_owned(), ttl: TTL_DEFAULT, metadata: None }
    }

    /// The TTL of the leader's lock: the longest time that nobody leads after a leader has died. The default is 30
    /// s. It must be within the cluster's policy, which by default allows 1 s to 1 h.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// A note on this candidate's lock, such as its address, which others read with [`Client::metadata`]: up to 1 KiB.
    pub fn metadata(mut self, metadata: impl Into<String>) -> Self {
        self.metadata = Some(metadata.into());
        self
    }

    /// Waits without limit until this candidate leads, through every error that may be retried. Releasing the lock
    /// resigns. If this is dropped, the candidate leaves the queue.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let leadership = client.election("scheduler").metadata("10.0.0.7:8080").campaign().await?;
    /// println!("no longer the leader: {}", leadership.lost().await);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Only errors with [`Retry::Never`]:
    ///
    /// - [`Invalid`](crate::ErrorKind::Invalid) if the name or the TTL is invalid.
    /// - [`Refused`](crate::ErrorKind::Refused) if access is denied, or the cluster is best effort and the client
    ///   doesn't accept that.
    /// - [`Closed`](crate::ErrorKind::Closed) if the client is closed.
    pub async fn campaign(&self) -> Result<HeldLock, Error> {
        let mut request = self.client.lock(&self.resource).ttl(self.ttl);
        if let Some(metadata) = &self.metadata {
            request = request.metadata(metadata);
        }
        let (context, warnings) = (self.client.context(), LogThrottle::default());
        loop {
            let error = match request.clone().acquire().await {
                Ok(lock) => return Ok(lock),
                Err(error) => error,
            };
            let pause = match error.retry() {
                Retry::Never => return Err(error),
                Retry::Anytime => PAUSE,
                Retry::After(pause) => pause.max(PAUSE),
            };
            if let Some(times) = warnings.times("campaign") {
                tracing::warn!(resource = self.resource, %error, times, "a campaign goes on after an error");
            }
            // When the client is closed meanwhile, the next acquire says so.
            context.runtime.inside(context.closed.run_until_cancelled(async { sleep(pause).await })).await;
        }
    }

    /// Returns the current leader; `None` if there is none. The answer may be out of date when it arrives, so only
    /// a held lock says that this candidate leads.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// if let Some(leader) = client.election("scheduler").leader().await? {
    ///     println!("{} leads", leader.owner);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Client::status`].
    pub async fn leader(&self) -> Result<Option<Leader>, Error> {
        Ok(match self.client.status(&self.resource).await? {
            Status::Held { holder, token, .. } => Some(Leader { owner: holder, token }),
            Status::Free { .. } => None,
        })
    }

    /// Campaigns, and runs `body` while this candidate leads. When the lock is lost, `body` is dropped at its current
    /// `await`, and is called anew after the next campaign. When `body` returns, this resigns and returns its value; a
    /// failed release doesn't change that. If this is dropped, it resigns in the background.
    ///
    /// A `body` may also end with `lock.check()?`. If it returns when its lock is lost or the last [`HeldLock::check`] has failed,
    /// this resigns, logs a warning, drops the value, and campaigns again. The value may be of any type, so it isn't in the log.
    ///
    /// Dropping `body` doesn't stop a task or thread that it has started. For such work, call [`Election::campaign`] and
    /// [give the work the lock](HeldLock#work-in-another-task-or-thread).
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// # async fn schedule_jobs(_: FencingToken) {}
    /// client.election("scheduler").run(async |lock| schedule_jobs(lock.token()).await).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Election::campaign`].
    pub async fn run<T>(&self, mut body: impl AsyncFnMut(&HeldLock) -> T) -> Result<T, Error> {
        loop {
            let lock = self.campaign().await?;
            let Some(value) = lock.lead(body(&lock)).await else {
                let why = lock
                    .loss()
                    .map_or("the last check of its lock has failed".to_owned(), |loss| loss.to_string());
                tracing::warn!(
                    resource = self.resource,
                    why,
                    "a leader's work has ended, and it campaigns again"
                );
                continue;
            };
            if let Err(error) = lock.release().await {
                tracing::debug!(%error, "after the work of a leader");
            }
            return Ok(value);
        }
    }
}
