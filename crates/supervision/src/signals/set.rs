//! Sets of signals, and what is known of a signal that has arrived.

use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};

/// The highest number of a signal. macOS has no real-time signals.
const SIGNAL_MAX: u32 = if cfg!(portable) { 31 } else { 64 };

/// A set of signals in the kernel's form: the lowest bit is signal 1.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SignalSet(pub(super) u64);

impl SignalSet {
    /// Every signal. The kernel leaves KILL and STOP out where they can't apply.
    pub const ALL: Self = Self(u64::MAX);

    pub fn of(signals: impl IntoIterator<Item = Signal>) -> Self {
        Self(signals.into_iter().fold(0, |bits, signal| bits | (1 << (signal.as_raw() - 1))))
    }

    pub(super) fn contains(self, signal: Signal) -> bool {
        self.0 & Self::of([signal]).0 != 0
    }

    pub(super) fn signals(self) -> impl Iterator<Item = Signal> {
        (1..=SIGNAL_MAX).filter_map(numbered).filter(move |signal| self.contains(*signal))
    }

    /// Blocks these signals too in the calling thread, and returns the mask that it had.
    pub fn block(self) -> Self {
        self.mask(libc::SIG_BLOCK)
    }

    /// Runs `work` with these signals blocked too.
    pub fn blocked_during<T>(self, work: impl FnOnce() -> T) -> T {
        let before = self.block();
        let result = work();
        before.mask(libc::SIG_SETMASK);
        result
    }
}

#[expect(unsafe_code, reason = "rustix has no names for real-time signals")]
pub(super) fn numbered(number: u32) -> Option<Signal> {
    // SAFETY: the number is a signal's. The C library reserves some for cancelling threads, for timer threads and for changing
    // the user, and this program does none of these.
    (1..=SIGNAL_MAX).contains(&number).then(|| unsafe { Signal::from_raw_unchecked(number.cast_signed()) })
}

/// Where a signal came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignalOrigin {
    /// The terminal, which signals a whole process group.
    Terminal,
    /// This process's own affairs: a child has changed, or a write has failed.
    Own,
    /// Another process, a timer or a limit.
    Outside,
}

/// A signal that has arrived.
#[derive(Clone, Copy, Debug)]
pub struct Caught {
    pub signal: Signal,
    pub origin: SignalOrigin,
    /// The process that has sent it, if that is known.
    pub sender: Option<Pid>,
}
