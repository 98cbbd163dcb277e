//! Records since when and why a client's requests aren't decided, so that a program can show it.

use kunci_process::Moment;
use std::fmt::Display;
use std::time::Duration;
use tokio::sync::watch;

/// A failure after this much time without one begins a new trouble. A waiter that is back in its queue gets no answer, so
/// nothing else shows that the last one is over.
const OVER_AFTER: Duration = Duration::from_secs(15);

/// Why a client's requests aren't decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// When it began.
    pub since: Moment,
    /// When the last try failed.
    pub last: Moment,
    /// The last error, as text.
    pub why: String,
    /// Whether that try belongs to an acquire that goes on until its own wait is over, whatever the client's timeouts are.
    pub keeps_waiting: bool,
}

/// Publishes the current `Trouble` of one client, so that a program can show it to people.
#[derive(Debug, Default)]
pub(crate) struct FailureReport(watch::Sender<Option<Trouble>>);

impl FailureReport {
    /// Notes that a try failed for this reason.
    pub(crate) fn record(&self, now: Moment, why: &impl Display, keeps_waiting: bool) {
        self.0.send_modify(|trouble| {
            let ongoing = trouble.as_ref().filter(|trouble| now.since(trouble.last) < OVER_AFTER);
            let since = ongoing.map_or(now, |trouble| trouble.since);
            *trouble = Some(Trouble { since, last: now, why: why.to_string(), keeps_waiting });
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
