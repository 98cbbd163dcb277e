//! Waits for a condition, always with a time limit.

use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The limit for work that no scenario checks, such as the start of a process. Only a failure takes this long.
pub(crate) const SETUP_WITHIN: Duration = Duration::from_secs(30);

/// Anything that takes longer is hung, however busy the machine is. This is shorter than the default TTL, so a lease that was
/// left to expire is still noticed.
const HANGS_AFTER: Duration = Duration::from_secs(20);

const ASK_EVERY: Duration = Duration::from_millis(100);

/// Whether to check the time limits that only an idle machine can meet.
pub(crate) fn checks_latency() -> bool {
    std::env::var_os("KUNCI_CHECK_LATENCY").is_some_and(|value| value == "1")
}

/// The limit for something that a quiet machine does within `bound`.
pub(crate) fn latency(bound: Duration) -> Duration {
    if checks_latency() { bound } else { bound.max(HANGS_AFTER) }
}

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
