//! The trace of a run's events, and its hash.
//!
//! Two runs of one seed have the same hash. Keeping the lines doesn't change a run.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

const OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
const PRIME: u64 = 0x0000_0100_0000_01b3;

/// Where a trace's lines go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceLines {
    /// Nowhere.
    Dropped,
    /// Kept, to be shown when the run fails.
    Kept,
    /// Shown at once, to stderr.
    Shown,
}

/// The trace of one run. A clone is another handle to the same.
#[derive(Clone)]
pub struct Trace {
    inner: Arc<Mutex<TraceState>>,
}

struct TraceState {
    began: Instant,
    hash: u64,
    lines: TraceLines,
    text: String,
}

impl Trace {
    /// An empty one of a run that begins now.
    pub fn new(lines: TraceLines) -> Self {
        let inner = TraceState { began: Instant::now(), hash: OFFSET, lines, text: String::new() };
        Self { inner: Arc::new(Mutex::new(inner)) }
    }

    /// When the run began.
    pub fn began(&self) -> Instant {
        self.lock().began
    }

    /// Adds an event to the trace: `who` did or saw `what`.
    pub fn tell(&self, who: &str, what: impl FnOnce() -> String) {
        let mut inner = self.lock();
        let what = what();
        let now = inner.began.elapsed();
        inner.fold(now.as_nanos() as u64);
        inner.fold_bytes(who.as_bytes());
        inner.fold_bytes(what.as_bytes());
        inner.add(who, &what);
    }

    /// Adds a line that isn't part of the hash.
    pub fn say(&self, who: &str, what: &str) {
        self.lock().add(who, what);
    }

    /// Adds values to the hash, without a line.
    pub fn mark(&self, words: &[u64]) {
        let mut inner = self.lock();
        let now = inner.began.elapsed().as_nanos() as u64;
        inner.fold(now);
        words.iter().for_each(|word| inner.fold(*word));
    }

    /// The hash of everything so far.
    pub fn hash(&self) -> u64 {
        self.lock().hash
    }

    /// The lines that were kept.
    pub fn text(&self) -> String {
        self.lock().text.clone()
    }

    fn lock(&self) -> MutexGuard<'_, TraceState> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[expect(clippy::print_stderr, reason = "whoever asked for the lines gets them as they come")]
fn show(line: &str) {
    eprintln!("{line}");
}

impl TraceState {
    fn add(&mut self, who: &str, what: &str) {
        if self.lines == TraceLines::Dropped {
            return;
        }
        let line = format!("{:>10.3} {who:<6} {what}", self.began.elapsed().as_secs_f64());
        if self.lines == TraceLines::Shown {
            show(&line);
        } else {
            // Writing to a String never fails.
            let _ = writeln!(self.text, "{line}");
        }
    }

    fn fold(&mut self, word: u64) {
        self.hash = (self.hash ^ word).wrapping_mul(PRIME).rotate_left(29);
    }

    fn fold_bytes(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word.iter_mut().zip(chunk).for_each(|(to, from)| *to = *from);
            self.fold(u64::from_le_bytes(word));
        }
        self.fold(bytes.len() as u64);
    }
}
