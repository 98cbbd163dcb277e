//! Formats jobs for people.

use crate::output::{card, or_dash, quoted, table_with_extras};
use crate::text::duration::human;
use kunci_api::wire::{JobRunBody, JobStatusBody, ListedJobBody};
use kunci_types::{Calendar, Schedule, Visible};

/// A table with a row for each job.
pub(super) fn list(jobs: &[ListedJobBody]) -> String {
    let row = |job: &ListedJobBody| {
        vec![
            quoted(&job.resource),
            if job.needs_attention { job.state.to_uppercase() } else { job.state.clone() },
            schedule(job),
            or_dash(job.last_success.as_ref().map(when)),
            or_dash(job.last_failure.as_ref().map(when)),
            or_dash(job.current_run.as_ref().map(|run| format!("{} {}", quoted(&run.owner), when(run)))),
            or_dash(job.due_in_ms.map(due)),
            or_dash((job.standbys > 0).then_some(job.standbys)),
            or_dash(job.cell.as_ref()),
        ]
    };
    table_with_extras(
        &["JOB", "STATE", "SCHEDULE", "LAST SUCCESS", "LAST FAILURE", "CURRENT RUN", "DUE"],
        &["STANDBYS", "CELL"],
        &jobs.iter().map(row).collect::<Vec<_>>(),
    )
}

/// All that is known of one job, with a row for each of its last runs.
pub(super) fn one(JobStatusBody { job, runs, .. }: &JobStatusBody) -> String {
    let state = match job.state.as_str() {
        "failed" => "has failed".to_owned(),
        state => format!("is {state}"),
    };
    let mark = if job.needs_attention { ", and needs attention" } else { "" };
    let ended = |run: &Option<JobRunBody>| Some(run.as_ref().map_or_else(|| "none".to_owned(), whole_run));
    let pause =
        job.retry_in_ms.map(|ms| format!("; the next may begin in {}", human(ms))).unwrap_or_default();
    // Once the next run is due, the count is that of a period which is over.
    let attempts = job.attempts.filter(|_| job.due_in_ms.is_none_or(|ms| ms >= 0));
    let fields = [
        (
            "closed",
            job.closed_because
                .as_deref()
                .map(|reason| format!("{}; every start fails until it is opened", quoted(reason))),
        ),
        ("schedule", Some(schedule(job))),
        ("due", job.due_in_ms.zip(job.due_at.as_ref()).map(|(ms, at)| format!("{}, at {at}", due(ms)))),
        ("attempts", attempts.map(|most| format!("{} of {most} used{pause}", job.attempts_used))),
        ("standbys", Some(job.standbys.to_string())),
        ("current run", job.current_run.as_ref().map(whole_run)),
        ("last success", ended(&job.last_success)),
        ("last failure", ended(&job.last_failure)),
    ];
    let card = card(&format!("job {} {state}{mark}", quoted(&job.resource)), &fields);
    if runs.is_empty() { card } else { format!("{card}\n\n{}", history(runs)) }
}

fn history(runs: &[JobRunBody]) -> String {
    let has_times = runs.iter().any(|run| run.scheduled_at.is_some());
    let row = |run: &JobRunBody| {
        let scheduled = has_times.then(|| or_dash(run.scheduled_at.as_ref()));
        let rest = [
            run.began_at.clone(),
            human(run.duration_ms),
            quoted(&run.owner),
            run.fencing_token.to_string(),
            outcome(run),
        ];
        scheduled.into_iter().chain(rest).collect()
    };
    let heads = ["SCHEDULED", "BEGAN", "TOOK", "OWNER", "TOKEN", "OUTCOME"];
    table_with_extras(&heads[usize::from(!has_times)..], &[], &runs.iter().map(row).collect::<Vec<_>>())
}

/// `done`, or such as `failed: exit code 3`.
fn outcome(run: &JobRunBody) -> String {
    let cause = run.cause.as_deref().map(|cause| format!(": {}", Visible(cause))).unwrap_or_default();
    format!("{}{cause}", or_dash(run.outcome.as_ref()))
}

fn schedule(job: &ListedJobBody) -> String {
    let calendar = job
        .cron
        .as_ref()
        .zip(job.tz.as_ref())
        .map(|(cron, tz)| Schedule::Calendar(Calendar::from_log(cron, tz)));
    or_dash(calendar.or(job.every_ms.map(Schedule::Every)).or(job.at_least_ms.map(Schedule::AtLeast)))
}

fn due(in_ms: i64) -> String {
    let time = human(in_ms.unsigned_abs());
    if in_ms < 0 { format!("{time} ago") } else { format!("in {time}") }
}

/// `5h02m ago` for a run that has ended, and `for 12s` for the current one.
fn when(run: &JobRunBody) -> String {
    run.ended_ago_ms
        .map_or_else(|| format!("for {}", human(run.duration_ms)), |ms| format!("{} ago", human(ms)))
}

/// `5h02m ago: web-1, token 7, began at 2026-11-30T05:00:01.200Z, took 30s, failed: exit code 3`
fn whole_run(run: &JobRunBody) -> String {
    let scheduled = run.scheduled_at.as_ref().map(|at| format!(", for {at}")).unwrap_or_default();
    let end = run
        .end
        .as_ref()
        .map(|_| format!(", took {}, {}", human(run.duration_ms), outcome(run)))
        .unwrap_or_default();
    format!(
        "{}: {}, token {}{scheduled}, began at {}{end}",
        when(run),
        quoted(&run.owner),
        run.fencing_token,
        run.began_at
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_is_written_exactly() {
        let every = |ms| schedule(&ListedJobBody { every_ms: Some(ms), ..ListedJobBody::default() });
        assert_eq!(
            [1_500, 5_400_000, 86_400_000, 90_001_000, 604_800_000].map(every),
            ["every 1s500ms", "every 1h30m", "every 1d", "every 1d1h1s", "every 7d"]
        );
    }

    #[test]
    fn a_due_time_that_has_passed_says_so() {
        assert_eq!([3_000, -245_000].map(due), ["in 3s", "4m05s ago"]);
    }
}
