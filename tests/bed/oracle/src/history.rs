//! The history of a test: the recorded calls, their answers and their times.

mod access_call;
mod call;
mod http;
mod operation;
mod parsed_answer;

pub use access_call::{AccessCall, PrefixRight, RulesChange, RulesVerdict, TokenRights};
pub use call::{Position, RecordedAnswer, RecordedCall, RecordedOutcome};
pub use operation::{AskedMode, AskedScope, Operation};
pub use parsed_answer::{HolderInfo, ParsedAnswer, ParsedRefusal};

use std::io::Write as _;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

/// A history that many clients write to.
#[derive(Clone, Debug, Default)]
pub struct History(Arc<Mutex<Vec<RecordedCall>>>);

impl History {
    /// Adds a call, and gives it its number.
    pub fn add(&self, mut call: RecordedCall) {
        let mut calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        call.number = calls.len() as u64;
        calls.push(call);
    }

    /// All calls so far.
    pub fn calls(&self) -> Vec<RecordedCall> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// How many of the calls so far are of this kind.
    pub fn count(&self, is_counted: impl Fn(&RecordedCall) -> bool) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().filter(|call| is_counted(call)).count()
    }

    /// Writes it to a file, one JSON object a line.
    ///
    /// # Errors
    /// When the file can't be written.
    pub fn write(&self, path: &Path) -> std::io::Result<()> {
        let mut file = std::io::BufWriter::new(std::fs::File::create(path)?);
        for call in self.calls() {
            serde_json::to_writer(&mut file, &call)?;
            file.write_all(b"\n")?;
        }
        file.flush()
    }
}
