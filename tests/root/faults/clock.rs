//! The clock of histories: microseconds on this machine's monotonic clock.
//!
//! All clients and faults read the same clock, so their times can be compared.

use kunci_harness::assert_latency;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// What hasn't happened after so long won't happen, however busy the machine is.
pub(crate) const HANGS_AFTER: Duration = Duration::from_secs(30);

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
pub(crate) fn pause(ms: u64) {
    std::thread::sleep(Duration::from_millis(ms));
}

/// Asks again and again, for at most `within`, until the answer is there.
pub(crate) fn wait_for<T>(within: Duration, mut ask: impl FnMut() -> Option<T>) -> Option<T> {
    let begun = now_us();
    loop {
        if let Some(answer) = ask() {
            return Some(answer);
        }
        if since(begun) > within {
            return None;
        }
        pause(20);
    }
}

/// Waits for something that an idle machine does `within` this time. Unless latencies are checked, only a hang gives `None`.
#[track_caller]
pub(crate) fn wait_in_time<T>(within: Duration, ask: impl FnMut() -> Option<T>) -> Option<T> {
    let begun = now_us();
    let answer = wait_for(within.max(HANGS_AFTER), ask)?;
    let took = since(begun);
    assert_latency!(took, within);
    Some(answer)
}
