//! Waiting for a condition.
//!
//! Owns: how often the harness asks again. Never: waits without a limit.

use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The limit for work that no scenario judges, such as the start of a process. Only a failure takes this long.
pub(crate) const SETUP_WITHIN: Duration = Duration::from_secs(30);

const ASK_EVERY: Duration = Duration::from_millis(100);

/// Repeats `attempt` until it succeeds. Returns the error of the first attempt that began after `within`.
pub(crate) async fn until_ok<T>(
    within: Duration,
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let deadline = Instant::now() + within;
    loop {
        let is_last = Instant::now() >= deadline;
        match attempt().await {
            Err(_) if !is_last => sleep(ASK_EVERY).await,
            result => return result,
        }
    }
}
