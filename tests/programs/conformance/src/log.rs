//! Keeps the latest steps, answers and output with their times, for the report of a failure.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::time::Instant;

const LINES_MAX: usize = 80;

/// The last lines of one scenario.
#[derive(Clone)]
pub(crate) struct SharedLog {
    lines: Arc<Mutex<VecDeque<String>>>,
    began_at: Instant,
    writer: String,
}

impl SharedLog {
    pub(crate) fn new() -> Self {
        Self { lines: Arc::default(), began_at: Instant::now(), writer: String::new() }
    }

    /// A handle to the same log, whose lines bear this name.
    pub(crate) fn of(&self, writer: &str) -> Self {
        Self { writer: format!("  {writer}: "), ..self.clone() }
    }

    pub(crate) fn note(&self, line: &str) {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() == LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(format!(
            "{:8.3} s  {}{line:.240}",
            self.began_at.elapsed().as_secs_f64(),
            self.writer
        ));
    }
}

impl fmt::Display for SharedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .try_for_each(|line| writeln!(f, "{line}"))
    }
}
