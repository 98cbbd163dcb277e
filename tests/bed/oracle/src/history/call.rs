//! One call: its client, its node, its operation, its times and its answer.

use super::operation::Operation;
use serde::{Serialize, Serializer};
use serde_json::Value;

/// A position in the replicated log: the index of an entry, and the place within it. The checks sort answers by it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The index in the log.
    pub index: u64,
    /// The place in that entry, from 0.
    pub place: u32,
}

impl Position {
    /// Reads `12.3`.
    pub fn parse(text: &str) -> Option<Self> {
        let (index, place) = text.split_once('.')?;
        Some(Self { index: index.parse().ok()?, place: place.parse().ok()? })
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.index, self.place)
    }
}

impl Serialize for Position {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// An answer as it was received.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RecordedAnswer {
    /// The HTTP status; for the native protocol, the status that the same answer has in HTTP.
    pub status: u16,
    /// The `Kunci-Position` header: the answer's position in the log.
    pub position: Option<Position>,
    /// The `Kunci-Leader` header.
    pub leader: Option<String>,
    /// The body, in the form that HTTP has.
    pub body: Value,
}

impl RecordedAnswer {
    /// The stable code of an error.
    pub fn code(&self) -> Option<&str> {
        self.body["code"].as_str()
    }
}

/// How a call ended.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RecordedOutcome {
    /// It was answered.
    Answer(RecordedAnswer),
    /// It wasn't sent, since there was no connection.
    NotSent(String),
    /// It was sent, and no answer came.
    Unknown(String),
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RecordedCall {
    /// Its place in the history.
    pub number: u64,
    /// The client. A client has one call at a time.
    pub client: u64,
    /// The node that was asked, from 1.
    pub node: usize,
    /// When the call began, in µs on the clock that all clients of the test share.
    pub began_us: u64,
    /// When it ended, on the same clock.
    pub ended_us: u64,
    /// What was asked.
    #[serde(flatten)]
    pub op: Operation,
    /// How it ended.
    pub outcome: RecordedOutcome,
}

impl RecordedCall {
    /// The answer, if there was one.
    pub fn answer(&self) -> Option<&RecordedAnswer> {
        match &self.outcome {
            RecordedOutcome::Answer(answer) => Some(answer),
            RecordedOutcome::NotSent(_) | RecordedOutcome::Unknown(_) => None,
        }
    }

    /// Whether it may have taken effect. An error with `applied: no` didn't; a call without an answer may have.
    pub fn may_have_applied(&self) -> bool {
        match &self.outcome {
            RecordedOutcome::Answer(answer) => answer.body["applied"] != "no",
            RecordedOutcome::Unknown(_) => true,
            RecordedOutcome::NotSent(_) => false,
        }
    }

    /// Whether it may have taken effect before another call was answered.
    pub(crate) fn may_precede(&self, other: &Self) -> bool {
        self.may_have_applied() && self.began_us <= other.ended_us
    }
}
