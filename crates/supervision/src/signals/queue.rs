//! Blocks signals and reads them from a descriptor, with Linux's signalfd.
//!
//! No handler runs, so a real fault still ends this process, while a SEGV that another process sent is only read. The system
//! calls are made directly, because musl hides the signal that other programs know as RTMIN.

use super::set::{Caught, SignalOrigin, SignalSet, numbered};
use rustix::process::{Pid, Signal};
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

impl SignalSet {
    /// The blocked signals that have arrived and weren't read yet.
    #[expect(unsafe_code, reason = "rustix leaves signal masks to the C library")]
    pub(super) fn pending() -> Self {
        let mut bits = 0_u64;
        // SAFETY: the kernel writes as many bytes as `bits` has.
        unsafe { libc::syscall(libc::SYS_rt_sigpending, &raw mut bits, size_of::<u64>()) };
        Self(bits)
    }

    /// Changes the calling thread's mask by `SIG_BLOCK`, `SIG_UNBLOCK` or `SIG_SETMASK`, and returns the mask that it had.
    #[expect(unsafe_code, reason = "rustix leaves signal masks to the C library")]
    pub(super) fn mask(self, how: libc::c_int) -> Self {
        let mut before = 0_u64;
        // SAFETY: both sets have the given size and outlive the call. It fails only for another `how`.
        unsafe {
            libc::syscall(libc::SYS_rt_sigprocmask, how, &raw const self.0, &raw mut before, size_of::<u64>())
        };
        Self(before)
    }
}

/// Lets a queued signal have its default effect on this process, once.
pub(super) fn raise_uncaught(signal: Signal) {
    super::raise(signal);
    SignalSet::of([signal]).mask(libc::SIG_UNBLOCK).mask(libc::SIG_SETMASK);
}

/// The signals that have arrived. They stay blocked when this is dropped.
pub struct SignalQueue(AsyncFd<OwnedFd>);

impl SignalQueue {
    /// Blocks these signals, and queues them from now on. Call it before any other thread starts, so that all inherit the mask.
    #[expect(unsafe_code, reason = "rustix has no signalfd")]
    pub fn open(signals: SignalSet) -> io::Result<Self> {
        signals.block();
        let flags = libc::SFD_CLOEXEC | libc::SFD_NONBLOCK;
        // SAFETY: the set has the given size and outlives the call.
        let opened =
            unsafe { libc::syscall(libc::SYS_signalfd4, -1, &raw const signals.0, size_of::<u64>(), flags) };
        let opened =
            RawFd::try_from(opened).ok().filter(|fd| *fd >= 0).ok_or_else(io::Error::last_os_error)?;
        // SAFETY: the descriptor is new, so nothing else owns it, and it stays open while it is registered.
        Ok(Self(unsafe {
            AsyncFd::register_with_interest(OwnedFd::from_raw_fd(opened), Interest::READABLE)
        }?))
    }

    /// The next signal. May be dropped and called again without losing one.
    pub async fn next(&self) -> Caught {
        // A flood of signals mustn't keep the renewals from running.
        tokio::task::yield_now().await;
        let take = |_: &OwnedFd| self.take().ok_or_else(|| io::ErrorKind::WouldBlock.into());
        match self.0.async_io(Interest::READABLE, take).await {
            Ok(caught) => caught,
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        }
    }

    /// A signal that has arrived already.
    #[expect(unsafe_code, reason = "rustix has no signalfd")]
    pub fn take(&self) -> Option<Caught> {
        // SAFETY: the record has only numbers, and the kernel writes at most its size. A failed read leaves the signal at 0.
        let info = unsafe {
            let mut info: libc::signalfd_siginfo = std::mem::zeroed();
            libc::read(self.0.as_raw_fd(), (&raw mut info).cast(), size_of_val(&info));
            info
        };
        let signal = numbered(info.ssi_signo)?;
        let origin = match (signal, info.ssi_code) {
            (
                Signal::INT | Signal::QUIT | Signal::TSTP | Signal::TTIN | Signal::TTOU | Signal::WINCH,
                libc::SI_KERNEL,
            ) => SignalOrigin::Terminal,
            (Signal::CHILD, 1..) => SignalOrigin::Own,
            _ if info.ssi_pid == std::process::id() => SignalOrigin::Own,
            _ => SignalOrigin::Outside,
        };
        Some(Caught { signal, origin, sender: Pid::from_raw(info.ssi_pid.cast_signed().max(0)) })
    }
}
