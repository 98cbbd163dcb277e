//! Catches every signal that can be caught, so that none stops or ends this process while work under its lock goes on.

use super::inherited::Inherited;
use super::queue::{SignalQueue, raise_uncaught};
use super::set::{Caught, SignalOrigin, SignalSet};
use crate::orphans::bury_ended;
use rustix::process::Signal;
use std::io;

/// Without these a process wouldn't notice that a child has ended, or that it was continued itself.
const NEEDED: [Signal; 2] = [Signal::CONT, Signal::CHILD];

/// All signals but those that were ignored or blocked at the start, which stay so.
pub struct AllSignals {
    queue: SignalQueue,
    caught: SignalSet,
    inherited: Inherited,
}

impl AllSignals {
    /// Catches them from now on. Call it before any other thread starts.
    ///
    /// On Linux TTOU is blocked like the others, so this process can write to its terminal from the background.
    pub fn catch() -> io::Result<Self> {
        Self::catch_except(&[])
    }

    /// The same, without the signals that the caller handles in another way.
    pub fn catch_except(others: &[Signal]) -> io::Result<Self> {
        let inherited = Inherited::read();
        if cfg!(target_env = "musl") {
            // musl unblocks signal 34, the RTMIN of other programs, when it starts its first thread. So that has to come first.
            drop(std::thread::Builder::new().spawn(|| {})?.join());
        }
        #[expect(unsafe_code, reason = "while CHLD is ignored, the system discards exit codes")]
        // SAFETY: the default action runs none of our code.
        unsafe {
            libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        }
        let is_wanted = |signal: &Signal| {
            NEEDED.contains(signal) || !(inherited.shuts_out(*signal) || others.contains(signal))
        };
        let caught = SignalSet::of(SignalSet::ALL.signals().filter(is_wanted));
        Ok(Self { queue: SignalQueue::open(caught)?, caught, inherited })
    }

    /// Which signals were ignored and blocked before this process caught any.
    pub fn inherited(&self) -> Inherited {
        self.inherited
    }

    /// The next signal. May be dropped and called again without losing one.
    pub async fn next(&self) -> Caught {
        self.queue.next().await
    }

    /// Takes the signals that have arrived already.
    pub fn arrived(&self) -> impl Iterator<Item = Caught> {
        std::iter::from_fn(|| self.queue.take())
    }

    /// A signal that has already asked the process to end and wasn't handled yet.
    pub fn ending_by_now(&self) -> Option<Signal> {
        SignalSet::pending().signals().find(|signal| self.caught.contains(*signal) && is_fatal(*signal))
    }

    /// The next signal that ends this process while it runs no command. Meanwhile this stops the process when asked to, and
    /// collects orphans, which the first process of a container gets from the start.
    pub async fn next_ending(&self) -> Signal {
        // Children that ended before the signals were caught have left no signal.
        bury_ended();
        loop {
            let Caught { signal, origin, .. } = self.next().await;
            if origin == SignalOrigin::Own {
                bury_ended();
            } else if is_stopping(signal) {
                self.stop(signal);
            } else if is_fatal(signal) {
                return signal;
            }
        }
    }

    /// Stops this process by TSTP, TTIN or TTOU, and returns `true` once CONT has come. Returns `false` at once if no shell with
    /// job control could continue it.
    pub fn stop(&self, signal: Signal) -> bool {
        let is_continued = || SignalSet::pending().contains(Signal::CONT);
        if self.caught.contains(signal) && !is_continued() {
            raise_uncaught(signal);
        }
        is_continued()
    }
}

/// Whether this is a signal by which job control stops a process.
pub fn is_stopping(signal: Signal) -> bool {
    matches!(signal, Signal::TSTP | Signal::TTIN | Signal::TTOU)
}

/// Whether the signal has no effect on a process that doesn't catch it.
pub fn is_harmless(signal: Signal) -> bool {
    // INFO is Ctrl-T.
    #[cfg(target_os = "macos")]
    if matches!(signal, Signal::INFO | Signal::IO) {
        return true;
    }
    matches!(signal, Signal::CHILD | Signal::URG | Signal::WINCH)
}

/// Whether the signal ends `kunci` when there is no command to pass it to.
pub fn is_fatal(signal: Signal) -> bool {
    !(is_stopping(signal)
        || is_harmless(signal)
        || matches!(signal, Signal::CONT | Signal::USR1 | Signal::USR2 | Signal::PIPE))
}
