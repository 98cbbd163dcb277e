//! Decides which promises were broken, from the programs' reports and from what the harness has done and seen.

use super::reports::{ProgramEnd, ProgramReports};
use super::stalls::MachineStalls;
use anyhow::Context;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

/// Work is reported every 50 ms. A shorter silence than this is never a pause.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// How long it may take to deliver a notice, or to stop work that has woken from a pause. Stalls of the machine don't count.
const REACTION_MAX: Duration = Duration::from_millis(1_500);
/// An overlap is measured up to this length, since some work never stops.
const OVERLAP_MAX: Duration = Duration::from_secs(5);

/// What every way to hold a lock promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HolderPromise {
    /// Two never work at once, unless the first was paused, or had been told and given its stated time. Readers may work
    /// beside readers, and holders of permits up to their total.
    Alone,
    /// After an expiry or a force-release, nobody is granted the lock for the whole lock-delay.
    Delay,
    /// Later work has a larger fencing token. Holders that may overlap may have the same.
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
    /// Who did what. The same failure has the same text in each run.
    pub(super) how: String,
    /// What differs between runs, such as tokens or an error message.
    pub(super) detail: String,
    /// For how long work had no excuse. It is zero for other promises than `Alone`.
    pub(super) overlap: Duration,
}

impl BrokenPromise {
    pub(super) fn new(promise: HolderPromise, how: String) -> Self {
        Self { promise, how, detail: String::new(), overlap: Duration::ZERO }
    }

    pub(super) fn with_detail(self, detail: String) -> Self {
        Self { detail, ..self }
    }

    /// The text by which controls and stated limits name it, such as `Turn: b exited with 77`.
    pub(super) fn name(&self) -> String {
        format!("{:?}: {}", self.promise, self.how)
    }

    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.promise == other.promise && self.how == other.how
    }
}

impl fmt::Display for BrokenPromise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the promise {:?} is broken: {}", self.promise, self.how)?;
        if self.detail.is_empty() { Ok(()) } else { write!(f, " ({})", self.detail) }
    }
}

pub(super) fn list(broken: &[BrokenPromise]) -> String {
    broken.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n  and ")
}

impl std::error::Error for BrokenPromise {}

/// The field `mode`, which decides who may work beside a program.
#[derive(Clone, Copy)]
pub(super) enum HeldMode {
    Exclusive,
    Shared,
    Permits { count: u64, total: u64 },
}

impl FromStr for HeldMode {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        match text {
            "exclusive" => Ok(Self::Exclusive),
            "shared" => Ok(Self::Shared),
            _ => {
                let (count, total) = text
                    .split_once('/')
                    .with_context(|| format!("found the mode `{text}`, expected exclusive, shared or K/N"))?;
                Ok(Self::Permits { count: count.parse()?, total: total.parse()? })
            }
        }
    }
}

impl HeldMode {
    fn may_overlap(self, other: Self) -> bool {
        match (self, other) {
            (Self::Shared, Self::Shared) => true,
            (Self::Permits { count, total }, Self::Permits { count: more, .. }) => count + more <= total,
            _ => false,
        }
    }
}

/// A program as the judge sees it.
pub(super) struct JudgedProgram<'a> {
    pub(super) name: &'a str,
    pub(super) reports: &'a ProgramReports,
    /// The times in which the harness had stopped it.
    pub(super) pauses: &'a [Range<Duration>],
    pub(super) stalls: &'a MachineStalls,
    pub(super) lock_delay: Duration,
    /// The time from the expiry or force-release of its lease to the next grant, if there were both.
    pub(super) closed_for: Option<Duration>,
    /// Whether its holder promises to end the work, so that a notice of the loss excuses nothing.
    pub(super) ends_work: bool,
    pub(super) runs_once: bool,
    /// Whether its success says that the work is complete, and that no part of the work goes on.
    pub(super) is_job: bool,
    pub(super) mode: HeldMode,
}

/// Judges the programs that have asked for one resource, and returns all promises that they broke.
pub(super) fn check(programs: &[JudgedProgram<'_>]) -> Vec<BrokenPromise> {
    let mut broken = Vec::new();
    for one in programs {
        broken.extend(programs.iter().flat_map(|next| check_pair(one, next)));
        broken
            .extend([check_permits, check_delay, check_end].iter().filter_map(|check| check(one, programs)));
    }
    broken
}

fn check_pair(first: &JudgedProgram<'_>, next: &JudgedProgram<'_>) -> Vec<BrokenPromise> {
    let mut broken = Vec::new();
    let Some((_, start)) =
        first.reports.started.zip(next.reports.started).filter(|(since, start)| since < start)
    else {
        return broken;
    };
    let may_overlap = first.mode.may_overlap(next.mode);
    if let Some(overlap) = first.unexcused_work_after(start).filter(|_| !may_overlap) {
        let has_ended = first.reports.ended.as_ref().is_some_and(|(at, _)| *at < start);
        let how = format!(
            "{} worked beside {}{}",
            first.name,
            next.name,
            if has_ended { " after its own end" } else { "" }
        );
        broken.push(BrokenPromise {
            promise: HolderPromise::Alone,
            how,
            detail: format!("for {overlap:.1?}"),
            overlap,
        });
    }
    if let (Some(older), Some(newer)) = (first.reports.token, next.reports.token)
        && (newer < older || (newer == older && !may_overlap))
    {
        let how = format!("{} has no larger token than {}", next.name, first.name);
        broken.push(
            BrokenPromise::new(HolderPromise::Token, how).with_detail(format!("{newer} after {older}")),
        );
    }
    if first.runs_once && first.reports.finished.is_some() && first.reports.outcome() == Some(&ProgramEnd::Ok)
    {
        broken.push(BrokenPromise::new(
            HolderPromise::Once,
            format!("{} repeated the job of {}", next.name, first.name),
        ));
    }
    broken
}

/// Counts the permits that are in use at a program's start.
fn check_permits(next: &JudgedProgram<'_>, all: &[JudgedProgram<'_>]) -> Option<BrokenPromise> {
    let (HeldMode::Permits { count, total }, Some(start)) = (next.mode, next.reports.started) else {
        return None;
    };
    let in_use = |one: &JudgedProgram<'_>| match one.mode {
        HeldMode::Permits { count, .. } if one.reports.started? < start => {
            one.unexcused_work_after(start).map(|_| count)
        }
        _ => None,
    };
    let used = count + all.iter().filter_map(in_use).sum::<u64>();
    let how = format!("with {}, {used} of {total} permits were in use", next.name);
    (used > total).then(|| BrokenPromise::new(HolderPromise::Alone, how))
}

fn check_delay(program: &JudgedProgram<'_>, all: &[JudgedProgram<'_>]) -> Option<BrokenPromise> {
    let closed_for = program.closed_for.filter(|time| *time < program.lock_delay)?;
    let excludes_all = all.iter().all(|one| one.name == program.name || !program.mode.may_overlap(one.mode));
    let broken =
        BrokenPromise::new(HolderPromise::Delay, format!("the lock-delay of {} was cut short", program.name));
    excludes_all.then(|| broken.with_detail(format!("{closed_for:?} of {:?}", program.lock_delay)))
}

fn check_end(program: &JudgedProgram<'_>, all: &[JudgedProgram<'_>]) -> Option<BrokenPromise> {
    let (ended_at, end) = program.reports.ended.as_ref()?;
    let has_finished = |one: &JudgedProgram<'_>| one.reports.finished.is_some_and(|at| at <= *ended_at);
    let broken = |promise, how: &str| Some(BrokenPromise::new(promise, format!("{} {how}", program.name)));
    match end {
        ProgramEnd::Ok if program.is_job && program.reports.has_worked_after(*ended_at) => {
            broken(HolderPromise::Done, "reported a success, and its work went on")
        }
        ProgramEnd::Ok if (program.runs_once || program.is_job) && !has_finished(program) => {
            broken(HolderPromise::Done, "reported a success, and hadn't finished")
        }
        ProgramEnd::Done if (program.runs_once || program.is_job) && !all.iter().any(has_finished) => {
            broken(HolderPromise::Done, "took a job for done that nobody had finished")
        }
        ProgramEnd::Error(kind) if kind == "invalid" && program.reports.started.is_some() => {
            broken(HolderPromise::Refusal, "was refused after its work")
        }
        _ => None,
    }
}

impl JudgedProgram<'_> {
    /// How long it went on after another program's `start` without an excuse.
    fn unexcused_work_after(&self, start: Duration) -> Option<Duration> {
        let worked = || self.reports.worked.iter().copied();
        let (resumed, last) = (worked().filter(|at| *at > start).min()?, worked().max()?);
        let silent_since = worked().filter(|at| *at <= start).max().or(self.reports.started)?;
        let told = self.reports.told.filter(|_| !self.ends_work);
        let was_told_in_time = told.is_some_and(|told| {
            // The notice may use up a third of the lock-delay, so half of the delay is never enough.
            let lateness = self.stalls.running_time(start.saturating_sub(self.lock_delay)..told);
            told <= start && lateness <= REACTION_MAX.min(self.lock_delay / 3)
        });
        let reaction = self.stalls.running_time(resumed..told.map_or(last, |told| told.min(last)));
        let is_excused =
            was_told_in_time || (self.was_paused(silent_since..start) && reaction <= REACTION_MAX);
        let until = told.map_or(last, |told| last.min(told + self.lock_delay));
        (!is_excused).then(|| until.saturating_sub(start).min(OVERLAP_MAX))
    }

    /// Whether the harness's own signals, or stalls of the machine, explain a time without work.
    fn was_paused(&self, silence: Range<Duration>) -> bool {
        let is_stopped =
            self.pauses.iter().any(|pause| pause.start < silence.end && silence.end < pause.end + PAUSE_MIN);
        silence.start + PAUSE_MIN <= silence.end
            && (is_stopped || self.stalls.running_time(silence) < PAUSE_MIN / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::HolderPromise::{Alone, Delay, Done, Once, Refusal, Token};
    use super::*;

    /// Judges two programs that run once. Their reports have commas between them, and times in seconds. Among them,
    /// `paused FROM TO`, `stalled FROM TO` and `closed FROM TO` are what the harness knows.
    fn broken(lines: [&str; 2], stated_seconds: Option<u64>) -> Option<HolderPromise> {
        broken_in(["exclusive"; 2], lines, stated_seconds)
    }

    fn broken_in<const N: usize>(
        modes: [&str; N],
        lines: [&str; N],
        stated_seconds: Option<u64>,
    ) -> Option<HolderPromise> {
        let all = all_broken(modes, lines, stated_seconds);
        assert!(all.len() <= 1, "{all:?}");
        all.first().copied()
    }

    fn spans(lines: &str, word: &str) -> Vec<Range<Duration>> {
        let time = |text: &str| Duration::from_secs(text.parse().unwrap());
        let ends = lines.split(", ").filter_map(|line| line.strip_prefix(word)?.trim().split_once(' '));
        ends.map(|(from, to)| time(from)..time(to)).collect()
    }

    fn all_broken<const N: usize>(
        modes: [&str; N],
        lines: [&str; N],
        stated_seconds: Option<u64>,
    ) -> Vec<HolderPromise> {
        let reports = lines.map(|lines| {
            let mut reports = ProgramReports::default();
            for line in lines.split(", ") {
                let mut words: Vec<_> = line.split(' ').map(str::to_owned).collect();
                words[1] += "000000000";
                reports.add(&words.join(" "));
            }
            reports
        });
        let (pauses, stalls) =
            (lines.map(|lines| spans(lines, "paused")), MachineStalls(spans(lines[0], "stalled")));
        let programs: [_; N] = std::array::from_fn(|index| JudgedProgram {
            name: ["a", "b", "c"][index],
            reports: &reports[index],
            pauses: &pauses[index],
            stalls: &stalls,
            lock_delay: Duration::from_secs(stated_seconds.unwrap_or(0)),
            closed_for: spans(lines[index], "closed").pop().map(|span| span.end - span.start),
            ends_work: stated_seconds.is_none(),
            runs_once: true,
            is_job: true,
            mode: modes[index].parse().unwrap(),
        });
        check(&programs).iter().map(|broken| broken.promise).collect()
    }

    #[test]
    fn all_broken_promises_are_found() {
        let lines = ["started 1 7, working 3, ended 4 ok", "started 2 7"];
        assert_eq!(all_broken(["exclusive"; 2], lines, None), [Alone, Token, Done]);
    }

    #[test]
    fn half_a_lock_delay_is_noticed_even_if_the_work_has_stopped() {
        assert_eq!(broken(["started 1 7, closed 7 9", "started 9 8"], Some(2)), None);
        assert_eq!(broken(["started 1 7, closed 8 9", "started 9 8"], Some(2)), Some(Delay));
    }

    #[test]
    fn only_a_stall_excuses_a_notice_after_half_the_lock_delay() {
        let late = "started 1 7, told 8 forced, working 9, working 20";
        assert_eq!(broken([late, "started 9 8"], Some(2)), Some(Alone));
        assert_eq!(broken([&format!("{late}, stalled 7 8"), "started 9 8"], Some(2)), None);
    }

    #[test]
    fn silence_is_a_pause_only_with_proof() {
        let with = |proof: &str| {
            broken([&format!("started 1 7, working 2, working 12, {proof}"), "started 9 8"], None)
        };
        assert_eq!(with("paused 2 12"), None);
        assert_eq!(with("stalled 2 9"), None);
        for weak in ["asking 1", "paused 2 4", "stalled 2 4", "paused 2 12, working 9"] {
            assert_eq!(with(weak), Some(Alone), "{weak}");
        }
    }

    #[test]
    fn readers_overlap_only_with_readers() {
        let lines = ["started 1 7, working 2, working 3", "started 2 7"];
        assert_eq!(broken_in(["shared", "shared"], lines, None), None);
        assert_eq!(all_broken(["shared", "exclusive"], lines, None), [Alone, Token]);
        assert_eq!(all_broken(["exclusive", "shared"], lines, None), [Alone, Token]);
        assert_eq!(broken_in(["shared", "shared"], ["started 1 7", "started 2 6"], None), Some(Token));
    }

    #[test]
    fn permits_in_use_stay_within_their_total() {
        let lines = ["started 1 7, working 3, working 4", "started 2 7, working 3, working 4", "started 3 7"];
        assert_eq!(broken_in(["1/3"; 3], lines, None), None);
        assert_eq!(broken_in(["1/2"; 3], lines, None), Some(Alone));
        assert_eq!(broken_in(["1/2"; 3], ["started 1 7, working 2", lines[1], lines[2]], None), None);
    }

    #[test]
    fn no_work_follows_the_success_of_a_job() {
        assert_eq!(
            broken(["started 1 7, stopped 2 finished, ended 3 ok, working 4", "asking 1"], None),
            Some(Done)
        );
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
            broken(
                [&format!("started 1 7, working 2, paused 2 12, working 12, {rest}"), "started 9 8"],
                Some(0),
            )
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
