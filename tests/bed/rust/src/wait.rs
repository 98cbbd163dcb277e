//! Waiting for events, with one limit for hangs.

use std::time::Duration;
use tokio::time::Instant;

/// How long a test waits for something that must happen. It only ends a test that hangs, and says nothing about speed.
pub const HANG: Duration = Duration::from_secs(120);

/// Polls until `look` returns a value.
#[track_caller]
pub fn until_some<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let began_at = Instant::now();
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        std::thread::sleep(next_pause(what, began_at));
    }
}

/// Polls until the condition holds.
#[track_caller]
pub fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    until_some(what, || is_so().then_some(()));
}

/// Like [`until`], in an async test.
pub async fn eventually(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let began_at = Instant::now();
    while !is_so().await {
        tokio::time::sleep(next_pause(what, began_at)).await;
    }
}

/// Awaits a future, and fails the test if it hangs.
pub async fn finished<T>(future: impl IntoFuture<Output = T>) -> T {
    tokio::time::timeout(HANG, future).await.expect("the future ends within the limit for hangs")
}

/// Pauses grow with the wait, so a short wait ends promptly and a long one costs little.
#[track_caller]
fn next_pause(what: &str, began_at: Instant) -> Duration {
    let waited = began_at.elapsed();
    assert!(waited < HANG, "not so after {HANG:?}: {what}");
    (waited / 4).clamp(Duration::from_millis(2), Duration::from_millis(50))
}
