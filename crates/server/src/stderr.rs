//! Writes log lines to standard error on a thread of their own.
//!
//! A task that logs never waits: while nobody reads standard error, lines are dropped and counted.

use kunci_types::Escaped;
use rustix::event::{PollFd, PollFlags, poll};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, mpsc};
use std::time::Duration;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::fmt::MakeWriter;

/// The most lines that wait.
const WAITING_LINES_MAX: usize = 4_096;

static QUEUE: OnceLock<NonBlocking> = OnceLock::new();
static WORKER: Mutex<Option<WorkerGuard>> = Mutex::new(None);
/// Lines that the system refused to take.
static UNWRITTEN: AtomicU64 = AtomicU64::new(0);

/// Takes lines for standard error, and never waits. Lines before [`start`] are ignored.
#[derive(Clone, Copy, Debug)]
pub struct Stderr;

/// Starts the thread that writes. Call it once in a process.
///
/// # Errors
/// When the system has no file descriptor left.
pub fn start() -> io::Result<()> {
    // Write through a duplicated descriptor: the lock of the standard library's handle would be held for as long as nobody reads.
    let file = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let builder = NonBlockingBuilder::default().buffered_lines_limit(WAITING_LINES_MAX).thread_name("stderr");
    let (queue, worker) = builder.finish(StderrFile { file, reported: 0 });
    if let (Ok(()), Ok(mut kept)) = (QUEUE.set(queue), WORKER.lock()) {
        *kept = Some(worker);
    }
    Ok(())
}

/// Waits until the lines so far are written, for at most `within`. Later lines are lost.
pub fn finish(within: Duration) {
    let Some(worker) = WORKER.lock().ok().and_then(|mut worker| worker.take()) else { return };
    let (done, ended) = mpsc::channel::<()>();
    // Dropping the guard waits for the thread, and may print a complaint to an output that is blocked too.
    if std::thread::Builder::new().spawn(move || drop((worker, done))).is_ok() {
        let _ = ended.recv_timeout(within);
    }
}

/// Lines that were dropped since the start, because standard error didn't accept them in time.
pub fn dropped() -> u64 {
    let left_out = QUEUE.get().map_or(0, |queue| queue.error_counter().dropped_lines());
    left_out as u64 + UNWRITTEN.load(Ordering::Relaxed)
}

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let Some(mut queue) = QUEUE.get().cloned() else { return Ok(line.len()) };
        // A line may contain text from clients, and may be read on a terminal.
        match std::str::from_utf8(line) {
            Ok(text) if !text.is_ascii() => queue.write_all(Escaped(text).to_string().as_bytes())?,
            _ => queue.write_all(line)?,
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

/// Standard error, as the writing thread uses it.
struct StderrFile {
    file: File,
    /// The number of dropped lines that the log has reported.
    reported: u64,
}

impl Write for StderrFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        loop {
            match self.file.write(line) {
                // Another process that shares the pipe or terminal may have made it non-blocking.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let _ = poll(&mut [PollFd::new(&self.file, PollFlags::OUT)], None);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    UNWRITTEN.fetch_add(1, Ordering::Relaxed);
                    return Err(error);
                }
                written => return written,
            }
        }
    }

    /// The thread calls this when it has written every line that waited.
    fn flush(&mut self) -> io::Result<()> {
        let dropped = dropped();
        if dropped > std::mem::replace(&mut self.reported, dropped) {
            tracing::warn!(
                "{dropped} log lines are missing since the start: standard error wasn't read in time; look at what collects it"
            );
        }
        Ok(())
    }
}
