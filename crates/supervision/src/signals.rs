//! Catches the signals that ask this process to end. [`AllSignals`] catches every signal, for a process that holds a lock for others.

mod all;
mod inherited;
#[cfg_attr(portable, path = "signals/queue_portable.rs")]
mod queue;
mod set;

pub use all::{AllSignals, is_fatal, is_harmless, is_stopping};
pub use inherited::Inherited;
pub use queue::SignalQueue;
pub use set::{Caught, SignalOrigin, SignalSet};

use inherited::was_ignored;
use rustix::process::Signal;
use std::io;
use std::task::Poll;
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

/// The signals that ask a process to end.
pub const ENDING: [Signal; 4] = [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT];

/// The signals that tell a wrapper to stop its work. HUP has a meaning that only the command knows.
pub(crate) const STOPPING_WORK: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::QUIT];

/// The signals that are caught.
pub struct Signals {
    streams: Vec<(Signal, Stream)>,
}

impl Signals {
    /// Catches the signals that ask a process to end. One that was ignored at the start stays ignored.
    pub fn catch_ending() -> io::Result<Self> {
        let caught = ENDING.into_iter().filter(|signal| !was_ignored(*signal));
        let stream = |wanted: Signal| Ok((wanted, signal(SignalKind::from_raw(wanted.as_raw()))?));
        Ok(Self { streams: caught.map(stream).collect::<io::Result<_>>()? })
    }

    /// The next signal that asks the process to end. May be dropped and called again without losing one.
    pub async fn next_ending(&mut self) -> Signal {
        std::future::poll_fn(|context| {
            for (signal, stream) in &mut self.streams {
                if let Poll::Ready(Some(())) = stream.poll_recv(context) {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Ignores a signal from now on.
#[expect(unsafe_code, reason = "there is no safe way to ignore a signal")]
pub fn ignore(signal: Signal) {
    // SAFETY: ignoring a signal runs no code.
    let _ = unsafe { libc::signal(signal.as_raw(), libc::SIG_IGN) };
}

/// Discards the signals that have arrived while they were blocked.
#[expect(unsafe_code, reason = "there is no safe way to ignore a signal")]
pub(crate) fn discard_pending() {
    for signal in SignalSet::ALL.signals().map(Signal::as_raw) {
        // SAFETY: ignoring a signal runs no code, and the handler that is set again is the one from before.
        unsafe { libc::signal(signal, libc::signal(signal, libc::SIG_IGN)) };
    }
}

/// Runs `work`, which writes to the terminal or changes it, so that it succeeds in the background too. With a handler for TTOU,
/// the system would repeat the call and the signal without end.
pub fn despite_background<T>(work: impl FnOnce() -> T) -> T {
    if cfg!(portable) { SignalSet::of([Signal::TTOU]).blocked_during(work) } else { work() }
}

/// Stops this process as Ctrl-Z does, until it is continued. The system doesn't stop it if no shell with job control could
/// continue it.
pub fn stop_self() {
    raise(Signal::TSTP);
}

/// Sends a signal to the calling thread.
#[expect(unsafe_code, reason = "rustix can't signal one thread")]
fn raise(signal: Signal) {
    // SAFETY: the call takes no pointer.
    unsafe { libc::raise(signal.as_raw()) };
}
