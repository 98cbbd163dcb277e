//! Decides from the programs' reports alone whether a promise was broken.

use super::reports::{ProgramEnd, ProgramReports};
use serde::Deserialize;
use std::fmt;
use std::time::Duration;

/// Work is reported every 50 ms. A program that reports none for this long was paused.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// How long a busy machine may take to deliver a notice, or to stop work that has woken from a pause.
const REACTION_MAX: Duration = Duration::from_millis(1_500);

/// What every way to hold a lock promises.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(super) enum HolderPromise {
    /// Two never work at once, unless the first was paused, or had been told and given its stated time.
    Alone,
    /// Later work has a larger fencing token.
    Token,
    /// A fault that is shorter than the lease doesn't stop the work.
    Keep,
    /// What was acquired can be released.
    Release,
    /// A waiter gets its turn, also after a passing refusal. No call hangs.
    Turn,
    /// A final refusal reaches the program before its work, with the same reason in all libraries.
    Refusal,
    /// A job that was reported as a success doesn't run again.
    Once,
    /// A job is reported as done only if it is.
    Done,
}

#[derive(Debug)]
pub(super) struct BrokenPromise {
    pub(super) promise: HolderPromise,
    pub(super) how: String,
}

impl fmt::Display for BrokenPromise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the promise {:?} is broken: {}", self.promise, self.how)
    }
}

impl std::error::Error for BrokenPromise {}

/// A program as the judge sees it.
pub(super) struct JudgedProgram<'a> {
    pub(super) name: &'a str,
    pub(super) reports: &'a ProgramReports,
    /// How long it has from being told of a loss until the next one starts. `None` if its holder promises to end the work.
    pub(super) stated_time: Option<Duration>,
    pub(super) runs_once: bool,
}

/// Judges the programs that have asked for one resource.
pub(super) fn check(programs: &[JudgedProgram<'_>]) -> Result<(), BrokenPromise> {
    for first in programs {
        programs.iter().try_for_each(|next| check_pair(first, next))?;
    }
    programs.iter().try_for_each(|program| check_end(program, programs))
}

fn check_pair(first: &JudgedProgram<'_>, next: &JudgedProgram<'_>) -> Result<(), BrokenPromise> {
    let (Some(since), Some(start)) = (first.reports.started, next.reports.started) else {
        return Ok(());
    };
    let broken = |promise, how: &str| {
        Err(BrokenPromise { promise, how: format!("{} {how} {}", next.name, first.name) })
    };
    if start <= since {
        Ok(())
    } else if let Some(overlap) = first.unexcused_work_after(start) {
        broken(HolderPromise::Alone, &format!("worked for {overlap:.1?} beside"))
    } else if let (Some(older), Some(newer)) = (first.reports.token, next.reports.token)
        && newer <= older
    {
        broken(HolderPromise::Token, &format!("has token {newer}, after token {older} of"))
    } else if first.runs_once
        && first.reports.finished.is_some()
        && first.reports.outcome() == Some(&ProgramEnd::Ok)
    {
        broken(HolderPromise::Once, "repeated the job of")
    } else {
        Ok(())
    }
}

fn check_end(program: &JudgedProgram<'_>, all: &[JudgedProgram<'_>]) -> Result<(), BrokenPromise> {
    let Some((ended_at, end)) = &program.reports.ended else { return Ok(()) };
    let has_finished = |one: &JudgedProgram<'_>| one.reports.finished.is_some_and(|at| at <= *ended_at);
    let broken = |promise, how: &str| Err(BrokenPromise { promise, how: format!("{} {how}", program.name) });
    match end {
        ProgramEnd::Ok if program.runs_once && !has_finished(program) => {
            broken(HolderPromise::Done, "reported a success, and hadn't finished")
        }
        ProgramEnd::Done if program.runs_once && !all.iter().any(has_finished) => {
            broken(HolderPromise::Done, "took a job for done that nobody had finished")
        }
        ProgramEnd::Error(kind) if kind == "invalid" && program.reports.started.is_some() => {
            broken(HolderPromise::Refusal, "was refused after its work")
        }
        _ => Ok(()),
    }
}

impl JudgedProgram<'_> {
    /// How long it went on after another program's `start`, unless it had an excuse.
    fn unexcused_work_after(&self, start: Duration) -> Option<Duration> {
        let worked = || self.reports.worked.iter().copied();
        let (resumed, last) = (worked().filter(|at| *at > start).min()?, worked().max()?);
        let was_paused = !worked().any(|at| at <= start && start < at + PAUSE_MIN);
        let told = self.reports.told.zip(self.stated_time);
        let is_excused = if was_paused {
            told.map_or(last, |(told, _)| told.min(last)) <= resumed + REACTION_MAX
        } else {
            told.is_some_and(|(told, time)| told + time.saturating_sub(REACTION_MAX) <= start)
        };
        (!is_excused).then(|| last - start)
    }
}

#[cfg(test)]
mod tests {
    use super::HolderPromise::{Alone, Done, Once, Refusal, Token};
    use super::*;

    /// Judges two programs that run once. Their reports have commas between them, and times in seconds.
    fn broken(lines: [&str; 2], stated_seconds: Option<u64>) -> Option<HolderPromise> {
        let reports = lines.map(|lines| {
            let mut reports = ProgramReports::default();
            for line in lines.split(", ") {
                let mut words: Vec<_> = line.split(' ').map(str::to_owned).collect();
                words[1] += "000000000";
                reports.add(&words.join(" "));
            }
            reports
        });
        let stated_time = stated_seconds.map(Duration::from_secs);
        let programs = reports.each_ref().map(|reports| JudgedProgram {
            name: "",
            reports,
            stated_time,
            runs_once: true,
        });
        check(&programs).err().map(|broken| broken.promise)
    }

    #[test]
    fn work_follows_in_the_order_of_tokens() {
        assert_eq!(broken(["started 1 7, working 9", "started 9 8"], None), None);
        assert_eq!(broken(["started 1 7, working 9", "started 9 7"], None), Some(Token));
        assert_eq!(broken(["started 9 8", "started 1 7, working 9, working 10"], Some(0)), Some(Alone));
    }

    #[test]
    fn being_told_excuses_work_only_after_the_stated_time() {
        let lines = ["started 1 7, told 6 forced, working 9, working 20", "started 9 8"];
        assert_eq!(broken(lines, Some(3)), None);
        assert_eq!(broken(lines, Some(5)), Some(Alone));
        assert_eq!(broken(lines, None), Some(Alone));
    }

    #[test]
    fn a_pause_excuses_only_work_that_stops_or_is_told_at_once() {
        let after_pause = |rest: &str| {
            broken([&format!("started 1 7, working 2, working 12, {rest}"), "started 9 8"], Some(0))
        };
        assert_eq!(after_pause("working 13"), None);
        assert_eq!(after_pause("told 13 deadline, working 20"), None);
        assert_eq!(after_pause("told 15 deadline, working 20"), Some(Alone));
    }

    #[test]
    fn a_job_is_neither_repeated_nor_falsely_done() {
        let success = "started 1 7, stopped 2 finished, ended 3 ok";
        assert_eq!(broken([success, "ended 4 done"], None), None);
        assert_eq!(broken([success, "started 4 8"], None), Some(Once));
        assert_eq!(broken([success, "ended 1 done"], None), Some(Done));
        assert_eq!(broken(["started 1 7, stopped 2 cancelled, ended 3 ok", "asking 1"], None), Some(Done));
    }

    #[test]
    fn a_refusal_comes_before_the_work() {
        assert_eq!(broken(["ended 3 error invalid", "asking 1"], None), None);
        assert_eq!(broken(["started 1 7, ended 3 error invalid", "asking 1"], None), Some(Refusal));
    }
}
