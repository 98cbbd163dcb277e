//! Replaces `clock_gettime` on a simulation thread.
//!
//! This supplies the wall clock at which a new process begins, and the clocks that libraries read by themselves. It affects no
//! decision, because kunci's own code reads the clocks of its process.

use std::cell::Cell;
use std::time::Duration;
use tokio::time::Instant;

/// The wall clock at the beginning of every run: 2026-01-01.
const WALL_AT_FIRST: Duration = Duration::from_secs(1_767_225_600);
/// The monotonic clock at that time, as if the machine had started a day ago.
const MONOTONIC_AT_FIRST: Duration = Duration::from_secs(86_400);

#[derive(Clone, Copy)]
struct ThreadClocks {
    /// Time since the run began.
    passed: Duration,
    wall_at_first: Duration,
}

thread_local! {
    // This has no destructor, so it can be read even while the thread shuts down.
    static SHOWN: Cell<Option<ThreadClocks>> = const { Cell::new(None) };
}

/// Switches this thread to simulated clocks.
pub(crate) fn begin() {
    SHOWN.set(Some(ThreadClocks { passed: Duration::ZERO, wall_at_first: WALL_AT_FIRST }));
}

/// Sets this thread's simulated clocks to the time that has passed in the tokio runtime since `began`.
pub(crate) fn show(began: Instant) {
    if let Some(shown) = SHOWN.get() {
        SHOWN.set(Some(ThreadClocks { passed: began.elapsed(), ..shown }));
    }
}

/// Whether this thread's clocks are simulated.
pub(crate) fn is_simulated() -> bool {
    SHOWN.get().is_some()
}

/// Moves the wall clock by `seconds`, back or forth.
pub(crate) fn step_wall_clock(seconds: i64) {
    if let Some(shown) = SHOWN.get() {
        let step = Duration::from_secs(seconds.unsigned_abs());
        let moved = if seconds < 0 {
            shown.wall_at_first.checked_sub(step)
        } else {
            shown.wall_at_first.checked_add(step)
        };
        SHOWN.set(Some(ThreadClocks { wall_at_first: moved.unwrap_or(WALL_AT_FIRST), ..shown }));
    }
}

/// The time of clock `id` on this thread; `None` if the thread doesn't simulate.
fn shown(id: libc::clockid_t) -> Option<Duration> {
    let ThreadClocks { passed, wall_at_first } = SHOWN.get()?;
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
            wall_at_first.checked_add(passed)
        }
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_BOOTTIME => MONOTONIC_AT_FIRST.checked_add(passed),
        // A thread's processor time isn't simulated.
        _ => None,
    }
}

#[expect(unsafe_code, reason = "it takes the place of a function of libc, whose arguments are raw")]
mod system {
    use libc::{c_int, clockid_t, time_t, timespec};

    /// Reads a clock: the simulated one on a simulation thread, and the system's on any other.
    ///
    /// # Safety
    /// As for libc's: a `timespec` at `time` may be written.
    // SAFETY: it has the name, the signature and the contract of libc's `clock_gettime`, which it replaces.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn clock_gettime(id: clockid_t, time: *mut timespec) -> c_int {
        if let Some(shown) = super::shown(id)
            && !time.is_null()
        {
            let seconds = time_t::try_from(shown.as_secs()).unwrap_or(time_t::MAX);
            let shown = timespec { tv_sec: seconds, tv_nsec: shown.subsec_nanos().into() };
            // SAFETY: the caller lets a `timespec` at `time` be written.
            unsafe { time.write(shown) };
            return 0;
        }
        // SAFETY: the same arguments go to the system call that libc's function makes.
        let answered = unsafe { libc::syscall(libc::SYS_clock_gettime, id, time) };
        c_int::try_from(answered).unwrap_or(-1)
    }
}
