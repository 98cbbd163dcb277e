//! Runs the real schedules of `tests/vectors/calendars.txt` through 2027 on three hosts, and judges them by the times of `cron`.
//!
//! The hosts' clocks are ahead or behind, starts come late or not at all, runs fail or die, and the cluster has outages.

use super::cron::{CronDaemon, CronLine, Firing};
use super::fleet::{Fleet, RUN_MS_MAX, RunEnd, Start};
use super::{DAY_MS, HOUR_MS, MINUTE_MS, NEW_YEAR_MS, batch};
use kunci_core::job::{JobRefusal, JobState};
use kunci_core::reply::AcquireRefusal;
use kunci_server::calendar::ParsedCalendar;
use kunci_types::{Calendar, Schedule};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const CALENDARS: &str = include_str!("../../../vectors/calendars.txt");
/// The clocks of Santiago change at midnight, and those of Lord Howe by half an hour.
const ZONES: [&str; 6] =
    ["America/New_York", "Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Asia/Kolkata", "UTC"];
const YEAR: Range<u64> = NEW_YEAR_MS..NEW_YEAR_MS + 365 * DAY_MS;
const HOSTS: usize = 3;

/// How often each thing has happened, by its name.
type Counts = BTreeMap<&'static str, usize>;

/// One calendar in one zone. A *tick* is a place in `firings`.
struct CalendarTrial<'a> {
    /// What a failure says about it.
    name: String,
    schedule: Schedule,
    firings: Vec<Firing>,
    /// Three runs and their pauses fit between any two firings.
    run_ms_max: u64,
    random: Xoshiro256PlusPlus,
    fleet: Fleet,
    outages: Vec<Range<u64>>,
    /// The time and the tick of each start that has reached a leader, and whose run would succeed.
    good_starts: Vec<(u64, usize)>,
    counts: &'a mut Counts,
}

impl<'a> CalendarTrial<'a> {
    fn new(calendar: &Calendar, firings: Vec<Firing>, seed: u64, counts: &'a mut Counts) -> Self {
        let schedule = Schedule::Calendar(calendar.clone());
        let shortest_ms = firings.windows(2).map(|pair| pair[1].time.ms - pair[0].time.ms).min().unwrap();
        Self {
            name: format!("seed {seed}, {schedule}"),
            schedule,
            run_ms_max: (shortest_ms / 20).min(RUN_MS_MAX),
            random: Xoshiro256PlusPlus::seed_from_u64(seed),
            fleet: Fleet::new(firings[0].time.ms),
            firings,
            outages: Vec::new(),
            good_starts: Vec::new(),
            counts,
        }
    }

    fn count(&mut self, what: &'static str, count: usize) {
        *self.counts.entry(what).or_default() += count;
    }

    fn ms(&self, tick: usize) -> u64 {
        self.firings[tick].time.ms
    }

    fn gap_after_ms(&self, tick: usize) -> u64 {
        self.ms(tick + 1) - self.ms(tick)
    }

    /// The times at which a start stands for a tick.
    fn window(&self, tick: usize) -> Range<u64> {
        let opens_ms = |tick| self.ms(tick) - (self.gap_after_ms(tick - 1) / 4).min(5 * MINUTE_MS);
        opens_ms(tick)..opens_ms(tick + 1)
    }

    /// The last instant at which a tick without a run isn't missed.
    fn deadline_ms(&self, tick: usize) -> u64 {
        self.ms(tick) + (self.gap_after_ms(tick - 1).min(self.gap_after_ms(tick)) / 2).min(HOUR_MS)
    }

    fn run(mut self) {
        self.fleet.start(Start::new(self.ms(0), 0, self.schedule.clone()));
        let ticks = 1..self.firings.len() - 2;
        for tick in ticks.clone() {
            self.draw_outage(tick);
            let (deadline_ms, any_ms) = (self.deadline_ms(tick), self.random.random_range(self.window(tick)));
            let mut steps = Vec::from([deadline_ms, deadline_ms + 1, any_ms].map(|at_ms| (at_ms, None)));
            let hosts =
                if self.random.random_ratio(1, 5) { self.random.random_range(0..HOSTS) } else { HOSTS };
            steps.extend((0..hosts).map(|_| self.draw_start(tick)).map(|start| (start.at_ms, Some(start))));
            steps.sort_by_key(|(at_ms, _)| *at_ms);
            for (at_ms, start) in steps {
                match start {
                    Some(start) => self.start(start),
                    None => self.check_state(tick, at_ms),
                }
            }
        }
        self.fleet.pass_until(self.ms(ticks.end));
        self.count("firings", ticks.len());
        self.check_runs();
        self.check_successes();
    }

    /// An outage begins among the punctual starts or anywhere, and may last for several ticks.
    fn draw_outage(&mut self, tick: usize) {
        if !self.random.random_ratio(1, 20) {
            return;
        }
        let begins_ms = self.draw_time(tick);
        let most_ms = [self.run_ms_max, 3 * self.gap_after_ms(tick)][self.random.random_range(0..2)];
        let outage = begins_ms..begins_ms + self.random.random_range(1..most_ms);
        if self.outages.last().is_none_or(|last| last.end < outage.start) {
            self.fleet.outages.push_back(outage.clone());
            self.outages.push(outage);
            self.count("outages", 1);
        }
    }

    fn draw_time(&mut self, tick: usize) -> u64 {
        let (window, ms) = (self.window(tick), self.ms(tick));
        match self.random.random_range(0..12) {
            0 => window.start,
            1 => window.end - 1,
            2 | 3 => self.random.random_range(window.start..ms),
            4 | 5 => self.random.random_range(window),
            _ => ms + self.random.random_range(0..self.run_ms_max),
        }
    }

    fn draw_start(&mut self, tick: usize) -> Start {
        let start = Start::new(self.draw_time(tick), tick, self.schedule.clone());
        let end = match self.random.random_range(0..10) {
            0 => RunEnd::Death,
            1 | 2 => RunEnd::Failure,
            _ => RunEnd::Success,
        };
        Start { run_ms: self.random.random_range(0..self.run_ms_max), end, ..start }
    }

    fn start(&mut self, start: Start) {
        let good = (start.end == RunEnd::Success).then_some((start.at_ms, start.tick));
        if self.fleet.start(start) {
            self.good_starts.extend(good);
            self.count("starts", 1);
        }
    }

    /// Unless it runs or has just failed, a job is overdue exactly if cron's first time since the last success is missed.
    fn check_state(&mut self, tick: usize, at_ms: u64) {
        if !self.fleet.pass_until(at_ms) {
            return;
        }
        let runs = &self.fleet.runs;
        let (last, done) = (runs.last().unwrap(), runs.iter().rfind(|run| run.start.end == RunEnd::Success));
        let awaited = (done.unwrap().start.tick + 1..=tick).find(|tick| self.firings[*tick].is_by_cron);
        let expected: &[JobState] = match awaited {
            _ if last.ended_ms.is_none() => &[JobState::Running, JobState::Hanging],
            _ if last.start.end != RunEnd::Success => &[JobState::Failed],
            Some(awaited) if at_ms > self.deadline_ms(awaited) => &[JobState::Overdue],
            Some(_) | None => &[JobState::Done, JobState::Due],
        };
        let may_be_forgotten = awaited.is_some_and(|awaited| at_ms >= self.ms(awaited) + 30 * DAY_MS);
        let state = self.fleet.state();
        assert!(
            state.map_or(may_be_forgotten, |state| expected.contains(&state)),
            "{}: the state is wrong at {at_ms}: {state:?}, expected {expected:?} after {last:?}",
            self.name
        );
        self.count(if expected == [JobState::Overdue] { "looks when overdue" } else { "other looks" }, 1);
    }

    fn check_runs(&mut self) {
        let (name, runs) = (&self.name, &self.fleet.runs);
        for run in runs {
            let expected = self.firings[run.start.tick].time;
            assert!(
                run.scheduled == Some(expected),
                "{name}: a scheduled time is wrong: {run:?}, not {expected:?}"
            );
        }
        let retries = runs.windows(2).filter(|pair| pair[0].start.tick == pair[1].start.tick);
        for pair in retries.clone() {
            assert!(pair[0].start.end != RunEnd::Success, "{name}: a time is repeated: {pair:?}");
            let pause_ms = (self.gap_after_ms(pair[0].start.tick) / 10).min(10_000);
            assert!(
                pair[1].began_ms >= pair[0].ended_ms.unwrap() + pause_ms,
                "{name}: a pause is short: {pair:?}"
            );
        }
        assert!(runs.is_sorted_by_key(|run| run.start.tick), "{name}: a time runs after a later one");
        self.count("later attempts", retries.count());
    }

    fn check_successes(&mut self) {
        let (name, successes) = (&self.name, self.fleet.successes(self.firings.len()));
        let owed = self.good_starts.iter().filter(|(at_ms, tick)| self.has_time_to_run(*at_ms, *tick));
        let owed = BTreeSet::from_iter(owed.map(|(_, tick)| *tick));
        for tick in &owed {
            assert!(successes[*tick] == 1, "{name}: a time is lost: {:?}", self.firings[*tick]);
        }
        for (start, refusal) in &self.fleet.refusals {
            let is_done = matches!(refusal, AcquireRefusal::Job(JobRefusal::Done { .. }));
            assert!(
                (is_done && successes[start.tick] == 1) || matches!(refusal, AcquireRefusal::TimedOut(_)),
                "{name}: a start is wrongly refused: {start:?}, {refusal:?}"
            );
        }
        self.count("owed successes", owed.len());
        self.count("successes", successes[1..].iter().sum());
    }

    /// Whether a start's turn must come in its window, even behind a run of the last tick, and two failures with their pauses.
    fn has_time_to_run(&self, at_ms: u64, tick: usize) -> bool {
        let wait_ms = 3 * self.run_ms_max + 2 * (self.gap_after_ms(tick) / 10).min(MINUTE_MS);
        let mut turn_ms = at_ms + wait_ms;
        for outage in &self.outages[self.outages.partition_point(|outage| outage.end <= at_ms)..] {
            if outage.start > turn_ms {
                break;
            }
            turn_ms = outage.end + wait_ms;
        }
        turn_ms < self.window(tick).end
    }
}

/// Runs every calendar in every zone. One with more firings than `firings_max` gets only the days around each change of the clocks,
/// and around the end of February.
#[expect(clippy::print_stdout, reason = "the counts say how much was tested")]
fn run_all(firings_max: usize) {
    let expressions = CALENDARS.lines().filter_map(|line| line.split('#').next()).map(str::trim);
    let expressions = BTreeSet::from_iter(expressions.filter(|text| !text.is_empty()));
    assert!(expressions.len() >= 100, "there are only {} different expressions", expressions.len());
    let mut counts = Counts::new();
    for (zone_seed, zone) in (batch() * 10..).zip(ZONES) {
        let daemon = CronDaemon::in_zone(zone);
        let days = daemon.changes_ms(&YEAR).into_iter().chain([NEW_YEAR_MS + 59 * DAY_MS]);
        let days: Vec<_> = days.map(|ms| ms - DAY_MS..ms + DAY_MS).collect();
        for (seed, expression) in (zone_seed * 1_000..).zip(&expressions) {
            let (calendar, line) = (Calendar::from_log(expression, zone), CronLine::parse(expression));
            let firings = daemon.firings(&line, &YEAR);
            if firings.is_empty() {
                let found =
                    ParsedCalendar::parse(&calendar).and_then(|parsed| parsed.occurrence_at(YEAR.start));
                assert!(found.unwrap_err().to_string().contains("it never fires"), "{expression}");
            } else if firings.len() <= firings_max {
                *counts.entry("whole years").or_default() += 1;
                CalendarTrial::new(&calendar, firings, seed, &mut counts).run();
            } else {
                for within in &days {
                    CalendarTrial::new(&calendar, daemon.firings(&line, within), seed, &mut counts).run();
                }
            }
        }
    }
    println!("{} expressions: {counts:?}", expressions.len());
    assert!(
        2 * counts["owed successes"] > counts["firings"] && counts["looks when overdue"] > 0,
        "too little is judged"
    );
}

#[test]
fn real_calendars_succeed_once_for_each_time_of_cron() {
    run_all(1_500);
}

#[test]
#[ignore = "it takes minutes, so the nightly job runs it"]
fn even_the_most_frequent_calendars_do_so_for_a_whole_year() {
    run_all(usize::MAX);
}

/// One more host gets the new line each day.
#[test]
fn a_fleet_that_changes_its_schedule_host_by_host_repeats_no_run_and_skips_none_silently() {
    let daily = |hour: u64| (hour, Schedule::Calendar(Calendar::from_log(&format!("0 {hour} * * *"), "UTC")));
    let every = (5, Schedule::Every(DAY_MS));
    let mut random = Xoshiro256PlusPlus::seed_from_u64(batch());
    let changes = [(daily(5), daily(6)), (daily(5), daily(1)), (every.clone(), daily(5)), (daily(5), every)];
    for (old, new) in changes.iter().cycle().take(100) {
        let mut fleet = Fleet::new(NEW_YEAR_MS);
        for day in 0..2 * HOSTS {
            let start = |host| {
                let (hour, schedule) = if day > host { new } else { old };
                let at_ms =
                    NEW_YEAR_MS + day as u64 * DAY_MS + hour * HOUR_MS + random.random_range(0..MINUTE_MS);
                Start { run_ms: 20_000, ..Start::new(at_ms, day, schedule.clone()) }
            };
            let mut starts: Vec<_> = (0..HOSTS).map(start).collect();
            starts.sort_by_key(|start| start.at_ms);
            assert!(starts.into_iter().all(|start| fleet.start(start)));
        }

        assert_eq!(fleet.successes(2 * HOSTS), [1; 2 * HOSTS], "a day is lost or repeated: {old:?}, {new:?}");
        for (start, refusal) in &fleet.refusals {
            let is_other = start.options.schedule != fleet.runs[start.tick].start.options.schedule;
            let says_so = matches!(refusal, AcquireRefusal::Job(JobRefusal::OtherSchedule { .. }));
            assert_eq!(says_so, is_other, "a start is wrongly refused: {start:?}, {refusal:?}");
        }
    }
}
