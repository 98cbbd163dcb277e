//! Shared parts of the timing benchmarks: the allocator that `kunci` uses, a clock and a median.

use rustix::time::{ClockId, clock_gettime};
use std::hint::black_box;
use std::time::Duration;

/// The allocator of the program. Where records lie in memory decides much of the time on a large table.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The processor time that `work` takes this thread, with dropping its result.
pub(crate) fn timed<T>(work: impl FnOnce() -> T) -> Duration {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let began = now();
    black_box(work());
    now().saturating_sub(began)
}

/// The median. `times` must not be empty.
pub(crate) fn median(times: impl Iterator<Item = Duration>) -> Duration {
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    times[times.len() / 2]
}
