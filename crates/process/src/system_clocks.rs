//! Reads the system's own clocks, even in a simulated process.

use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, SystemTime};

pub(crate) fn read(id: ClockId) -> Duration {
    let now = clock_gettime(id);
    // Neither is negative: the clock began at boot, and nanoseconds are a remainder.
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).unwrap_or(0))
}

#[expect(clippy::disallowed_methods, reason = "the one place that reads the system's wall clock")]
pub(crate) fn system_wall_now() -> SystemTime {
    SystemTime::now()
}
