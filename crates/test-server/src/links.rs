//! The simulated state of the network between clients and the node: when bytes and requests may pass, and when connections break.

use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How long requests are held back at most: the test that asked for it may have failed before its next step.
const HELD_BACK_MAX: Duration = Duration::from_secs(5);

/// The state that all connections follow.
#[derive(Debug, Default)]
pub(crate) struct ClientLinks {
    is_silent: watch::Sender<bool>,
    held_back_until: watch::Sender<Option<Instant>>,
    cuts: watch::Sender<()>,
}

impl ClientLinks {
    /// Breaks the connections that are open now.
    pub(crate) fn cut(&self) {
        self.cuts.send_replace(());
    }

    /// A receiver that is notified at each later call of `cut`.
    pub(crate) fn cuts(&self) -> watch::Receiver<()> {
        self.cuts.subscribe()
    }

    pub(crate) fn set_silent(&self, is_silent: bool) {
        self.is_silent.send_replace(is_silent);
    }

    /// Makes new requests about locks wait for [`Self::let_requests_pass`].
    pub(crate) fn hold_requests_back(&self) {
        self.held_back_until.send_replace(Some(Instant::now() + HELD_BACK_MAX));
    }

    pub(crate) fn let_requests_pass(&self) {
        self.held_back_until.send_replace(None);
    }

    /// Waits until bytes may pass, in either direction.
    pub(crate) async fn bytes_pass(&self) {
        // The wait can't fail, because `self` keeps the sender.
        drop(self.is_silent.subscribe().wait_for(|is_silent| !is_silent).await);
    }

    /// Waits until a request about a lock may go to the node.
    pub(crate) async fn requests_pass(&self) {
        let mut held_back_until = self.held_back_until.subscribe();
        loop {
            self.bytes_pass().await;
            let until = *held_back_until.borrow_and_update();
            let Some(until) = until.filter(|until| Instant::now() < *until) else { return };
            // Waits until the hold times out or is changed. Either way, the loop checks the silence and the hold again.
            drop(timeout_at(until, held_back_until.changed()).await);
        }
    }
}
