//! What one program has reported. Its times are those of `CLOCK_MONOTONIC`, which all processes share.
//!
//! A report is a line on standard output: a word, the time `T` in nanoseconds, and a detail.
//!
//! - `asking` comes before the program acquires.
//! - `started T TOKEN`, and `stopped T finished` or `stopped T cancelled`, come at both ends of the work.
//! - `working` comes every 50 ms. The program reads the clock, and then checks its lock.
//! - `told T REASON` comes when it is notified of a loss.
//! - `ended T ok`, `ended T done` (a skip) or `ended T error KIND` comes when the call returns. Otherwise the exit code counts.

use rustix::time::{ClockId, clock_gettime};
use std::fmt;
use std::time::Duration;

#[derive(Default)]
pub(super) struct ProgramReports {
    pub(super) has_asked: bool,
    pub(super) started: Option<Duration>,
    /// The fencing token, if the holder has one.
    pub(super) token: Option<u64>,
    /// The moments at which it or its children worked. Several processes report them, so they have no order.
    pub(super) worked: Vec<Duration>,
    pub(super) told: Option<Duration>,
    /// When the work was complete.
    pub(super) finished: Option<Duration>,
    pub(super) ended: Option<(Duration, ProgramEnd)>,
    /// What followed the kind in its report of an error.
    pub(super) message: String,
    /// Whether a call has returned after the death of the library's thread.
    pub(super) was_answered: bool,
}

/// What a program learned of its attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProgramEnd {
    /// The work ran, and all is well.
    Ok,
    /// The job was skipped, because it is done.
    Done,
    /// An error of this kind.
    Error(String),
    /// The process failed without a report, with this exit code or by a signal.
    Exit(Option<i32>),
}

impl fmt::Display for ProgramEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok => write!(f, "reported a success"),
            Self::Done => write!(f, "skipped its job"),
            Self::Error(kind) => write!(f, "ended with the error {}", kind.trim_end_matches(':')),
            Self::Exit(Some(code)) => write!(f, "exited with {code}"),
            Self::Exit(None) => write!(f, "was killed"),
        }
    }
}

impl ProgramReports {
    /// Takes one line of standard output. Runtimes print there too, so other lines than reports are ignored.
    pub(super) fn add(&mut self, line: &str) {
        let words: Vec<_> = line.split_whitespace().collect();
        let [word, at, ref rest @ ..] = words[..] else { return };
        let Ok(at) = at.parse().map(Duration::from_nanos) else { return };
        match (word, rest) {
            ("asking", _) => self.has_asked = true,
            ("started", _) if self.started.is_none() => {
                (self.started, self.token) = (Some(at), rest.first().and_then(|token| token.parse().ok()));
            }
            ("working", _) => self.worked.push(at),
            ("told", _) => self.told = self.told.or(Some(at)),
            ("stopped", ["finished"]) => self.finished = Some(at),
            ("answered", _) => self.was_answered = true,
            ("ended", ["ok"]) => self.end(at, ProgramEnd::Ok),
            ("ended", ["done"]) => self.end(at, ProgramEnd::Done),
            ("ended", ["error", kind, message @ ..]) if self.ended.is_none() => {
                self.message = message.join(" ");
                self.end(at, ProgramEnd::Error((*kind).to_owned()));
            }
            _ => {}
        }
    }

    /// Only the first end counts.
    pub(super) fn end(&mut self, at: Duration, end: ProgramEnd) {
        self.ended.get_or_insert((at, end));
    }

    pub(super) fn outcome(&self) -> Option<&ProgramEnd> {
        self.ended.as_ref().map(|(_, end)| end)
    }

    pub(super) fn has_worked_after(&self, moment: Duration) -> bool {
        self.worked.iter().any(|at| *at > moment)
    }
}

pub(super) fn monotonic_now() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}
