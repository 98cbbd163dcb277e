//! How a node handles signals.

use super::inputs::StopSignals;
use super::reload::Reload;
use crate::signals::{SignalAction, Signals};
use futures::stream::unfold;
use std::sync::Arc;
use tracing::info;

/// Signals to a node, of which some stop it.
pub(super) struct NodeSignals {
    pub(super) signals: Signals,
    pub(super) reload: Arc<Reload>,
}

impl NodeSignals {
    /// The signals that stop the node. The other signals are handled while this stream is polled.
    pub(super) fn stops(self) -> StopSignals {
        StopSignals::new(unfold(self, |mut signals| async { Some((signals.next().await, signals)) }))
    }

    async fn next(&mut self) -> i32 {
        loop {
            match self.signals.next().await {
                SignalAction::Stop(signal) => return signal,
                SignalAction::Reload => {
                    let reload = Arc::clone(&self.reload);
                    // Files may be on a disk that doesn't answer, and a stop mustn't wait for it.
                    kunci_process::spawn(kunci_process::blocking(move || reload.run()));
                }
                SignalAction::Nothing(name) => info!(
                    "{name} received: it means nothing to a node, which goes on; HUP has the settings read again, TERM \
                     stops it"
                ),
            }
        }
    }
}
