//! Several locks at once.
//!
//! Owns: their order, which is the same for all clients, and the release of all of them on an error. Never: returns
//! only some of them.

use crate::acquire::{self, LockSpec, Wait};
use crate::client::{Client, Core};
use crate::error::{Certainty, Error};
use crate::held::{HeldLock, InDoubt};
use crate::lock::{Options, choices};
use crate::state::Loss;
use futures::future::{Either, join_all, pending, select, select_all};
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// Several locks to be acquired, all or none.
///
/// They are acquired one after another in the order of their names, so that two clients never wait for each other.
/// [`wait`](LocksRequest::wait) is the limit for all of them together.
///
/// ```
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
/// # fn main() { node::run(async |address| {
/// # let client = kunci_client::Client::connect([address]).await?;
/// let both = client.locks(["accounts/7", "accounts/3"]).acquire().await?;
/// let names: Vec<_> = both.iter().map(|lock| lock.resource().as_str()).collect();
/// assert_eq!(names, ["accounts/3", "accounts/7"]);
/// both.release().await?;
/// # Ok(()) }) }
/// ```
#[derive(Clone, Debug)]
#[must_use = "nothing is asked before `acquire` or `try_acquire`"]
pub struct LocksRequest {
    core: Arc<Core>,
    resources: BTreeSet<String>,
    options: Options,
}

impl LocksRequest {
    pub(crate) fn new(client: &Client, resources: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let resources = resources.into_iter().map(Into::into).collect();
        Self { core: client.core().clone(), resources, options: Options::default() }
    }

    choices!();

    /// Waits for all of them. If this is dropped or one lock fails, the acquired ones are released, the last first.
    ///
    /// # Errors
    /// The error of the first lock that wasn't acquired, or [`ErrorKind::Lost`](crate::ErrorKind::Lost) when one was
    /// lost during the wait for the others. No error leaves a lock behind.
    pub async fn acquire(self) -> Result<HeldLocks, Error> {
        self.take(None).await
    }

    /// Acquires all of them if each is free.
    ///
    /// # Errors
    /// As [`LocksRequest::acquire`].
    pub async fn try_acquire(self) -> Result<HeldLocks, Error> {
        self.take(Some(Wait::Try)).await
    }

    async fn take(self, wait: Option<Wait>) -> Result<HeldLocks, Error> {
        // An invalid name is found before any lock is acquired.
        let wanted = self.resources.iter().map(|resource| self.options.wanted(&self.core, resource));
        let wanted: Vec<LockSpec> = wanted.collect::<Result<_, _>>()?;
        let began_at = self.core.clock.now();
        let mut held = HeldLocks { locks: Vec::with_capacity(wanted.len()) };
        for wanted in wanted {
            let is_first = held.locks.is_empty();
            let waited = if is_first { Duration::ZERO } else { self.core.clock.now().since(began_at) };
            let wait = wait.or_else(|| wanted.wait.after(waited)).ok_or_else(Error::timed_out);
            let wanted = match wait {
                Ok(wait) => LockSpec { wait, ..wanted },
                Err(error) => return Err(held.fail(error).await),
            };
            let next = match select(pin!(acquire::acquire(&self.core, &wanted)), pin!(held.lost())).await {
                Either::Left((next, _)) => next,
                Either::Right((loss, _)) => Err(Error::lost(loss, Certainty::NotApplied)),
            };
            match next {
                Ok(lock) => held.locks.push(lock),
                Err(error) => return Err(held.fail(error).await),
            }
        }
        // All locks have to be held when the caller gets them.
        match held.locks.iter().find_map(HeldLock::loss) {
            Some(loss) => Err(held.fail(Error::lost(loss, Certainty::NotApplied)).await),
            None => Ok(held),
        }
    }
}

/// Several held locks, in the order of their names. If this is dropped, they are released in the background, the last
/// first.
#[must_use = "locks are released when they are dropped"]
#[derive(Debug)]
pub struct HeldLocks {
    locks: Vec<HeldLock>,
}

impl HeldLocks {
    /// Each of them, by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &HeldLock> {
        self.locks.iter()
    }

    /// The lock with that name.
    pub fn get(&self, resource: &str) -> Option<&HeldLock> {
        self.locks.iter().find(|lock| lock.resource().as_str() == resource)
    }

    /// Whether new work may start under all of them.
    ///
    /// # Errors
    /// The first lock's error, if any lock has one.
    pub fn check(&self) -> Result<(), InDoubt> {
        self.locks.iter().try_for_each(HeldLock::check)
    }

    /// Waits until one of them is lost, and returns the reason.
    pub async fn lost(&self) -> Loss {
        if self.locks.is_empty() {
            return pending().await;
        }
        select_all(self.locks.iter().map(|lock| Box::pin(lock.lost()))).await.0
    }

    /// Releases all of them, the last first; for 5 s at most.
    ///
    /// # Errors
    /// The first error of [`HeldLock::release`]. The other locks are released all the same.
    pub async fn release(mut self) -> Result<(), Error> {
        let releasing = std::mem::take(&mut self.locks).into_iter().rev().map(HeldLock::start_release);
        join_all(releasing).await.into_iter().collect()
    }

    /// Releases the acquired locks, and returns `error`.
    async fn fail(self, error: Error) -> Error {
        if let Err(release) = self.release().await {
            tracing::debug!(%release, "after several locks couldn't be had");
        }
        error
    }
}

/// Gives out the single locks.
impl IntoIterator for HeldLocks {
    type Item = HeldLock;
    type IntoIter = std::vec::IntoIter<HeldLock>;

    fn into_iter(mut self) -> Self::IntoIter {
        std::mem::take(&mut self.locks).into_iter()
    }
}

impl Drop for HeldLocks {
    fn drop(&mut self) {
        while let Some(lock) = self.locks.pop() {
            drop(lock);
        }
    }
}
