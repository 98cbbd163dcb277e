//! The exit code or the signal with which a command ended.

use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How the command itself ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandEnd {
    /// With this code.
    Code(u8),
    /// By this signal.
    Signal(i32),
}

/// Such as `exit code 3` or `ended by signal 9 (KILL)`.
impl fmt::Display for CommandEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMES: [(Signal, &str); 8] = [
            (Signal::HUP, "HUP"),
            (Signal::INT, "INT"),
            (Signal::QUIT, "QUIT"),
            (Signal::ABORT, "ABRT"),
            (Signal::KILL, "KILL"),
            (Signal::SEGV, "SEGV"),
            (Signal::PIPE, "PIPE"),
            (Signal::TERM, "TERM"),
        ];
        match *self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(number) => match NAMES.iter().find(|(signal, _)| signal.as_raw() == number) {
                Some((_, name)) => write!(f, "ended by signal {number} ({name})"),
                None => write!(f, "ended by signal {number}"),
            },
        }
    }
}
