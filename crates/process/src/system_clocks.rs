//! Reads the system's own clocks, even in a simulated process.
//!
//! The clocks of macOS are those of its clock_gettime(3). `CLOCK_MONOTONIC_RAW` counts sleep there, and doesn't on Linux.

use std::time::{Duration, SystemTime};

#[derive(Clone, Copy, Debug)]
pub(crate) enum SystemClock {
    /// Goes on during suspend.
    Boot,
    /// Stands still during suspend, and no time daemon slews it.
    Raw,
}

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) fn read(clock: SystemClock) -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    let now = clock_gettime(match clock {
        SystemClock::Boot => ClockId::Boottime,
        SystemClock::Raw => ClockId::MonotonicRaw,
    });
    // Neither is negative: the clock began at boot, and nanoseconds are a remainder.
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).unwrap_or(0))
}

#[cfg(any(not(target_os = "linux"), feature = "portable"))]
#[expect(unsafe_code, reason = "rustix has neither clock on macOS")]
pub(crate) fn read(clock: SystemClock) -> Duration {
    #[cfg(target_os = "linux")]
    use libc::{CLOCK_BOOTTIME as BOOT, CLOCK_MONOTONIC_RAW as RAW};
    #[cfg(target_os = "macos")]
    use libc::{CLOCK_MONOTONIC_RAW as BOOT, CLOCK_UPTIME_RAW as RAW};

    let id = match clock {
        SystemClock::Boot => BOOT,
        SystemClock::Raw => RAW,
    };
    // SAFETY: A `timespec` consists of integers, and the call writes only to it.
    let (status, now) = unsafe {
        let mut now: libc::timespec = std::mem::zeroed();
        (libc::clock_gettime(id, &raw mut now), now)
    };
    assert_eq!(status, 0, "the system can't read the clock {clock:?}, by which leases end");
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).unwrap_or(0))
}

#[expect(clippy::disallowed_methods, reason = "the one place that reads the system's wall clock")]
pub(crate) fn system_wall_now() -> SystemTime {
    SystemTime::now()
}
