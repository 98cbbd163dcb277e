//! Waits for a condition without blocking the thread that runs the steps of all tests.

use kunci_harness::HANG;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ASK_EVERY: Duration = Duration::from_millis(100);

/// Repeats `attempt` until it succeeds. Returns the error of the first attempt that began after the limit for hangs.
pub(crate) async fn until_ok<T>(mut attempt: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let deadline = Instant::now() + HANG;
    loop {
        let is_last = Instant::now() >= deadline;
        match attempt().await {
            Err(_) if !is_last => sleep(ASK_EVERY).await,
            result => return result,
        }
    }
}
