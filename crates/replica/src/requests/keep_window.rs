//! How long the keeps of sessions wait to share a log entry. An entry costs as much as some fifty keeps.

use kunci_types::Ttl;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A keep waits at most its session's TTL divided by this. Its client doubts the connection after a sixth of the TTL.
const TTL_DIVISOR: u64 = 40;
/// The longest wait of any keep.
const WINDOW_MAX: Duration = Duration::from_millis(125);

/// The time between two entries of keeps: the shortest that any queued keep allows.
pub(super) struct KeepWindow(watch::Sender<Duration>);

impl KeepWindow {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(WINDOW_MAX))
    }

    /// Notes a keep. Call it after the keep is queued, so that a concurrent `reset` can't forget a keep that still waits.
    pub(super) fn shorten_for(&self, ttl: Ttl) {
        let allowed = Duration::from_millis(ttl.as_ms() / TTL_DIVISOR);
        self.0.send_if_modified(|window| std::mem::replace(window, allowed.min(*window)) > allowed);
    }

    /// Forgets the queued keeps. Call it before they are taken from the queue.
    pub(super) fn reset(&self) {
        self.0.send_replace(WINDOW_MAX);
    }

    /// Waits for the end of the window that began at `start`.
    pub(super) async fn end(&self, start: Instant) {
        let mut window = self.0.subscribe();
        loop {
            let end = start + *window.borrow_and_update();
            if kunci_process::now() >= end {
                return;
            }
            tokio::select! {
                biased;
                _ = window.changed() => {}
                () = kunci_process::sleep_until(end) => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The length in ms of a window in which keeps with these TTLs arrive after 10 ms.
    async fn length_ms(window: &KeepWindow, ttls_ms: &[u64]) -> u128 {
        let start = kunci_process::now();
        let arrive = async {
            kunci_process::sleep_until(start + Duration::from_millis(10)).await;
            ttls_ms.iter().for_each(|ms| window.shorten_for(Ttl::from_ms(*ms)));
        };
        tokio::join!(window.end(start), arrive);
        window.reset();
        kunci_process::since(start).as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn the_shortest_ttl_ends_a_window() {
        let window = KeepWindow::new();

        assert_eq!(length_ms(&window, &[30_000, 1_000, 4_000]).await, 25);
        assert_eq!(length_ms(&window, &[200]).await, 10);
        assert_eq!(length_ms(&window, &[30_000]).await, 125);
    }
}
