//! How long the proxy waits for a body.

use std::pin::Pin;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// How long the client or the upstream may take for a body. One limit is for the next piece. The other is for all the
/// rest, once a request with a newer fencing token waits for this one: a sender of occasional pieces could otherwise
/// block it for ever.
pub(super) struct BodyTimeout {
    pub(super) superseded: Pin<Box<dyn Future<Output = ()> + Send>>,
    pub(super) stall: Duration,
    pub(super) stall_when_superseded: Duration,
    pub(super) in_all: Duration,
    /// The deadline for the whole body; `None` before a newer request waits.
    pub(super) until: Option<Instant>,
}

impl BodyTimeout {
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
pub(super) struct BodyTimeouts {
    pub(super) client: BodyTimeout,
    pub(super) upstream: BodyTimeout,
}
