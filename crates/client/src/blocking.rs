//! Locks for threads that run no async code.
//!
//! ```
//! # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
//! # fn main() { node::run_beside(|address| {
//! use kunci_client::blocking::BlockingClient;
//! use std::time::Duration;
//!
//! let client = BlockingClient::connect([address])?;
//! let lock = client.acquire(client.lock("orders/42").ttl(Duration::from_secs(10)))?;
//! for _ in 0..3 {
//!     lock.check()?; // may new work start?
//! }
//! lock.release()?;
//! # Ok(()) }) }
//! ```
//!
//! A thread of the client renews the locks. Don't call this module from async code: it would block the thread, so it
//! panics there.

use crate::client::Client;
use crate::client::builder::ClientBuilder;
use crate::client::election::{Election, Leader};
use crate::error::{Certainty, Error};
use crate::keeper::transfer::NextHolder;
use crate::lease::state::Loss;
use crate::lock::held::HeldLock;
use crate::lock::once::RunOnce;
use crate::lock::options::LockRequest;
use crate::lock::transferred::Transferred;
use crate::protocol::status::Status;
use std::io;
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};

/// A [`Client`] for threads. A clone is another handle to the same client. Dropping the last handle waits until dropped
/// locks are released.
#[derive(Clone, Debug)]
pub struct BlockingClient(Arc<Driver>);

/// A client and the runtime that drives it.
#[derive(Debug)]
struct Driver {
    client: Client,
    /// `None` only while this is dropped.
    runtime: Option<Runtime>,
}

impl Driver {
    fn block_on<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        self.runtime.as_ref().map(|runtime| runtime.block_on(future))
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        let Some(runtime) = self.runtime.take() else { return };
        // Async code must not be blocked. So a drop in async code doesn't wait, and leases that aren't released yet expire.
        if Handle::try_current().is_err() {
            runtime.block_on(self.client.close());
        }
        runtime.shutdown_background();
    }
}

fn start_runtime(builder: &mut Builder) -> Result<Runtime, Error> {
    builder.worker_threads(1).thread_name("kunci-client").enable_all();
    // Tokio panics if it can't start the thread.
    let built = catch_unwind(AssertUnwindSafe(|| builder.build())).unwrap_or_else(|_| {
        Err(io::Error::other("the system refused; check the limits on threads and memory"))
    });
    built.map_err(Error::no_thread)
}

impl BlockingClient {
    /// Connects to a cluster, as [`Client::connect`] does.
    ///
    /// # Errors
    /// As [`Client::connect`].
    pub fn connect(addresses: impl IntoIterator<Item = impl Into<String>>) -> Result<Self, Error> {
        Self::connect_with(Client::builder(), addresses)
    }

    /// Connects to a cluster with the options of `builder`.
    ///
    /// # Errors
    /// As [`ClientBuilder::connect`].
    pub fn connect_with(
        builder: ClientBuilder,
        addresses: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Self, Error> {
        Self::start(builder.on_callers_runtime().connect(addresses))
    }

    /// Connects to the cluster that the environment describes.
    ///
    /// # Errors
    /// As [`Self::from_env_with`].
    pub fn from_env() -> Result<Self, Error> {
        Self::from_env_with(Client::builder())
    }

    /// The same, with the options of `builder`.
    ///
    /// # Errors
    /// As [`ClientBuilder::connect_from_env`] and [`Self::connect_with`].
    pub fn from_env_with(builder: ClientBuilder) -> Result<Self, Error> {
        Self::start(builder.on_callers_runtime().connect_from_env())
    }

    fn start(connecting: impl Future<Output = Result<Client, Error>>) -> Result<Self, Error> {
        let runtime = start_runtime(&mut Builder::new_multi_thread())?;
        let client = runtime.block_on(connecting)?;
        Ok(Self(Arc::new(Driver { client, runtime: Some(runtime) })))
    }

    /// Prepares a request for a lock on `resource`. Set its options, then pass it to [`acquire`](Self::acquire).
    pub fn lock(&self, resource: impl AsRef<str>) -> LockRequest {
        self.0.client.lock(resource)
    }

    /// Prepares one request for several resources, as [`Client::locks`] describes.
    pub fn locks(&self, resources: impl IntoIterator<Item = impl Into<String>>) -> LockRequest {
        self.0.client.locks(resources)
    }

    /// Waits for a lock.
    ///
    /// # Errors
    /// As [`LockRequest::acquire`].
    pub fn acquire(&self, lock: LockRequest) -> Result<BlockingLock, Error> {
        self.held(lock.acquire())
    }

    /// Takes a lock if it is free and nobody waits for it.
    ///
    /// # Errors
    /// As [`LockRequest::try_acquire`].
    pub fn try_acquire(&self, lock: LockRequest) -> Result<BlockingLock, Error> {
        self.held(lock.try_acquire())
    }

    /// Runs `job` on this thread, unless the job is done. Nothing can stop it, so it calls [`HeldLock::check`] before each step.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # fn example(client: blocking::BlockingClient) -> Result<(), Error> {
    /// # fn send_report(_: &HeldLock) -> Result<(), Error> { Ok(()) }
    /// let report = client.lock("nightly-report").cron("0 5 * * *");
    /// let was_done = client.run_once(&report, send_report)?.is_none();
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`RunOnce::run`].
    pub fn run_once<T, E: From<Error>>(
        &self,
        once: &RunOnce,
        job: impl FnOnce(&HeldLock) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        let started = self.0.block_on(once.start()).ok_or_else(|| Error::closed(Certainty::NotApplied))?;
        let Some(run) = started? else { return Ok(None) };
        let result = job(&run.lock);
        self.0.block_on(run.report(result)).ok_or_else(|| Error::closed(Certainty::Unknown))?.map(Some)
    }

    /// Takes over a lease that was transferred.
    ///
    /// # Errors
    /// As [`Client::adopt`].
    pub fn adopt(&self, transferred: Transferred) -> Result<BlockingLock, Error> {
        self.held(self.0.client.adopt(transferred))
    }

    /// Prepares an election. Set its options, then pass it to [`campaign`](Self::campaign). There is no `run` here,
    /// because nothing can stop a thread's work: the leader calls [`HeldLock::check`] before each step.
    pub fn election(&self, resource: impl AsRef<str>) -> Election {
        self.0.client.election(resource)
    }

    /// Waits until this candidate leads. Releasing the lock resigns.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # fn example(client: blocking::BlockingClient) -> Result<(), Error> {
    /// # fn schedule_next_job() {}
    /// let leadership = client.campaign(&client.election("scheduler"))?;
    /// while leadership.check().is_ok() {
    ///     schedule_next_job();
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Election::campaign`].
    pub fn campaign(&self, election: &Election) -> Result<BlockingLock, Error> {
        self.held(election.campaign())
    }

    /// Returns the current leader; `None` if there is none.
    ///
    /// # Errors
    /// As [`Election::leader`].
    pub fn leader(&self, election: &Election) -> Result<Option<Leader>, Error> {
        self.0.block_on(election.leader()).unwrap_or_else(|| Err(Error::closed(Certainty::NotApplied)))
    }

    fn held(&self, acquiring: impl Future<Output = Result<HeldLock, Error>>) -> Result<BlockingLock, Error> {
        let acquired =
            self.0.block_on(acquiring).unwrap_or_else(|| Err(Error::closed(Certainty::NotApplied)));
        Ok(BlockingLock { lock: acquired?, driver: self.0.clone() })
    }

    /// The status of a resource.
    ///
    /// # Errors
    /// As [`Client::status`].
    pub fn status(&self, resource: impl AsRef<str>) -> Result<Status, Error> {
        let asked = self.0.block_on(self.0.client.status(resource));
        asked.unwrap_or_else(|| Err(Error::closed(Certainty::NotApplied)))
    }
}

/// A [`HeldLock`] for threads, with all its methods that don't wait. If it is dropped, it is released in the
/// background.
#[derive(Debug)]
#[must_use = "a lock is released when it is dropped"]
pub struct BlockingLock {
    lock: HeldLock,
    driver: Arc<Driver>,
}

impl BlockingLock {
    /// Waits until the lock is lost, and returns the reason.
    pub fn wait_until_lost(&self) -> Loss {
        self.driver.block_on(self.lock.lost()).unwrap_or(Loss::ClientGone)
    }

    /// Releases the lock, and waits until a server has confirmed it.
    ///
    /// # Errors
    /// As [`HeldLock::release`].
    pub fn release(self) -> Result<(), Error> {
        self.end(HeldLock::release)
    }

    /// Releases the lock, and keeps the resource closed to new grants until `after_grant` has passed since the
    /// grant.
    ///
    /// # Errors
    /// As [`HeldLock::release_and_stay_closed`].
    pub fn release_and_stay_closed(self, after_grant: Duration) -> Result<(), Error> {
        self.end(async |lock| lock.release_and_stay_closed(after_grant).await)
    }

    /// Transfers the lock to another holder.
    ///
    /// # Errors
    /// As [`HeldLock::transfer`].
    pub fn transfer(self, to: impl Into<NextHolder>) -> Result<Transferred, Error> {
        self.end(async |lock| lock.transfer(to).await)
    }

    fn end<T>(self, end: impl AsyncFnOnce(HeldLock) -> Result<T, Error>) -> Result<T, Error> {
        let Self { lock, driver } = self;
        driver.block_on(end(lock)).unwrap_or_else(|| Err(Error::closed(Certainty::Unknown)))
    }
}

impl Deref for BlockingLock {
    type Target = HeldLock;

    fn deref(&self) -> &HeldLock {
        &self.lock
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    #[test]
    fn a_thread_that_cannot_be_started_is_an_error() {
        let refused = start_runtime(Builder::new_multi_thread().thread_stack_size(usize::MAX / 2));
        assert_eq!(refused.unwrap_err().kind(), &ErrorKind::Unreachable);
    }
}
