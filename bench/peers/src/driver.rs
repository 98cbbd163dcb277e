//! The interface through which the workloads drive every lock service.

use crate::servers::Servers;
use anyhow::bail;
use async_trait::async_trait;
use std::time::Duration;

/// The number of connections that the callers share, the same for every system: as many as 16 processes would have.
pub(crate) const CONNECTIONS: usize = 16;
/// How long a lease lasts. Longer than a run's stalls, so that none ends by itself.
pub(crate) const TTL: Duration = Duration::from_secs(60);

/// A running lock service.
#[async_trait]
pub(crate) trait System: Send + Sync {
    /// Its processes.
    fn servers(&mut self) -> &mut Servers;

    /// Creates that many callers, which share at most [`CONNECTIONS`] connections.
    async fn callers(&self, count: usize) -> anyhow::Result<Vec<Box<dyn Caller>>>;

    /// The index in [`Servers`] of the leader's process.
    async fn leader(&self) -> anyhow::Result<usize> {
        bail!("it has no leader")
    }

    /// The commands and the entries that its log has taken so far, where it counts them.
    fn commands_and_entries(&self) -> anyhow::Result<Option<[f64; 2]>> {
        Ok(None)
    }
}

/// One caller. It holds any number of locks, by their names.
#[async_trait]
pub(crate) trait Caller: Send {
    /// Waits until the lock on `resource` is this caller's.
    async fn acquire(&mut self, resource: &str) -> anyhow::Result<()>;

    /// Gives the lease of a lock that is held its full time again.
    async fn renew(&mut self, resource: &str) -> anyhow::Result<()>;

    /// Gives a lock back, and returns when that is certain.
    async fn release(&mut self, resource: &str) -> anyhow::Result<()>;
}
