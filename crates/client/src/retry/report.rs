//! Records since when and why a client's requests aren't decided, so that a program can show it.

use kunci_process::Moment;
use std::fmt::Display;
use tokio::sync::watch;

/// Why a client's requests aren't decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// When it began.
    pub since: Moment,
    /// The last error, as text.
    pub why: String,
}

/// Publishes the current `Trouble` of one client, so that a program can show it to people.
#[derive(Debug, Default)]
pub(crate) struct FailureReport(watch::Sender<Option<Trouble>>);

impl FailureReport {
    /// Notes that a try failed for this reason.
    pub(crate) fn record(&self, now: Moment, why: &impl Display) {
        self.0.send_modify(|trouble| {
            let since = trouble.as_ref().map_or(now, |trouble| trouble.since);
            *trouble = Some(Trouble { since, why: why.to_string() });
        });
    }

    /// Notes that a server has decided a request.
    pub(crate) fn clear(&self) {
        // Usually there is no trouble, and then nobody has to be notified.
        if self.0.borrow().is_some() {
            self.0.send_replace(None);
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<Trouble>> {
        self.0.subscribe()
    }
}
