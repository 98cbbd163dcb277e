//! Jobs in a transcript.
//!
//! An acquire with `every=1h`, `at-least=1h` or `cron=5h/24h` is a start, and `at=` is its time of day, counted from a Monday's
//! midnight. That calendar has a time at 5h, and one every 24h before and after. A start may also have `attempts=`, `retry=`, `again`
//! and `terminal`. A release with `close=0` says that the run is done, and one with `at=` reports that time and its `cause=`.
//! `clock 5h` tells the time of day. `? jobs 5h` shows the jobs at a time of day, and `? runs NAME` the last runs of one.

use super::parse::{duration_ms, option, resource};
use super::show::field;
use kunci_core::LockTable;
use kunci_core::command::ReleaseReport;
use kunci_core::job::{EndedRun, JobStart, JobView, Occurrence, ScheduledTime};
use kunci_types::{Calendar, JobOptions, Reason, Schedule};

/// Monday, 4 January 2027, in ms since 1970.
const MONDAY_MS: u64 = 1_799_020_800_000;

pub(super) fn time_of_day_ms(text: &str) -> u64 {
    MONDAY_MS + duration_ms(text)
}

pub(super) fn start(words: &[&str]) -> Option<JobStart> {
    let (ms, cron) = (|name| option(words, name).map(duration_ms), option(words, "cron"));
    let calendar = cron.map(|cron| Schedule::Calendar(Calendar::from_log(cron, "UTC")));
    let options = JobOptions {
        schedule: calendar.or(ms("every").map(Schedule::Every)).or(ms("at-least").map(Schedule::AtLeast))?,
        attempts: option(words, "attempts")
            .map_or(JobOptions::ATTEMPTS_DEFAULT, |count| count.parse().unwrap()),
        retry_after_ms: ms("retry"),
        is_again: words.contains(&"again"),
        has_terminal: words.contains(&"terminal"),
    };
    let time_of_day_ms = time_of_day_ms(option(words, "at").expect("a time of day"));
    let occurrence = cron.map(|cron| occurrence(cron, time_of_day_ms, &options));
    Some(JobStart { options, time_of_day_ms, occurrence })
}

/// What the leader works out for such a calendar.
fn occurrence(cron: &str, at_ms: u64, options: &JobOptions) -> Occurrence {
    let (first, gap) = cron.split_once('/').expect("a calendar");
    let (first_ms, gap_ms) = (time_of_day_ms(first), duration_ms(gap));
    let early_ms = (gap_ms / 4).min(duration_ms("5m"));
    let counts_ms = if options.is_again { at_ms } else { at_ms + early_ms };
    let ms = counts_ms - (counts_ms + gap_ms - first_ms % gap_ms) % gap_ms;
    Occurrence {
        previous_ms: ms - gap_ms,
        scheduled: ScheduledTime { ms, offset_s: 0 },
        ends_ms: ms + gap_ms - early_ms,
        next_ms: ms + gap_ms,
        overdue_ms: ms + gap_ms + Occurrence::patience_ms(gap_ms),
        pattern: gap_ms,
    }
}

pub(super) fn report(words: &[&str]) -> Option<Box<ReleaseReport>> {
    let cause = option(words, "cause").and_then(Reason::clipped);
    Some(Box::new(ReleaseReport { time_of_day_ms: time_of_day_ms(option(words, "at")?), cause }))
}

pub(super) fn runs(table: &LockTable, name: &str) -> Vec<String> {
    let run = |EndedRun { run, ended_ms, outcome, how, cause }: &EndedRun| {
        let fields = [field("for", run.scheduled.map(|at| time(at.ms))), field("cause", cause.as_ref())];
        format!("{} {}:{how:?} at={}{}", run.owner, outcome.as_str(), time(*ended_ms), fields.concat())
    };
    table.view().job(&resource(name), 0).and_then(|job| job.runs).expect("a job").iter().map(run).collect()
}

pub(super) fn all(table: &LockTable, at: &str) -> Vec<String> {
    table.view().jobs("", None, usize::MAX, time_of_day_ms(at)).iter().map(job).collect()
}

fn job(job: &JobView) -> String {
    let ended = |ended: &EndedRun| format!("{}@{}:{:?}", ended.run.owner, time(ended.ended_ms), ended.how);
    let fields = [
        field("due", job.due_ms.map(time)),
        field("retry", job.retry_at_ms.map(time)),
        field("run", job.run.as_ref().map(|run| &run.owner)),
        field("success", job.last_success.as_ref().map(ended)),
        field("failure", job.last_failure.as_ref().map(ended)),
        field("standbys", Some(job.standbys).filter(|count| *count > 0)),
    ];
    format!("{} {} attempts={}{}", job.resource, job.state.as_str(), job.attempts, fields.concat())
}

pub(super) fn time(ms: u64) -> String {
    let seconds = (ms - MONDAY_MS) / 1_000;
    format!("{}h{:02}m{:02}s", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}
