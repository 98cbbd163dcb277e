//! How long the proxy waits for a body.

use std::pin::Pin;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// How long one side may take for a body: for the next piece, and for all that is left once a newer request waits for
/// this one to end. Without the second limit, a sender of occasional pieces could block the newer request for ever.
pub(super) struct BodyPatience {
    pub(super) superseded: Pin<Box<dyn Future<Output = ()> + Send>>,
    pub(super) stall: Duration,
    pub(super) stall_when_superseded: Duration,
    pub(super) in_all: Duration,
    /// The deadline for the whole body; `None` before a newer request waits.
    pub(super) until: Option<Instant>,
}

impl BodyPatience {
    /// Returns when the time is up. May be dropped and called again for the next piece.
    pub(super) async fn over(&mut self) {
        let until = match self.until {
            Some(until) => until,
            None => {
                if timeout(self.stall, self.superseded.as_mut()).await.is_err() {
                    return;
                }
                *self.until.insert(Instant::now() + self.in_all)
            }
        };
        sleep_until(until.min(Instant::now() + self.stall_when_superseded)).await;
    }
}

/// The time limits for the client and for the upstream.
pub(super) struct Patiences {
    pub(super) client: BodyPatience,
    pub(super) upstream: BodyPatience,
}
