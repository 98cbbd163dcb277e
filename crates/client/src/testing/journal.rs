//! The journal of a test server: the requests that it received, and its responses.
//!
//! `Debug` hides the lines, because they contain lease ids.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The requests about locks since the start or the last reset.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct RequestJournal {
    /// The requests, oldest first.
    pub entries: Vec<JournalEntry>,
    /// How many more there were, for which the journal had no room.
    pub omitted: u64,
}

/// One request and its answer.
#[derive(Clone, Deserialize)]
#[non_exhaustive]
pub struct JournalEntry {
    /// What was asked.
    pub op: RequestKind,
    /// The name that [`NextRequests::resource`](super::NextRequests::resource) selects requests by.
    pub resource: String,
    /// The request, as a line of the native protocol.
    pub request: String,
    /// The line of its answer, even if that was dropped; `None` while there is none.
    pub answer: Option<String>,
    /// The fault that the test injected for it.
    pub fault: Option<AnswerFault>,
}

/// What a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RequestKind {
    /// Take a resource, or queue for it.
    Acquire,
    /// Set a lease back to its full time.
    Renew,
    /// End a lease.
    Release,
    /// Pass a lease to another holder, ahead of the queue.
    Transfer,
    /// Leave the queue.
    Cancel,
    /// Read the status of a resource.
    Status,
}

/// A fault that a test injected into the response to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum AnswerFault {
    /// The response never came.
    Drop,
    /// The response came late.
    Delay,
    /// The request was refused, and took no effect.
    Refuse,
}

impl fmt::Debug for JournalEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("JournalEntry");
        shown.field("op", &self.op).field("resource", &self.resource).field("fault", &self.fault);
        shown.finish_non_exhaustive()
    }
}
