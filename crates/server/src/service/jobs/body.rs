//! Converts a job to the API's body.

use crate::wall_clock;
use kunci_api::wire::{JobRunBody, ListedJobBody};
use kunci_core::job::{EndedRun, JobView, Run};

/// `now_ms` is the time of day at which the job was read.
pub(super) fn job_body(job: &JobView, now_ms: u64) -> ListedJobBody {
    let ended = |EndedRun { run, ended_ms, how }: &EndedRun| JobRunBody {
        ended_at: Some(wall_clock::at_ms(*ended_ms)),
        ended_ago_ms: Some(now_ms.saturating_sub(*ended_ms)),
        end: Some(how.as_str().to_owned()),
        ..run_body(run, *ended_ms)
    };
    ListedJobBody {
        resource: job.resource.to_string(),
        state: job.state.as_str().to_owned(),
        needs_attention: job.state.needs_attention(),
        every_ms: job.schedule.every_ms(),
        at_least_ms: job.schedule.at_least_ms(),
        attempts: job.schedule.attempts().map(u64::from),
        attempts_used: job.attempts.into(),
        due_at: job.due_ms.map(wall_clock::at_ms),
        due_in_ms: job.due_ms.and_then(|due_ms| due_ms.checked_signed_diff(now_ms)),
        current_run: job.run.as_ref().map(|run| run_body(run, now_ms)),
        last_success: job.last_success.as_ref().map(ended),
        last_failure: job.last_failure.as_ref().map(ended),
        standbys: job.standbys,
        cell: None,
    }
}

fn run_body(run: &Run, until_ms: u64) -> JobRunBody {
    JobRunBody {
        owner: run.owner.to_string(),
        fencing_token: run.token.get(),
        began_at: wall_clock::at_ms(run.began_ms),
        duration_ms: until_ms.saturating_sub(run.began_ms),
        ..JobRunBody::default()
    }
}
