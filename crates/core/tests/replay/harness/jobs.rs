//! Jobs in a transcript.
//!
//! An acquire with `every=1h [attempts=1]` or `at-least=1h` is a start, and `at=` is its time of day, counted from a Monday's
//! midnight. A release with `close=0` says that the run is done. `? jobs 5h` shows the jobs at a time of day.

use super::parse::{duration_ms, option};
use super::show::field;
use kunci_core::LockTable;
use kunci_core::job::{EndedRun, JobStart, JobView};
use kunci_types::Schedule;

/// Monday, 4 January 2027, in ms since 1970.
const MONDAY_MS: u64 = 1_799_020_800_000;

pub(super) fn start(words: &[&str]) -> Option<JobStart> {
    let attempts =
        option(words, "attempts").map_or(Schedule::ATTEMPTS_DEFAULT, |count| count.parse().unwrap());
    let every =
        option(words, "every").map(|period| Schedule::Every { period_ms: duration_ms(period), attempts });
    let schedule = every.or(option(words, "at-least").map(duration_ms).map(Schedule::AtLeast))?;
    Some(JobStart {
        schedule,
        time_of_day_ms: MONDAY_MS + duration_ms(option(words, "at").expect("a time of day")),
    })
}

pub(super) fn all(table: &LockTable, at: &str) -> Vec<String> {
    table.view().jobs("", None, usize::MAX, MONDAY_MS + duration_ms(at)).iter().map(job).collect()
}

fn job(job: &JobView) -> String {
    let ended = |ended: &EndedRun| format!("{}@{}:{:?}", ended.run.owner, time(ended.ended_ms), ended.how);
    let fields = [
        field("due", job.due_ms.map(time)),
        field("run", job.run.as_ref().map(|run| &run.owner)),
        field("success", job.last_success.as_ref().map(ended)),
        field("failure", job.last_failure.as_ref().map(ended)),
        field("standbys", Some(job.standbys).filter(|count| *count > 0)),
    ];
    format!("{} {} attempts={}{}", job.resource, job.state.as_str(), job.attempts, fields.concat())
}

fn time(ms: u64) -> String {
    let seconds = (ms - MONDAY_MS) / 1_000;
    format!("{}h{:02}m{:02}s", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}
