//! The crontabs of the trial: when their hosts start them, and what the starts at each of their times must come to.
//!
//! - `job_one_success`: a time has at most one success, also while the hosts change their schedule one by one.
//! - `job_period_lost`: every time runs the job, unless it lies in the outage. A late start or one by hand costs no later run.
//! - `job_scheduled_time`: every attempt gets the time that its host meant, also if the host's clock is ahead.
//! - `job_done`: a host hears `done` only after a success.
//! - `job_other_schedule`: it hears `other_schedule` instead exactly if that success was by another schedule.
//! - `job_taken_over`: runs follow each other until one succeeds, or until the attempts are used.
//! - `job_attempts`: no more runs than that follow.
//! - `job_pause`: a pause lies between two of them.
//! - `job_standbys_leave`: every other host is told the outcome.
//! - `job_by_hand`: a start from a terminal finds the job done, and one with `again` runs it.

use super::host::{JobHost, RunFate, SeenStart, StartOutcome};
use super::{Fleet, JOBS, Timer, calendar};
use crate::randomness::Seeded;
use crate::report::RarePath;
use crate::simulation::Simulation;
use kunci_types::{JobOptions, Schedule};
use std::ops::Range;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// Long enough for all attempts of a start that an outage has delayed.
pub(super) const PERIOD_MS: u64 = 10_000;
/// How many times each crontab has.
pub(super) const TIMES: u64 = 6;
/// The most by which the clock of a host with a calendar is ahead.
pub(super) const AHEAD_MS_MAX: u64 = 1_200;
/// The time after which somebody starts a job by hand.
const BY_HAND_AFTER: u64 = 1;
/// The nodes count a pause in whole ms.
const PAUSE_ERROR: Duration = Duration::from_millis(2);

/// One job of the trial.
pub(super) struct Crontab {
    pub(super) fleet: Fleet,
    habit: Habit,
}

/// What sets the hosts of a crontab apart.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Habit {
    Punctual,
    /// Each start is late by up to 0.4 periods.
    Late,
    /// Somebody also starts the job in the second half of a period.
    ByHand,
    /// At each time, one more host changes to a calendar whose times are this many ms later.
    ChangesTo(u64),
}

/// The first time of all crontabs.
#[derive(Clone, Copy)]
pub(super) struct FirstTime {
    pub(super) at: Instant,
    /// By a right wall clock, in ms since 1970.
    pub(super) of_day_ms: u64,
}

/// A start with what its host meant by it.
pub(super) struct MeantStart {
    /// The number of its time.
    number: u64,
    options: JobOptions,
    /// In ms since 1970.
    scheduled_ms: u64,
    seen: SeenStart,
}

impl Crontab {
    pub(super) fn all() -> [Self; 8] {
        use RunFate::{Crashes, Fails, Succeeds};
        let (sound, flaky): (&[_], &[_]) = (&[Succeeds], &[Succeeds, Fails, Crashes]);
        let (every, cron) =
            (JobOptions::of(Schedule::Every(PERIOD_MS)), JobOptions::of(calendar(0, PERIOD_MS)));
        let crontab = |name, options: &JobOptions, fates, habit| Self {
            fleet: fleet(name, options.clone(), PERIOD_MS, fates),
            habit,
        };
        [
            crontab("every", &every, sound, Habit::ByHand),
            crontab("every-flaky", &every, flaky, Habit::Punctual),
            crontab("every-late", &every, sound, Habit::Late),
            crontab("every-changed", &every, sound, Habit::ChangesTo(0)),
            crontab("cron", &cron, sound, Habit::ByHand),
            crontab(
                "cron-flaky",
                &JobOptions { retry_after_ms: Some(500), ..cron.clone() },
                flaky,
                Habit::Punctual,
            ),
            crontab("cron-changed", &cron, sound, Habit::ChangesTo(PERIOD_MS / 5)),
            crontab(
                "at-least",
                &JobOptions::of(Schedule::AtLeast(PERIOD_MS * 3 / 10)),
                flaky,
                Habit::Punctual,
            ),
        ]
    }

    /// Plans all starts.
    pub(super) fn plan(
        &self,
        hosts: &[JobHost],
        first: FirstTime,
        random: &mut Seeded,
    ) -> JoinSet<MeantStart> {
        let mut starts = JoinSet::new();
        let mut plan = |host: &JobHost, number: u64, options: JobOptions, (phase_ms, late_ms, ahead_ms)| {
            let request = if is_by_hand(&options) { TIMES + number } else { number };
            let start = host.clone().start(Fleet { options: options.clone(), ..self.fleet.clone() }, request);
            let after_ms = number * PERIOD_MS + phase_ms;
            starts.spawn(async move {
                sleep_until(
                    first.at + Duration::from_millis(after_ms + late_ms) - Duration::from_millis(ahead_ms),
                )
                .await;
                MeantStart { number, options, scheduled_ms: first.of_day_ms + after_ms, seen: start.await }
            });
        };
        for (place, host) in (0..).zip(hosts) {
            let (offset_ms, skew_ms) =
                (Timer::Crontab.offset_ms(PERIOD_MS, random), random.below(AHEAD_MS_MAX));
            for number in 0..TIMES {
                let (options, phase_ms) = match self.habit {
                    Habit::ChangesTo(phase_ms) if number > place => {
                        (JobOptions::of(calendar(phase_ms, PERIOD_MS)), phase_ms)
                    }
                    _ => (self.fleet.options.clone(), 0),
                };
                let late_ms = if self.habit == Habit::Late {
                    random.below(PERIOD_MS * 4 / 10)
                } else {
                    offset_ms + random.below(50)
                };
                let ahead_ms = if options.schedule.calendar().is_some() { skew_ms } else { 0 };
                plan(host, number, options, (phase_ms, late_ms, ahead_ms));
            }
            // With more hosts, one would nearly always be punctual.
            if self.habit == Habit::Late && place == 1 {
                break;
            }
        }
        if self.habit == Habit::ByHand {
            let is_again = self.fleet.options.schedule.calendar().is_some() || random.below(2) == 0;
            let options = JobOptions { is_again, has_terminal: !is_again, ..self.fleet.options.clone() };
            let late_ms = random.between(PERIOD_MS * 6 / 10, PERIOD_MS * 8 / 10);
            plan(&hosts[random.index(hosts.len())], BY_HAND_AFTER, options, (0, late_ms, 0));
        }
        starts
    }

    /// Checks all starts, given the time in which the cluster may not have served.
    pub(super) fn check(
        &self,
        sim: &Simulation,
        starts: &[MeantStart],
        first: FirstTime,
        outage: &Range<Instant>,
    ) {
        let (by_hand, starts): (Vec<_>, Vec<_>) = starts.iter().partition(|start| is_by_hand(&start.options));
        let report = |property, starts: &[&MeantStart]| {
            let seen: Vec<_> = starts
                .iter()
                .map(|start| (start.number, &start.seen.outcome, &start.seen.scheduled_at))
                .collect();
            sim.broken(property, || format!("the starts of {} ended as {seen:?}", self.fleet.job));
        };
        if !by_hand.iter().all(|start| start.is_right_by_hand()) {
            report("job_by_hand", &by_hand);
        }
        let period = Duration::from_millis(PERIOD_MS);
        let mut is_held_over = false;
        // The run before the trial may count for the first time.
        for number in 1..TIMES {
            let at = first.at + period * number as u32;
            let starts: Vec<_> = starts.iter().copied().filter(|start| start.number == number).collect();
            let is_served = !outage.contains(&at) && !is_held_over;
            sim.counts().add_path(RarePath::JobPeriodChecked, u64::from(is_served));
            broken_by(&starts, is_served).into_iter().for_each(|property| report(property, &starts));
            // Without a calendar, a period that the outage has delayed may take the next starts for its own: as repairs if it has
            // failed, or as late ones.
            let holds_over = |start: &&MeantStart| {
                start.options.schedule.calendar().is_none()
                    && (start.seen.answered > at + period / 2
                        || (start.has_run() && start.seen.outcome != StartOutcome::Succeeded))
            };
            is_held_over = outage.contains(&at) && starts.iter().any(holds_over);
        }
    }
}

/// A fleet of the trial.
pub(super) fn fleet(name: &str, options: JobOptions, period_ms: u64, fates: &'static [RunFate]) -> Fleet {
    let patience = Duration::from_millis(period_ms / 3);
    Fleet { job: format!("{JOBS}trial-{name}"), options, period_ms, ttl_ms: 1_500, patience, fates }
}

const fn is_by_hand(options: &JobOptions) -> bool {
    options.is_again || options.has_terminal
}

impl MeantStart {
    const fn has_run(&self) -> bool {
        matches!(self.seen.outcome, StartOutcome::Succeeded | StartOutcome::Unrecorded | StartOutcome::Failed)
    }

    fn is_told(&self, code: &str) -> bool {
        matches!(&self.seen.outcome, StartOutcome::Refused(told) if told == code)
    }

    fn has_scheduled_time(&self) -> bool {
        let second = self.scheduled_ms / 1_000;
        let expected = format!("T{:02}:{:02}:{:02}Z", second / 3_600 % 24, second / 60 % 60, second % 60);
        match &self.seen.scheduled_at {
            Some(time) => time.ends_with(&expected),
            None => self.options.schedule.calendar().is_none(),
        }
    }

    fn is_right_by_hand(&self) -> bool {
        if self.options.is_again {
            self.seen.outcome == StartOutcome::Succeeded && self.has_scheduled_time()
        } else {
            self.is_told("done")
        }
    }

    /// The pause after its run, if that fails. In so short a period the default is a tenth of it.
    fn pause(&self) -> Duration {
        let default_ms = self.options.schedule.at_least_ms().unwrap_or(PERIOD_MS) / 10;
        Duration::from_millis(self.options.retry_after_ms.unwrap_or(default_ms))
    }
}

/// The properties that the starts at one time of a crontab break.
fn broken_by(starts: &[&MeantStart], is_served: bool) -> Vec<&'static str> {
    let attempts = JobOptions::ATTEMPTS_DEFAULT as usize;
    let told = |code| starts.iter().filter(move |start| start.is_told(code));
    let mut runs: Vec<_> = starts.iter().filter(|start| start.has_run()).collect();
    runs.sort_by_key(|run| run.seen.answered);
    let successes = runs.iter().filter(|run| run.seen.outcome == StartOutcome::Succeeded).count();
    let success = runs.iter().find(|run| run.seen.outcome != StartOutcome::Failed);
    let follows_success =
        |start: &&MeantStart| success.is_some_and(|run| run.seen.answered < start.seen.answered);
    let has_its_schedule =
        |start: &&MeantStart| success.is_some_and(|run| run.options.schedule == start.options.schedule);
    let dismissed = told("done").count()
        + told("other_schedule").count()
        + if successes == 0 { told("attempts_used").count() } else { 0 };
    let has_paused = |pair: &[&&MeantStart]| {
        pair[1].seen.answered + PAUSE_ERROR >= pair[0].seen.worked_until + pair[0].pause()
    };
    let always = [("job_one_success", successes <= 1), ("job_attempts", runs.len() <= attempts)];
    let if_served = [
        ("job_period_lost", !runs.is_empty()),
        ("job_scheduled_time", runs.iter().all(|run| run.has_scheduled_time())),
        ("job_done", told("done").chain(told("other_schedule")).all(follows_success)),
        (
            "job_other_schedule",
            told("done").all(has_its_schedule) && !told("other_schedule").any(has_its_schedule),
        ),
        ("job_taken_over", success.is_some() || runs.len() == attempts),
        ("job_pause", runs.windows(2).all(has_paused)),
        ("job_standbys_leave", runs.len() + dismissed == starts.len()),
    ];
    let checks = always.into_iter().chain(if_served.into_iter().filter(|_| is_served));
    checks.filter(|(_, holds)| !holds).map(|(property, _)| property).collect()
}
