//! Warns of failed connections to the peer address, at a bounded rate.

use kunci_process::LogThrottle;
use std::fmt::Display;

/// The warnings by kind.
#[derive(Debug, Default)]
pub(super) struct ThrottledLog(LogThrottle);

impl ThrottledLog {
    /// The peer in warnings that no peer caused.
    pub(super) const NOBODY: &'static str = "nobody";

    /// Logs the failure, or only counts it.
    pub(super) fn warn(&self, kind: &'static str, from: &dyn Display, what: &dyn Display) {
        if let Some(times) = self.0.times(kind) {
            tracing::warn!(%from, times, "a connection to the peer address failed: {what}");
        }
    }
}
