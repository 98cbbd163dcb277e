//! Runs a batch of seeds in parallel, and adds up the results.
//!
//! A failure doesn't stop the batch, because other seeds may fail differently.

use crate::minimums::RunMinimums;
use crate::{Arguments, show_broken};
use kunci_sim::report::SimulationCounts;
use kunci_sim::simulation;
use kunci_sim::trace::TraceLines;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The interval of progress lines.
const PROGRESS_EVERY: Duration = Duration::from_secs(30);
/// The most failures that are shown in full. Of the others, only the seed and the property are shown.
const SHOWN_MAX: usize = 10;

/// Runs a batch of seeds in parallel.
pub(crate) struct Batch<'a> {
    cli: &'a Arguments,
    began: Duration,
    sum: Mutex<BatchResult>,
}

/// The total of a batch.
#[derive(Clone, Default)]
pub(crate) struct BatchResult {
    counts: SimulationCounts,
    /// The seeds that failed, each with the first broken property.
    failed: BTreeMap<u64, &'static str>,
    /// The time that the runs took.
    took: Duration,
    last_progress: Duration,
}

impl<'a> Batch<'a> {
    /// An empty batch.
    pub(crate) fn new(cli: &'a Arguments) -> Self {
        Self { cli, began: uptime(), sum: Mutex::default() }
    }

    /// Runs the seeds until the last one, or until `is_enough`.
    pub(crate) fn run(
        &self,
        seeds: &Range<u64>,
        is_enough: impl Fn(&SimulationCounts) -> bool + Sync,
    ) -> BatchResult {
        let next = AtomicU64::new(0);
        std::thread::scope(|scope| {
            for _ in 0..self.cli.threads.max(1) {
                scope.spawn(|| {
                    while !is_enough(&self.sum().counts) {
                        let seed = seeds.start.saturating_add(next.fetch_add(1, Ordering::Relaxed));
                        if !seeds.contains(&seed) {
                            return;
                        }
                        self.run_one(seed);
                        self.tell();
                    }
                });
            }
        });
        let mut sum = self.sum().clone();
        sum.took = uptime().saturating_sub(self.began);
        sum
    }

    fn run_one(&self, seed: u64) {
        match simulation::run(&self.cli.plan(seed), TraceLines::Dropped) {
            Ok(report) => {
                let mut sum = self.sum();
                sum.counts.add(&report.counts);
                let Some(first) = report.broken.first() else { return };
                if sum.failed.len() < SHOWN_MAX {
                    show_broken(&report, self.cli);
                }
                sum.failed.insert(seed, first.property);
            }
            Err(why) => {
                self.sum().failed.insert(seed, "simulator");
                println!("seed {seed}: the simulator failed: {why}");
            }
        }
    }

    /// Prints a progress line at each interval.
    fn tell(&self) {
        let mut sum = self.sum();
        let took = uptime().saturating_sub(self.began);
        if took.saturating_sub(sum.last_progress) >= PROGRESS_EVERY {
            sum.last_progress = took;
            println!(
                "{:>5} s: {} seeds, {:.2} simulated hours, {} faults, {} failed",
                took.as_secs(),
                sum.counts.seeds,
                sum.counts.time.as_secs_f64() / 3_600.0,
                sum.counts.fault_count(),
                sum.failed.len()
            );
        }
    }

    fn sum(&self) -> MutexGuard<'_, BatchResult> {
        self.sum.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BatchResult {
    /// How many runs have finished.
    pub(crate) fn seeds(&self) -> u64 {
        self.counts.seeds
    }

    /// Prints the total, and returns whether all properties held and the batch reached the minimum coverage `least`.
    pub(crate) fn is_well(&self, least: &RunMinimums, cli: &Arguments) -> bool {
        println!("{}", self.counts);
        println!("took             {} s", self.took.as_secs());
        let lacks = least.lacks(&self.counts);
        for lack in &lacks {
            println!("too little       expected at least {lack}");
        }
        for (seed, property) in &self.failed {
            println!("failed           seed {seed}, {property}: {}", cli.trace_command(*seed));
        }
        lacks.is_empty() && self.failed.is_empty()
    }
}

/// How long the machine has run.
pub(crate) fn uptime() -> Duration {
    let shown = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    // Neither the seconds nor the nanoseconds are negative.
    Duration::new(shown.tv_sec.unsigned_abs(), u32::try_from(shown.tv_nsec).unwrap_or(0))
}
