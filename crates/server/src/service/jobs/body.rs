//! Converts a job to the API's body.

use crate::{calendar, wall_clock};
use kunci_api::wire::{JobRunBody, ListedJobBody};
use kunci_core::job::{EndedRun, JobView, Run, RunOutcome};
use kunci_types::LeaseEnd;

/// `now_ms` is the time of day at which the job was read.
pub(super) fn job_body(job: &JobView, now_ms: u64) -> ListedJobBody {
    let ended = |ended| ended_body(ended, now_ms);
    ListedJobBody {
        resource: job.resource.to_string(),
        state: job.state.as_str().to_owned(),
        needs_attention: job.state.needs_attention(),
        cron: job.schedule.calendar().map(|calendar| calendar.cron().to_owned()),
        tz: job.schedule.calendar().map(|calendar| calendar.tz().to_owned()),
        every_ms: job.schedule.every_ms(),
        at_least_ms: job.schedule.at_least_ms(),
        attempts: job.attempts_max.map(u64::from),
        attempts_used: job.attempts.into(),
        retry_in_ms: job.retry_at_ms.map(|at_ms| at_ms.saturating_sub(now_ms)),
        due_at: job.due_ms.map(wall_clock::at_ms),
        due_in_ms: job.due_ms.and_then(|due_ms| due_ms.checked_signed_diff(now_ms)),
        current_run: job.run.as_ref().map(|run| run_body(run, now_ms)),
        last_success: job.last_success.as_ref().map(ended),
        last_failure: job.last_failure.as_ref().map(ended),
        closed_because: job.closed_because.as_ref().map(ToString::to_string),
        standbys: job.standbys,
        cell: None,
    }
}

pub(super) fn ended_body(ended: &EndedRun, now_ms: u64) -> JobRunBody {
    JobRunBody {
        ended_at: Some(wall_clock::at_ms(ended.ended_ms)),
        ended_ago_ms: Some(now_ms.saturating_sub(ended.ended_ms)),
        end: Some(ended.how.as_str().to_owned()),
        outcome: Some(ended.outcome.as_str().to_owned()),
        cause: (ended.outcome == RunOutcome::Failed).then(|| cause(ended)),
        ..run_body(&ended.run, ended.ended_ms)
    }
}

/// Why a run has failed, for the person on call.
fn cause(ended: &EndedRun) -> String {
    match (ended.how, &ended.cause) {
        (LeaseEnd::Forced, Some(reason)) => format!("an operator forced it: {reason}"),
        (LeaseEnd::Forced, None) => "an operator forced it".to_owned(),
        (_, Some(cause)) => cause.to_string(),
        (LeaseEnd::Expired, None) => {
            "its lease expired: its process or its host died, or was cut off".to_owned()
        }
        (_, None) => "it released its lock without reporting a success".to_owned(),
    }
}

fn run_body(run: &Run, until_ms: u64) -> JobRunBody {
    JobRunBody {
        owner: run.owner.to_string(),
        fencing_token: run.token.get(),
        scheduled_at: run.scheduled.map(calendar::text_of),
        began_at: wall_clock::at_ms(run.began_ms),
        duration_ms: until_ms.saturating_sub(run.began_ms),
        ..JobRunBody::default()
    }
}
