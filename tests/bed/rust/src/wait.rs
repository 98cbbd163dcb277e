//! Waiting for events, with one limit for hangs.

use std::time::Duration;
use tokio::time::Instant;

/// How long a test waits for something that must happen. It only ends a test that hangs, and says nothing about speed.
///
/// What a test rules out must take longer. To show that a lock is released, for example, give it a TTL of ten minutes.
pub const HANG: Duration = Duration::from_secs(120);

/// [`HANG`], or 20 s in virtual time. There speed plays no part, so the limit can be shorter than a lease or an idle connection lasts.
pub(crate) fn limit() -> Duration {
    #[cfg(feature = "virtual-time")]
    if kunci_process::Process::current().is_some() {
        return Duration::from_secs(20);
    }
    HANG
}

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
    tokio::time::timeout(limit(), future).await.expect("the future ends within the limit for hangs")
}

/// Pauses grow with the wait, so a short wait ends promptly and a long one costs little.
#[track_caller]
fn next_pause(what: &str, began_at: Instant) -> Duration {
    let waited = began_at.elapsed();
    assert!(waited < limit(), "not so after {waited:?}: {what}");
    (waited / 4).clamp(Duration::from_millis(2), Duration::from_millis(50))
}
