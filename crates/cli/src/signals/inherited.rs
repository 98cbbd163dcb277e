//! Remembers the signals that were ignored or blocked when this process started, and restores that state in a child.

use rustix::process::Signal;
use std::io;
use std::mem::MaybeUninit;
use std::sync::atomic::{AtomicU32, Ordering};

/// One bit for each signal that was ignored.
static IGNORED: AtomicU32 = AtomicU32::new(0);

/// The last of the standard signals; the real-time signals above it have no common meaning.
const LAST: i32 = 31;

#[expect(unsafe_code, reason = "the standard library ignores PIPE before `main`, whatever it was before")]
// SAFETY: the loader calls the functions in this section once, before `main` and before there are other threads.
#[unsafe(link_section = ".init_array")]
#[used]
static LOOK: extern "C" fn() = look;

/// Records which signals are ignored. It only makes system calls, since the standard library isn't ready before `main`.
extern "C" fn look() {
    for number in 1..=LAST {
        if is_ignored_now(number) {
            IGNORED.fetch_or(1 << number, Ordering::Relaxed);
        }
    }
}

#[expect(unsafe_code, reason = "there is no safe way to ask how a signal is handled now")]
fn is_ignored_now(number: i32) -> bool {
    let mut now = MaybeUninit::<libc::sigaction>::uninit();
    // SAFETY: with no new action `sigaction` only writes the current one to `now`, which has room for it.
    let asked = unsafe { libc::sigaction(number, std::ptr::null(), now.as_mut_ptr()) };
    // SAFETY: the call succeeded, so it has filled `now` in.
    asked == 0 && unsafe { now.assume_init() }.sa_sigaction == libc::SIG_IGN
}

/// Whether this process was started with the signal ignored, as under `nohup` or in a script's background.
pub(crate) fn was_ignored(signal: Signal) -> bool {
    IGNORED.load(Ordering::Relaxed) & (1 << signal.as_raw()) != 0
}

/// The signal mask that a child has to start with.
#[derive(Clone, Copy)]
pub(crate) struct Inherited {
    blocked: libc::sigset_t,
}

impl Inherited {
    /// Blocks and unblocks signals in this thread and those that it starts, and remembers the mask from before.
    pub(super) fn change(block: &[Signal], unblock: &[Signal]) -> io::Result<Self> {
        let blocked = mask(libc::SIG_BLOCK, block)?;
        mask(libc::SIG_UNBLOCK, unblock)?;
        Ok(Self { blocked })
    }

    /// Ignores and blocks the same signals as this process at its start. To be called in a child between fork and exec;
    /// it only makes system calls.
    #[expect(unsafe_code, reason = "rustix leaves signal masks and actions to the C library")]
    pub(crate) fn restore(&self) -> io::Result<()> {
        for number in 1..=LAST {
            if IGNORED.load(Ordering::Relaxed) & (1 << number) != 0 {
                // SAFETY: ignoring a signal runs none of our code.
                unsafe { libc::signal(number, libc::SIG_IGN) };
            }
        }
        // SAFETY: an earlier call has filled the set in, and a null pointer for the old mask is allowed.
        let set = unsafe {
            libc::pthread_sigmask(libc::SIG_SETMASK, &raw const self.blocked, std::ptr::null_mut())
        };
        if set == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(set)) }
    }
}

/// Blocks or unblocks these signals in the calling thread; returns the mask that it had.
#[expect(unsafe_code, reason = "rustix leaves signal masks to the C library")]
fn mask(how: libc::c_int, signals: &[Signal]) -> io::Result<libc::sigset_t> {
    let (mut these, mut before) = (MaybeUninit::uninit(), MaybeUninit::uninit());
    // SAFETY: `sigemptyset` fills the set in before anything reads it, and both sets outlive the calls.
    let result = unsafe {
        libc::sigemptyset(these.as_mut_ptr());
        for signal in signals {
            libc::sigaddset(these.as_mut_ptr(), signal.as_raw());
        }
        libc::pthread_sigmask(how, these.as_ptr(), before.as_mut_ptr())
    };
    // SAFETY: the call succeeded, so it has filled `before` in.
    if result == 0 { Ok(unsafe { before.assume_init() }) } else { Err(io::Error::from_raw_os_error(result)) }
}
