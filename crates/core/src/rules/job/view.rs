//! What can be read of jobs.

use crate::records::job::{EndedRun, Job, Run};
use crate::state::view::View;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{Reason, ResourceName, Schedule};

/// How a job stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobState {
    /// A run has succeeded, and the next one isn't due yet.
    Done,
    Running,
    /// Its next start runs it, and nothing is wrong.
    Due,
    /// Its last run has failed, and no other has begun.
    Failed,
    /// Its run has outlasted its period.
    Hanging,
    /// A start is missing, or the starts get no run.
    Overdue,
}

impl JobState {
    pub const ALL: [Self; 6] =
        [Self::Done, Self::Running, Self::Due, Self::Failed, Self::Hanging, Self::Overdue];

    /// The state's name on the wire and in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Running => "running",
            Self::Due => "due",
            Self::Failed => "failed",
            Self::Hanging => "hanging",
            Self::Overdue => "overdue",
        }
    }

    pub const fn needs_attention(self) -> bool {
        matches!(self, Self::Failed | Self::Hanging | Self::Overdue)
    }
}

/// A job as shown to readers. Its times are in ms since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobView {
    pub resource: ResourceName,
    pub schedule: Schedule,
    pub state: JobState,
    /// How many runs this period may have.
    pub attempts_max: Option<u32>,
    /// The runs that were granted in this period.
    pub attempts: u32,
    /// When the pause after a failed run ends.
    pub retry_at_ms: Option<u64>,
    /// When the next period is due. With neither calendar nor period, it is when the job is no longer done, if it is done.
    pub due_ms: Option<u64>,
    pub run: Option<Run>,
    pub last_success: Option<EndedRun>,
    pub last_failure: Option<EndedRun>,
    /// The last runs that have ended, the newest first. Only [`View::job`] has them.
    pub runs: Option<Arc<[EndedRun]>>,
    /// The reason of a closure that keeps it from running.
    pub closed_because: Option<Reason>,
    /// How many requests wait for its resource.
    pub standbys: u64,
}

impl View<'_> {
    /// The job of a resource at this time of day.
    pub fn job(&self, resource: &ResourceName, time_of_day_ms: u64) -> Option<JobView> {
        let job = self.store.job(resource)?;
        Some(JobView { runs: Some(job.ended_runs()), ..self.job_view(job, time_of_day_ms) })
    }

    /// The jobs whose names begin with `prefix` and come after `after`, in order of name; at most `limit`. In a cell, they may
    /// include names that it doesn't serve.
    pub fn jobs(&self, prefix: &str, after: Option<&str>, limit: usize, time_of_day_ms: u64) -> Vec<JobView> {
        let from = after.filter(|after| *after >= prefix).unwrap_or(prefix);
        let jobs = self.store.records().jobs_from(from).skip_while(|job| Some(job.name.as_str()) == after);
        let jobs = jobs.take_while(|job| job.name.as_str().starts_with(prefix));
        jobs.take(limit).map(|job| self.job_view(job, time_of_day_ms)).collect()
    }

    fn job_view(&self, job: &Job, at_ms: u64) -> JobView {
        let has_period = job.schedule.at_least_ms().is_none();
        JobView {
            resource: job.name.clone(),
            schedule: job.schedule.clone(),
            state: self.state_of(job, at_ms),
            attempts_max: job.attempts_bound(),
            // Repeats are granted beyond the bound.
            attempts: job.attempts.min(job.attempts_bound().unwrap_or(u32::MAX)),
            retry_at_ms: job.retry_at_ms().filter(|ms| *ms > at_ms && job.run.is_none()),
            runs: None,
            due_ms: (has_period || job.is_done).then_some(job.period.due_ms),
            run: self.run_of(job).map(|current| current.run.clone()),
            last_success: job.last_success.clone(),
            last_failure: job.last_failure.clone(),
            closed_because: self.head.closures.over(&job.name).map(|closure| closure.reason.clone()),
            standbys: self.store.queue_length(&job.name),
        }
    }

    fn state_of(&self, job: &Job, at_ms: u64) -> JobState {
        let token = |ended: &Option<EndedRun>| ended.as_ref().map(|ended| ended.run.token);
        let has_period = job.schedule.at_least_ms().is_none();
        match self.run_of(job) {
            Some(run) if has_period && at_ms > run.due_ms => JobState::Hanging,
            Some(_) => JobState::Running,
            None if token(&job.last_failure) > token(&job.last_success) => JobState::Failed,
            None if job.is_overdue(at_ms) => JobState::Overdue,
            None if job.is_done && (at_ms < job.period.due_ms || !has_period) => JobState::Done,
            None => JobState::Due,
        }
    }
}
