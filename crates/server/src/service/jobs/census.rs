//! Counts the jobs of this node's state for the metrics.

use super::JobScan;
use crate::service::Service;
use crate::wall_clock;
use kunci_core::job::JobState;
use kunci_process::{fair, now};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// A count serves further scrapes for this long for each job in it: 2 s for 100,000 jobs. So counting takes a small part of one
/// thread's time, however many jobs and scrapes there are.
const REUSED_PER_JOB: Duration = Duration::from_micros(20);

/// The last count of the jobs.
#[derive(Default)]
pub(crate) struct JobCensus {
    /// Locked while the jobs are counted.
    reused_until: Mutex<Option<Instant>>,
    /// In the order of [`JobState::ALL`].
    by_state: [AtomicU64; JobState::ALL.len()],
    standbys: AtomicU64,
}

impl JobCensus {
    pub(crate) fn by_state(&self) -> impl Iterator<Item = (JobState, u64)> {
        JobState::ALL.into_iter().zip(self.by_state.iter().map(|count| count.load(Ordering::Relaxed)))
    }

    pub(crate) fn standbys(&self) -> u64 {
        self.standbys.load(Ordering::Relaxed)
    }
}

impl Service {
    /// The result of the last [`Self::count_jobs`].
    pub(crate) fn job_census(&self) -> &JobCensus {
        &self.job_census
    }

    /// Counts the jobs, unless the last count is recent enough.
    pub(crate) async fn count_jobs(&self) {
        let census = &self.job_census;
        let mut reused_until = census.reused_until.lock().await;
        if reused_until.is_some_and(|until| now() < until) {
            return;
        }
        let time_of_day_ms = self.time_of_census_ms().await;
        let mut scan = JobScan { prefix: "", after: None, time_of_day_ms, is_over: false };
        let (mut by_state, mut standbys) = ([0_u32; JobState::ALL.len()], 0);
        while !scan.is_over {
            let jobs = self.replica.local_view(|table| scan.next_slice(&table.view())).value;
            for (state, count) in JobState::ALL.iter().zip(&mut by_state) {
                *count += jobs.iter().map(|job| u32::from(job.state == *state)).sum::<u32>();
            }
            standbys += jobs.iter().map(|job| job.standbys).sum::<u64>();
            fair::yield_if_due().await;
        }
        for (shown, count) in census.by_state.iter().zip(by_state) {
            shown.store(count.into(), Ordering::Relaxed);
        }
        census.standbys.store(standbys, Ordering::Relaxed);
        *reused_until = Some(now() + REUSED_PER_JOB * by_state.iter().sum());
    }

    /// The time of day, if this node leads and has jobs, and else its own clock. A scrape must not wait for a quorum that is lost.
    async fn time_of_census_ms(&self) -> u64 {
        let has_jobs = self.replica.local_view(|table| !table.view().jobs("", None, 1, 0).is_empty()).value;
        if has_jobs
            && self.replica.check_serves().is_ok()
            && let Ok(agreed_ms) = self.time_of_day_ms().await
        {
            return agreed_ms;
        }
        wall_clock::now_ms()
    }
}
