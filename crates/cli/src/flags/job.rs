//! The options that make a request for a lock the start of a job.

use crate::exit::Failure;
use crate::text::duration::{as_ms, human, parse, parse_positive};
use clap::Args;
use kunci_api::wire::Problem;
use kunci_client::unstable::host;
use kunci_server::calendar::ParsedCalendar;
use kunci_types::{JobError, JobFields, JobOptions, LockSet, Schedule};
use std::time::Duration;

/// When a job is to succeed. Without any option, the lock is no job.
#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// A job that succeeds once for each time, such as of '0 5 * * *'.
    #[arg(long, value_parser = parse_cron, value_name = "TIMES")]
    cron: Option<String>,
    /// The zone of --cron. Default: CRON_TZ, TZ, or this machine's.
    #[arg(long, value_name = "ZONE")]
    tz: Option<String>,
    /// A job that succeeds once in each period, such as 10m or 1d.
    #[arg(long, value_parser = parse_period, value_name = "PERIOD")]
    every: Option<Duration>,
    /// A job that stays done this long from the grant of a success.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    at_least: Option<Duration>,
    /// How many runs a job may have for each time or period. Default: 3.
    #[arg(long, value_name = "N")]
    attempts: Option<u64>,
    /// The pause after a failed run. Default: at most 10s, and then 1m.
    #[arg(long, value_parser = parse, value_name = "DURATION")]
    retry_after: Option<Duration>,
    /// Run the job now, even if it is done or has used its attempts.
    #[arg(long)]
    again: bool,
}

impl JobArgs {
    pub(crate) fn is_job(&self) -> bool {
        self.cron.is_some() || self.every.is_some() || self.at_least.is_some()
    }

    /// The job's options; `None` if the lock is no job.
    pub(crate) fn options(&self, locks: &LockSet) -> Result<Option<JobOptions>, Failure> {
        let tz = match (&self.cron, &self.tz) {
            (Some(_), None) => Some(own_zone()?),
            (_, given) => given.clone(),
        };
        let fields = JobFields {
            cron: self.cron.as_deref(),
            tz: tz.as_deref(),
            every_ms: self.every.map(as_ms),
            at_least_ms: self.at_least.map(as_ms),
            attempts: self.attempts,
            retry_after_ms: self.retry_after.map(as_ms),
            is_again: self.again,
            has_terminal: self.every.is_some() && host::has_terminal(),
        };
        let options = JobOptions::new(locks, fields).map_err(|error| Failure::usage(self.explain(error)))?;
        if let Some(calendar) = options.as_ref().and_then(|options| options.schedule.calendar()) {
            let now_ms = as_ms(kunci_process::since_1970());
            ParsedCalendar::parse(calendar).and_then(|parsed| parsed.occurrence_at(now_ms)).map_err(
                |bad| {
                    let is_own_zone = bad.field == "tz" && self.tz.is_none();
                    let flag = if is_own_zone {
                        "the zone of CRON_TZ, TZ or this machine can't be used, so give --tz".to_owned()
                    } else {
                        format!("--{}", bad.field)
                    };
                    Failure::usage(format!("{flag}: {bad}"))
                },
            )?;
        }
        Ok(options)
    }

    fn explain(&self, error: JobError) -> String {
        match error {
            JobError::SeveralSchedules => {
                let kept = if self.cron.is_some() { "--cron" } else { "--every" };
                format!("a job has one of --cron, --every and --at-least: keep only {kept}")
            }
            JobError::NoSchedule => {
                "--attempts, --retry-after and --again are options of a job: add its --cron, --every or --at-least".to_owned()
            }
            JobError::TzWithoutCron => "--tz is the zone of a calendar: add --cron, or leave --tz out".to_owned(),
            JobError::Attempts(found) => format!("--attempts is {found}, expected 1 to {}", JobOptions::ATTEMPTS_MAX),
            JobError::NotExclusive => {
                "a job has one holder, or every machine would run it: leave out --shared and --permits".to_owned()
            }
            JobError::LongCron(_)
            | JobError::LongTz(_)
            | JobError::NoPeriod
            | JobError::NoTime
            | JobError::Resources(_)
            | JobError::Pool => error.to_string(),
        }
    }

    /// The message if the policy has refused an option of a job; `None` if the refusal is about another option.
    pub(crate) fn beyond_policy(problem: &Problem) -> Option<String> {
        let flag = match problem.field.as_deref()? {
            "everyMs" => "--every",
            "atLeastMs" => "--at-least",
            "retryAfterMs" => "--retry-after",
            _ => return None,
        };
        let (found, max) = (human(problem.found_ms?), human(problem.max_ms?));
        Some(format!(
            "{flag} is {found}, expected at most {max}: use less, or raise closeMsMax with `kunci policy`"
        ))
    }
}

/// The zone in which cron reads a line on this machine. cronie takes it from the crontab's `CRON_TZ`, which its commands inherit.
fn own_zone() -> Result<String, Failure> {
    let of_crontab = std::env::var("CRON_TZ").ok().filter(|zone| !zone.is_empty());
    of_crontab
        .map_or_else(host::time_zone, Ok)
        .map_err(|error| Failure::usage(format!("--tz is needed: {error}")))
}

/// Without quotes, the shell passes only the first field, and the others become resources.
fn parse_cron(text: &str) -> Result<String, String> {
    if text.trim().contains(char::is_whitespace) || text.trim().starts_with('@') {
        return Ok(text.to_owned());
    }
    Err("expected the five fields of a crontab's line in quotes, such as --cron '0 5 * * *'".to_owned())
}

/// Reads a job's period. Other durations take `M` for minutes, but here it would be meant as months.
fn parse_period(text: &str) -> Result<Duration, String> {
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == ' ');
    if unit == "M" || unit.to_ascii_lowercase().starts_with("mo") {
        return Err(format!("`{text}` is no period: write --cron @monthly for a month, or 1m for a minute"));
    }
    match parse(text).map_err(|error| error.to_string())? {
        period if as_ms(period) < Schedule::PERIOD_MS_MIN => Err(format!(
            "found {text}, expected at least 1s: write the time from one start to the next, such as 1d"
        )),
        period => Ok(period),
    }
}
