//! Compares how often and how long a library breaks a promise with kunci and with its own server.

use super::judge::BrokenPromise;
use std::fmt;
use std::time::Duration;

/// Fewer runs say too little about how often something happens.
const COMPARED_RUNS_MIN: usize = 3;
/// Overlaps that differ by less count as equal. Work is reported every 50 ms, and some waiters poll only every 250 ms.
const OVERLAP_NOISE: Duration = Duration::from_millis(250);

/// The broken promises of each run of one cell with one server.
#[derive(Default)]
pub(super) struct CellRuns(pub(super) Vec<Vec<BrokenPromise>>);

impl CellRuns {
    pub(super) fn failures(&self) -> impl Iterator<Item = &BrokenPromise> {
        self.0.iter().flatten()
    }

    /// Whether equally many runs with the library's own server show this failure about as often and as long. Many failures are
    /// races between two timers, so the counts may differ by a quarter of the runs.
    pub(super) fn is_no_worse_than(&self, original: &Self, failure: &BrokenPromise) -> bool {
        let (Some(ours), Some(theirs)) = (self.tally(failure), original.tally(failure)) else { return false };
        self.0.len() >= COMPARED_RUNS_MIN
            && ours.count <= theirs.count + self.0.len() / 4
            && ours.median <= theirs.median + OVERLAP_NOISE
            && ours.longest <= theirs.longest + OVERLAP_NOISE
    }

    fn tally(&self, failure: &BrokenPromise) -> Option<FailureTally> {
        let mut overlaps: Vec<_> =
            self.failures().filter(|one| one.is_like(failure)).map(|one| one.overlap).collect();
        overlaps.sort();
        Some(FailureTally {
            longest: *overlaps.last()?,
            median: overlaps[overlaps.len() / 2],
            count: overlaps.len(),
        })
    }
}

struct FailureTally {
    count: usize,
    median: Duration,
    longest: Duration,
}

impl fmt::Display for CellRuns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "runs: {}", self.0.len())?;
        for (index, failure) in self.failures().enumerate() {
            let is_new = !self.failures().take(index).any(|earlier| earlier.is_like(failure));
            if let Some(FailureTally { count, median, longest }) = self.tally(failure).filter(|_| is_new) {
                write!(f, "; {:?} in {count}: {}", failure.promise, failure.how)?;
                if !longest.is_zero() {
                    write!(f, " (median {} ms, longest {} ms)", median.as_millis(), longest.as_millis())?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::judge::HolderPromise;

    fn overlap(how: &str, ms: u64) -> BrokenPromise {
        BrokenPromise {
            overlap: Duration::from_millis(ms),
            ..BrokenPromise::new(HolderPromise::Alone, how.to_owned())
        }
    }

    /// Each number is the overlap of one run in milliseconds.
    fn runs(how: &str, overlaps: &[u64]) -> CellRuns {
        CellRuns(
            overlaps.iter().map(|ms| (*ms > 0).then(|| overlap(how, *ms)).into_iter().collect()).collect(),
        )
    }

    fn is_excused(kunci: &[u64], original: &[u64]) -> bool {
        runs("a", kunci).is_no_worse_than(&runs("a", original), &overlap("a", 0))
    }

    #[test]
    fn the_original_has_to_fail_about_as_often() {
        assert!(is_excused(&[9, 9, 0, 9], &[9, 0, 0, 9]));
        assert!(!is_excused(&[9, 9, 9, 9], &[9, 0, 0, 9]));
        assert!(!is_excused(&[9, 0, 0, 0], &[0, 0, 0, 0]));
        assert!(!is_excused(&[9], &[9]));
    }

    #[test]
    fn the_original_has_to_overlap_about_as_long() {
        assert!(is_excused(&[900, 900, 900], &[700, 700, 700]));
        assert!(!is_excused(&[900, 900, 900], &[1, 1, 900]));
        assert!(!is_excused(&[1, 1, 900], &[1, 1, 1]));
    }

    #[test]
    fn another_failure_of_the_original_is_no_excuse() {
        assert!(!runs("a", &[9; 3]).is_no_worse_than(&runs("b", &[9; 3]), &overlap("a", 0)));
    }
}
