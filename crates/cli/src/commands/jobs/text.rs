//! Formats jobs for people.

use crate::output::{card, or_dash, quoted, table_with_extras};
use crate::text::duration::human;
use kunci_api::wire::{JobRunBody, ListedJobBody};
use std::time::Duration;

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

/// All that is known of one job.
pub(super) fn one(job: &ListedJobBody) -> String {
    let state = match job.state.as_str() {
        "failed" => "has failed".to_owned(),
        state => format!("is {state}"),
    };
    let mark = if job.needs_attention { ", and needs attention" } else { "" };
    let ended = |run: &Option<JobRunBody>| Some(run.as_ref().map_or_else(|| "none".to_owned(), whole_run));
    let fields = [
        ("schedule", Some(schedule(job))),
        ("due", job.due_in_ms.zip(job.due_at.as_ref()).map(|(ms, at)| format!("{}, at {at}", due(ms)))),
        ("attempts", job.attempts.map(|most| format!("{} of {most} used", job.attempts_used))),
        ("standbys", Some(job.standbys.to_string())),
        ("current run", job.current_run.as_ref().map(whole_run)),
        ("last success", ended(&job.last_success)),
        ("last failure", ended(&job.last_failure)),
    ];
    card(&format!("job {} {state}{mark}", quoted(&job.resource)), &fields)
}

/// `every 1d` or `at least 1h30m`: exactly, and as a flag takes it.
fn schedule(job: &ListedJobBody) -> String {
    const DAY_MS: u64 = 86_400_000;
    let exact = |ms: u64| match jiff::SignedDuration::try_from(Duration::from_millis(ms)) {
        Ok(duration) if !ms.is_multiple_of(DAY_MS) => format!("{duration:#}").replace(' ', ""),
        _ => format!("{}d", ms / DAY_MS),
    };
    let every = job.every_ms.map(|ms| format!("every {}", exact(ms)));
    or_dash(every.or(job.at_least_ms.map(|ms| format!("at least {}", exact(ms)))))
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

/// `5h02m ago: web-1, token 7, began at 2026-11-30T05:00:01.200Z, expired after 30s`
fn whole_run(run: &JobRunBody) -> String {
    let end =
        run.end.as_ref().map(|end| format!(", {end} after {}", human(run.duration_ms))).unwrap_or_default();
    format!(
        "{}: {}, token {}, began at {}{end}",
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
            ["every 1s500ms", "every 1h30m", "every 1d", "every 25h1s", "every 7d"]
        );
    }

    #[test]
    fn a_due_time_that_has_passed_says_so() {
        assert_eq!([3_000, -245_000].map(due), ["in 3s", "4m05s ago"]);
    }
}
