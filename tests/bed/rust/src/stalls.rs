//! Notes when this machine keeps a ready thread from running, so that a test can tell a late program from a stalled machine.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// How long a watching thread sleeps.
const TICK: Duration = Duration::from_millis(5);

/// One thread on each processor, which only sleeps and notes when it wakes up late. The threads end when this is dropped.
pub struct StallWatch(Vec<Arc<Mutex<WatchedProcessor>>>);

struct WatchedProcessor {
    /// When its thread should wake up next.
    due_at: Instant,
    stalls: Vec<Range<Instant>>,
}

impl WatchedProcessor {
    fn stall_until(&self, now: Instant) -> Option<Range<Instant>> {
        (now > self.due_at + TICK).then_some(self.due_at..now)
    }
}

impl StallWatch {
    /// Starts the threads, with the priority of the calling one.
    pub fn start() -> Self {
        let allowed = sched_getaffinity(None).unwrap();
        Self((0..CpuSet::MAX_CPU).filter(|number| allowed.is_set(*number)).map(watch).collect())
    }

    /// The length of each period within `span` in which some processor was stalled.
    pub fn within(&self, span: &Range<Instant>) -> Vec<Duration> {
        let mut stalls = Vec::new();
        for processor in &self.0 {
            let processor = processor.lock().unwrap();
            stalls.extend(processor.stalls.iter().cloned().chain(processor.stall_until(Instant::now())));
        }
        lengths(stalls, span)
    }
}

fn watch(number: usize) -> Arc<Mutex<WatchedProcessor>> {
    let processor = Arc::new(Mutex::new(WatchedProcessor { due_at: Instant::now(), stalls: Vec::new() }));
    let weak = Arc::downgrade(&processor);
    let mut only = CpuSet::new();
    only.set(number);
    std::thread::spawn(move || {
        // A thread that can't be pinned still sees the stalls of the whole machine.
        sched_setaffinity(None, &only).ok();
        while let Some(processor) = weak.upgrade() {
            let (mut processor, now) = (processor.lock().unwrap(), Instant::now());
            let stall = processor.stall_until(now);
            processor.stalls.extend(stall);
            processor.due_at = now + TICK;
            drop(processor);
            std::thread::sleep(TICK);
        }
    });
    processor
}

/// Joins the stalls that overlap, and measures their parts within `span`.
fn lengths(mut stalls: Vec<Range<Instant>>, span: &Range<Instant>) -> Vec<Duration> {
    stalls.sort_by_key(|stall| stall.start);
    let mut joined: Vec<Range<Instant>> = Vec::new();
    for stall in stalls {
        match joined.last_mut() {
            Some(last) if stall.start <= last.end => last.end = last.end.max(stall.end),
            _ => joined.push(stall),
        }
    }
    let parts = joined.into_iter().map(|stall| stall.start.max(span.start)..stall.end.min(span.end));
    parts.filter(|part| !part.is_empty()).map(|part| part.end - part.start).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_counts_once_and_only_within_the_span() {
        let (zero, ms) = (Instant::now(), Duration::from_millis);
        let at = |span: Range<u64>| zero + ms(span.start)..zero + ms(span.end);
        let stalls = [0..50, 90..120, 310..320, 300..350, 340..360, 480..900].map(at);

        assert_eq!(lengths(stalls.to_vec(), &at(100..500)), [20, 60, 20].map(ms));
    }
}
