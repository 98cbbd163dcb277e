//! The phases of a running benchmark, and the progress line that is shown each second.

use std::fmt;
use std::time::Duration;

/// The current phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The workload acquires the locks that it needs.
    Preparing,
    /// Operations run, and aren't counted yet.
    WarmingUp,
    /// Operations are counted.
    Measuring,
    /// No more operations start; answers that are in progress are waited for.
    Ending,
    /// Locks are released.
    GivingBack,
}

/// The progress of one second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Progress {
    /// The current phase.
    pub phase: Phase,
    /// The time since the phase began.
    pub elapsed: Duration,
    /// Operations per second since the last progress report.
    pub per_second: f64,
    /// Errors since the last progress report.
    pub errors: u64,
    /// The median latency since the last progress report; zero when there were no operations.
    pub p50: Duration,
    /// The 99th percentile of these latencies.
    pub p99: Duration,
    /// How many operations so far began late; `None` unless operations start at a fixed rate.
    pub late: Option<u64>,
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.elapsed.as_secs_f64();
        let phase = match self.phase {
            Phase::Preparing => return write!(f, "preparing   {seconds:>4.0} s"),
            Phase::GivingBack => return write!(f, "giving back {seconds:>4.0} s"),
            Phase::WarmingUp => "warming up ",
            Phase::Measuring => "measuring  ",
            Phase::Ending => "ending     ",
        };
        let ms = |duration: Duration| duration.as_secs_f64() * 1_000.0;
        write!(f, "{phase} {seconds:>4.0} s  {:>8.0}/s", self.per_second)?;
        if self.per_second > 0.0 {
            write!(f, "  p50 {:.3} ms  p99 {:.3} ms", ms(self.p50), ms(self.p99))?;
        }
        write!(f, "  errors {}", self.errors)?;
        self.late.map_or(Ok(()), |late| write!(f, "  late {late}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_how_fast_it_goes_and_what_is_late() {
        let progress = Progress {
            phase: Phase::Measuring,
            elapsed: Duration::from_secs(3),
            per_second: 5_998.0,
            errors: 2,
            p50: Duration::from_micros(412),
            p99: Duration::from_micros(3_070),
            late: Some(7),
        };
        assert_eq!(
            progress.to_string(),
            "measuring      3 s      5998/s  p50 0.412 ms  p99 3.070 ms  errors 2  late 7"
        );
        let dead = Progress { per_second: 0.0, late: None, ..progress };
        assert_eq!(dead.to_string(), "measuring      3 s         0/s  errors 2");
        let closed = Progress { phase: Phase::GivingBack, late: None, ..progress };
        assert_eq!(closed.to_string(), "giving back    3 s");
    }
}
