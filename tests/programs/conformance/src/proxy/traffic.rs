//! Counts what one client has sent, and notes the renewals and sessions that its answers show.

use super::field;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

#[derive(Clone, Debug, Default)]
pub(crate) struct ClientTraffic {
    /// How many lines the client has sent, by the letter of their operation.
    pub(crate) requests: BTreeMap<char, usize>,
    /// The id of each session, and when it was begun. The newest is last.
    pub(crate) sessions: Vec<(String, Instant)>,
    /// How many answers have named another cell.
    pub(crate) redirects: usize,
    /// How many keeps have succeeded.
    pub(crate) keeps: u32,
    /// When a keep last succeeded.
    pub(crate) kept_at: Option<Instant>,
    /// When the renewal of a single lease last succeeded.
    pub(crate) renewed_at: Option<Instant>,
    /// How many requests went to a node that is stuck, before any other node was asked.
    pub(crate) stuck: usize,
    /// The requests that went to other nodes meanwhile: the id of each, or else its line without the tag.
    pub(super) sent_elsewhere: Vec<String>,
    /// How many requests were sent again under their ids, without a redirect, an error or a second term.
    pub(crate) resent: usize,
    /// The ids of the requests that got neither a redirect nor an error.
    request_ids: BTreeSet<String>,
    terms: BTreeSet<String>,
}

impl ClientTraffic {
    pub(super) fn note_request(&mut self, line: &str) {
        *self.requests.entry(line.chars().next().unwrap_or_default()).or_default() += 1;
        if let Some(id) = field(line, "req=").filter(|_| self.terms.len() < 2) {
            self.resent += usize::from(!self.request_ids.insert(id.to_owned()));
        }
    }

    pub(super) fn note_answer(&mut self, line: &str) {
        self.terms.extend(field(line, "term=").map(str::to_owned));
        if let Some(id) = field(line, "req=").filter(|_| line.starts_with(['M', 'E'])) {
            self.request_ids.remove(id);
        }
        self.redirects += usize::from(field(line, "reason=") == Some("wrong_cell"));
        match (line.get(..4), field(line, "session=")) {
            (Some("N N "), _) => self.renewed_at = Some(Instant::now()),
            (Some("K K "), _) => (self.keeps, self.kept_at) = (self.keeps + 1, Some(Instant::now())),
            (Some("B B "), Some(id)) if self.sessions.iter().all(|(known, _)| known != id) => {
                self.sessions.push((id.to_owned(), Instant::now()));
            }
            _ => {}
        }
    }
}
