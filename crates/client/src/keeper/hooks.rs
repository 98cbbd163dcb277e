//! Calls the program's hooks when a lock is acquired, lost or released.

use crate::error::Error;
use crate::lease::state::Loss;
use kunci_process::Moment;
use kunci_types::ResourceName;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// Callbacks for metrics and traces, which [`ClientBuilder::hooks`](crate::ClientBuilder::hooks) installs.
///
/// They must be quick, because the thread that renews all locks of the process calls some of them. A panic in one is logged, and harms no lock. Of
/// several resources they get the first by name.
///
/// ```no_run
/// # use kunci_client::*;
/// # async fn example() -> Result<(), Error> {
/// struct LogLosses;
///
/// impl LockHooks for LogLosses {
///     fn on_loss(&self, resource: &str, loss: Loss) {
///         eprintln!("{resource}: {loss}");
///     }
/// }
///
/// let client = Client::builder().hooks(LogLosses).connect_from_env().await?;
/// # Ok(()) }
/// ```
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait LockHooks: Send + Sync + 'static {
    /// An acquire or adoption has ended: with the lock, or with this error. One that is dropped or has invalid options isn't reported.
    fn on_acquire(&self, resource: &str, waited: Duration, error: Option<&Error>) {}

    /// A lock is no longer held, for whatever reason. This is called once for each lock.
    fn on_release(&self, resource: &str, held: Duration) {}

    /// A lock was lost before its holder released or transferred it.
    fn on_loss(&self, resource: &str, loss: Loss) {}
}

#[derive(Clone)]
pub(crate) struct InstalledHooks(pub(crate) Arc<dyn LockHooks>);

impl InstalledHooks {
    pub(crate) fn call(&self, hook: impl FnOnce(&dyn LockHooks)) {
        if catch_unwind(AssertUnwindSafe(|| hook(&*self.0))).is_err() {
            tracing::error!("a lock hook has panicked");
        }
    }
}

impl fmt::Debug for InstalledHooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InstalledHooks(..)")
    }
}

/// A held lock whose end is still to be reported.
#[derive(Debug)]
pub(crate) struct HoldTimer {
    pub(crate) hooks: InstalledHooks,
    pub(crate) resource: ResourceName,
    pub(crate) since: Moment,
}

impl HoldTimer {
    pub(crate) fn stop(self, now: Moment, loss: Option<Loss>) {
        if let Some(loss) = loss {
            self.hooks.call(|hooks| hooks.on_loss(self.resource.as_str(), loss));
        }
        self.hooks.call(|hooks| hooks.on_release(self.resource.as_str(), now.since(self.since)));
    }
}
