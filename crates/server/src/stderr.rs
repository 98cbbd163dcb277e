//! Writes log lines to standard error, even if its reader is blocked.
//!
//! Owns: the lines that wait, a bound on them, and the thread that writes them. Never: lets a task that logs wait: a
//! pipe that is full or a terminal that is held costs lines, which are counted, and nothing else.

use kunci_types::Escaped;
use rustix::event::{PollFd, PollFlags, poll};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tracing_subscriber::fmt::MakeWriter;

/// Bytes of lines that wait, at most. As many may be on their way besides.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// The bytes that reach a pipe in one piece, even if other processes write to it.
const PIECE_BYTES: usize = 4_096;

/// A process has one standard error.
static LINES: StderrLines = StderrLines::new();

/// Takes lines for standard error, and never waits. Nothing is written before [`start`].
#[derive(Clone, Copy, Debug)]
pub struct Stderr;

/// Starts the thread that writes. Once a process.
///
/// # Errors
/// When the system has no thread or file left.
pub fn start() -> io::Result<()> {
    // Not by the standard library's handle: its lock would be held for as long as nobody reads.
    let out = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let write = move || LINES.write_to(&out, tell_dropped);
    std::thread::Builder::new().name("stderr".to_owned()).spawn(write).map(drop)
}

/// Waits until everything is written that was said so far, for at most `within`.
pub fn finish(within: Duration) {
    LINES.finish(within);
}

/// Lines that were dropped since the start, because nobody took them in time.
pub fn dropped() -> u64 {
    LINES.dropped.load(Ordering::Relaxed)
}

fn tell_dropped(dropped: u64) {
    tracing::warn!(
        "{dropped} log lines are missing since the start: standard error wasn't read in time; look at what collects it"
    );
}

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // A line may contain text from clients, and may be read on a terminal.
        match std::str::from_utf8(line) {
            Ok(text) if !text.is_ascii() => LINES.push(Escaped(text).to_string().as_bytes()),
            _ => LINES.push(line),
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Stderr {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        *self
    }
}

/// Lines on their way.
struct StderrLines {
    waiting: Mutex<StderrQueue>,
    changed: Condvar,
    dropped: AtomicU64,
}

struct StderrQueue {
    text: Vec<u8>,
    /// Whether others, taken from here, are being written.
    is_writing: bool,
}

impl StderrLines {
    const fn new() -> Self {
        let waiting = StderrQueue { text: Vec::new(), is_writing: false };
        Self { waiting: Mutex::new(waiting), changed: Condvar::new(), dropped: AtomicU64::new(0) }
    }

    fn waiting(&self) -> MutexGuard<'_, StderrQueue> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, line: &[u8]) {
        let mut waiting = self.waiting();
        if waiting.text.len() + line.len() > WAITING_BYTES_MAX {
            self.dropped.fetch_add(1, Ordering::Relaxed);
            return;
        }
        waiting.text.extend_from_slice(line);
        drop(waiting);
        self.changed.notify_all();
    }

    /// Writes what comes, for ever. `tell` hears how many were dropped since the start, once lines can be written again.
    fn write_to(&self, out: &File, tell: impl Fn(u64)) -> ! {
        let (mut text, mut told) = (Vec::new(), 0);
        loop {
            let mut waiting = self.waiting();
            waiting.is_writing = false;
            self.changed.notify_all();
            let there = self.changed.wait_while(waiting, |waiting| waiting.text.is_empty());
            let mut waiting = there.unwrap_or_else(PoisonError::into_inner);
            std::mem::swap(&mut waiting.text, &mut text);
            waiting.is_writing = true;
            drop(waiting);
            let left = write_lines(out, &text);
            let lost = left.iter().filter(|byte| **byte == b'\n').count();
            let lost = u64::try_from(lost).unwrap_or(u64::MAX);
            let dropped = self.dropped.fetch_add(lost, Ordering::Relaxed);
            if left.is_empty() && dropped > told {
                told = dropped;
                tell(dropped);
            }
            text.clear();
        }
    }

    fn finish(&self, within: Duration) {
        let is_busy = |waiting: &mut StderrQueue| waiting.is_writing || !waiting.text.is_empty();
        drop(self.changed.wait_timeout_while(self.waiting(), within, is_busy));
    }
}

/// Writes whole lines, however long that takes. What is left couldn't be written at all.
fn write_lines<'text>(mut out: &File, mut text: &'text [u8]) -> &'text [u8] {
    while !text.is_empty() {
        let (piece, _) = text.split_at(piece_bytes(text));
        match out.write(piece) {
            Ok(written) if written > 0 => text = text.get(written..).unwrap_or_default(),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            // Another process that shares the pipe or terminal may have made it non-blocking.
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                let _ = poll(&mut [PollFd::new(&out, PollFlags::OUT)], None);
            }
            Ok(_) | Err(_) => break,
        }
    }
    text
}

/// Several nodes may share a pipe, so a piece ends with a line, and is small where it can be.
fn piece_bytes(text: &[u8]) -> usize {
    let is_end = |byte: &u8| *byte == b'\n';
    let Some(first) = text.get(..PIECE_BYTES) else { return text.len() };
    let end = first.iter().rposition(is_end).or_else(|| text.iter().position(is_end));
    end.map_or(text.len(), |end| end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read as _;
    use std::os::fd::OwnedFd;
    use std::sync::mpsc;

    const SOON: Duration = Duration::from_secs(10);

    /// Lines that are written to a pipe, its other end, and what is told of dropped ones.
    fn piped() -> (&'static StderrLines, io::PipeReader, mpsc::Receiver<u64>) {
        let (reader, writer) = io::pipe().unwrap();
        let lines: &'static StderrLines = Box::leak(Box::new(StderrLines::new()));
        let out = File::from(OwnedFd::from(writer));
        let (tell, told) = mpsc::channel();
        std::thread::spawn(move || lines.write_to(&out, |dropped| tell.send(dropped).unwrap()));
        (lines, reader, told)
    }

    #[test]
    fn lines_are_dropped_and_counted_while_nobody_reads_and_that_is_told_afterwards() {
        let (lines, mut reader, told) = piped();
        let line = [&[b'x'; 999][..], b"\n"].concat();
        let said = 4 * WAITING_BYTES_MAX / line.len();
        (0..said).for_each(|_| lines.push(&line));
        lines.finish(Duration::from_millis(50));
        let dropped = usize::try_from(lines.dropped.load(Ordering::Relaxed)).unwrap();
        assert!(dropped > said / 4 && dropped < said, "{dropped} of {said}");

        let mut kept = vec![0; (said - dropped) * line.len()];
        reader.read_exact(&mut kept).unwrap();
        assert!(kept.chunks(line.len()).all(|found| found == line), "whole lines");
        // A write that still fitted into the pipe may have told of those that were dropped until then.
        let dropped = u64::try_from(dropped).unwrap();
        let all = std::iter::from_fn(|| told.recv_timeout(SOON).ok()).find(|count| *count >= dropped);
        assert_eq!(all, Some(dropped));
    }

    #[test]
    fn what_was_said_is_written_when_finish_returns() {
        let (lines, mut reader, _told) = piped();
        lines.push(b"last words\n");
        lines.finish(SOON);
        let mut read = [0; 11];
        reader.read_exact(&mut read).unwrap();
        assert_eq!(&read, b"last words\n");
    }

    #[test]
    fn lines_that_cannot_be_written_are_counted_too() {
        let (lines, reader, _told) = piped();
        drop(reader);
        lines.push(b"a\n");
        lines.finish(SOON);
        assert_eq!(lines.dropped.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn a_piece_is_made_of_whole_lines() {
        let long = [&[b'x'; 5_000][..], b"\nshort\n"].concat();
        assert_eq!(piece_bytes(b"one\ntwo\n"), 8);
        assert_eq!(piece_bytes(&long), 5_001);
        assert_eq!(piece_bytes(&b"1234567\n".repeat(1_000)), 4_096);
    }
}
