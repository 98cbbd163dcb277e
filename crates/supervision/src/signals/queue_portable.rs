//! Catches signals with a POSIX handler, which notes each in a set and wakes the runtime through a socket.
//!
//! tokio's handlers can't say what has arrived by now, refuse the signals of faults, and can't be taken away for a stop.

use super::set::{Caught, SignalOrigin, SignalSet, numbered};
use super::{is_stopping, raise};
use rustix::process::{Pid, Signal, getpid};
use std::io;
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

pub use self::HandledSignals as SignalQueue;

/// After a real fault the instruction runs again. So these aren't caught again until they were read, and that ends the process.
const FAULTS: [Signal; 5] = [Signal::SEGV, Signal::BUS, Signal::ILL, Signal::FPE, Signal::TRAP];

/// The bits of [`SignalSet::pending`].
static PENDING: AtomicU64 = AtomicU64::new(0);
static WAKER: OnceLock<SignalWaker> = OnceLock::new();

/// Both ends stay open and few bytes are unread, so a write never fails, and the handler leaves `errno` alone.
struct SignalWaker {
    process: Pid,
    writer: UnixStream,
    _reader: UnixStream,
}

impl SignalSet {
    /// The signals that have arrived and weren't read yet.
    pub(super) fn pending() -> Self {
        Self(PENDING.load(SeqCst))
    }

    /// Changes the calling thread's mask by `SIG_BLOCK`, `SIG_UNBLOCK` or `SIG_SETMASK`, and returns the mask that it had.
    #[expect(unsafe_code, reason = "rustix leaves signal masks to the C library")]
    pub(super) fn mask(self, how: libc::c_int) -> Self {
        // SAFETY: a set has only numbers, and both outlive the calls.
        unsafe {
            let [mut set, mut before]: [libc::sigset_t; 2] = std::mem::zeroed();
            libc::sigemptyset(&raw mut set);
            for signal in self.signals() {
                libc::sigaddset(&raw mut set, signal.as_raw());
            }
            libc::pthread_sigmask(how, &raw const set, &raw mut before);
            Self::of(
                Self::ALL
                    .signals()
                    .filter(|signal| libc::sigismember(&raw const before, signal.as_raw()) == 1),
            )
        }
    }
}

/// Lets a queued signal have its default effect on this process, once.
pub(super) fn raise_uncaught(signal: Signal) {
    set_handler(signal, None);
    raise(signal);
    set_handler(signal, Some(note));
}

/// `None` is the default action. The system refuses any change for KILL and STOP.
#[expect(unsafe_code, reason = "there is no safe way to set a handler")]
fn set_handler(signal: Signal, handler: Option<extern "C" fn(libc::c_int)>) {
    // SAFETY: zeros are a valid action. The only handler is `note`, which allocates nothing and takes no lock.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handler.map_or(libc::SIG_DFL, |handler| handler as libc::sighandler_t);
        action.sa_flags = libc::SA_RESTART;
        libc::sigfillset(&raw mut action.sa_mask);
        libc::sigaction(signal.as_raw(), &raw const action, std::ptr::null_mut());
    }
}

extern "C" fn note(number: libc::c_int) {
    let (Some(signal), Some(waker)) = (numbered(number.cast_unsigned()), WAKER.get()) else { return };
    if waker.process != getpid() {
        // This is a child between fork and exec, where nobody would read the signal.
        set_handler(signal, None);
        return raise(signal);
    }
    if FAULTS.contains(&signal) {
        set_handler(signal, None);
    }
    // A stop and CONT cancel each other, as they do while the kernel keeps them.
    let is_cancelled = |other: &Signal| {
        if is_stopping(signal) {
            *other == Signal::CONT
        } else {
            signal == Signal::CONT && is_stopping(*other)
        }
    };
    let before = SignalSet(PENDING.fetch_or(SignalSet::of([signal]).0, SeqCst));
    PENDING.fetch_and(!SignalSet::of(before.signals().filter(is_cancelled)).0, SeqCst);
    if before.0 == 0 {
        let _ = rustix::io::write(&waker.writer, &[0]);
    }
}

/// The signals that have arrived. They stay caught when this is dropped.
pub struct HandledSignals(tokio::net::UnixStream);

impl HandledSignals {
    /// Queues these signals from now on. A process can call this once.
    pub fn open(signals: SignalSet) -> io::Result<Self> {
        let (writer, reader) = UnixStream::pair()?;
        writer.set_nonblocking(true)?;
        reader.set_nonblocking(true)?;
        let queue = Self(tokio::net::UnixStream::from_std(reader.try_clone()?)?);
        WAKER
            .set(SignalWaker { process: getpid(), writer, _reader: reader })
            .map_err(|_| io::ErrorKind::AlreadyExists)?;
        signals.signals().for_each(|signal| set_handler(signal, Some(note)));
        signals.mask(libc::SIG_UNBLOCK);
        Ok(queue)
    }

    /// The next signal. May be dropped and called again without losing one.
    pub async fn next(&self) -> Caught {
        // A flood of signals mustn't keep the renewals from running.
        tokio::task::yield_now().await;
        if let Some(caught) = self.take() {
            return caught;
        }
        let take = || self.take().ok_or_else(|| io::ErrorKind::WouldBlock.into());
        match self.0.async_io(tokio::io::Interest::READABLE, take).await {
            Ok(caught) => caught,
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        }
    }

    /// A signal that has arrived already.
    pub fn take(&self) -> Option<Caught> {
        let _ = rustix::io::read(&self.0, &mut [0; 16]);
        let signal = SignalSet::pending().signals().next()?;
        PENDING.fetch_and(!SignalSet::of([signal]).0, SeqCst);
        set_handler(signal, Some(note));
        // macOS keeps one sender for all pending signals of a process, so only the number can be trusted.
        let is_own = matches!(signal, Signal::CHILD | Signal::PIPE | Signal::XFSZ);
        let origin = if is_own { SignalOrigin::Own } else { SignalOrigin::Outside };
        Some(Caught { signal, origin, sender: None })
    }
}
