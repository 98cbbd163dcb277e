//! The clock of histories: microseconds on this machine's monotonic clock.
//!
//! All clients and faults read the same clock, so their times can be compared.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// Now, in microseconds since the machine started.
pub(crate) fn now_us() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    let (seconds, nanos) = (now.tv_sec.unsigned_abs(), now.tv_nsec.unsigned_abs());
    seconds * 1_000_000 + nanos / 1_000
}

/// How long ago that was.
pub(crate) fn since(at_us: u64) -> Duration {
    Duration::from_micros(now_us().saturating_sub(at_us))
}

/// So many milliseconds.
pub(crate) fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Blocks this thread.
pub(crate) fn pause(count_ms: u64) {
    std::thread::sleep(ms(count_ms));
}
