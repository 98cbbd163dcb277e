//! The options that make a request for a lock the start of a job.

use crate::exit::Failure;
use crate::text::duration::{as_ms, human, parse, parse_positive};
use clap::Args;
use kunci_api::wire::Problem;
use kunci_types::{LockSet, Schedule, ScheduleError};
use std::time::Duration;

/// How often a job is to succeed. Without any option, the lock is no job.
#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// Make this a job that succeeds once in each period, such as 10m or 1d, however many machines start it.
    #[arg(long, value_parser = parse_period, value_name = "PERIOD")]
    every: Option<Duration>,
    /// With --every: how many runs a period may have. Default: 3.
    #[arg(long, value_name = "N")]
    attempts: Option<u64>,
    /// Make this a job that stays done until this long after the grant of its successful run.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    at_least: Option<Duration>,
}

impl JobArgs {
    pub(crate) fn is_job(&self) -> bool {
        self.every.is_some() || self.at_least.is_some()
    }

    /// The job's schedule; `None` if the lock is no job.
    pub(crate) fn schedule(&self, locks: &LockSet) -> Result<Option<Schedule>, Failure> {
        let schedule = Schedule::new(locks, self.every.map(as_ms), self.attempts, self.at_least.map(as_ms));
        schedule.map_err(|error| {
            Failure::usage(match error {
                ScheduleError::Both => {
                    "--every and --at-least both say how long the job stays done: keep only --every".to_owned()
                }
                ScheduleError::AttemptsWithoutPeriod => {
                    "--attempts counts the runs of a period: add --every, such as --every 1d, and leave out any --at-least"
                        .to_owned()
                }
                ScheduleError::Attempts(found) => {
                    format!("--attempts is {found}, expected 1 to {}", Schedule::ATTEMPTS_MAX)
                }
                ScheduleError::NotExclusive => {
                    "a job has one holder, or every machine would run it: leave out --shared and --permits"
                        .to_owned()
                }
                ScheduleError::NoPeriod | ScheduleError::NoTime | ScheduleError::Resources(_) | ScheduleError::Pool => error.to_string(),
            })
        })
    }

    /// The message if the policy has refused this schedule; `None` if the refusal is about another option.
    pub(crate) fn beyond_policy(schedule: Schedule, problem: &Problem) -> Option<String> {
        let flag = match problem.field.as_deref()? {
            "everyMs" | "every" => "--every",
            "atLeastMs" | "at_least" => "--at-least",
            _ => return None,
        };
        let (found, max) = (human(schedule.as_ms()), human(problem.max_ms?));
        Some(format!(
            "{flag} is {found}, expected at most {max}: use less, or raise closeMsMax with `kunci policy`"
        ))
    }
}

/// Reads a job's period. Other durations take `M` for minutes, but here it would be meant as months.
fn parse_period(text: &str) -> Result<Duration, String> {
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == ' ');
    if unit == "M" || unit.to_ascii_lowercase().starts_with("mo") {
        return Err(format!("`{text}` is no period: write 30d for a month, or 1m for a minute"));
    }
    match parse(text).map_err(|error| error.to_string())? {
        period if as_ms(period) < Schedule::PERIOD_MS_MIN => Err(format!(
            "found {text}, expected at least 1s: write the time from one start to the next, such as 1d"
        )),
        period => Ok(period),
    }
}
