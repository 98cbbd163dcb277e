//! Starts a job with a period by the schedules that people have, with run times, skewed clocks and an outage.
//!
//! A *tick* is one time of the schedule. The times of starts are drawn in periods since the first tick.

use super::fleet::{Fleet, RUN_MS_MAX, RunEnd, Start, job_name};
use super::{DAY_MS, HOUR_MS, MINUTE_MS, NEW_YEAR_MS, batch};
use jiff::civil::{Weekday, date};
use kunci_core::command::{Command, OpenResources};
use kunci_types::Schedule;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use std::ops::Range;

/// How many fleets each schedule gets.
const FLEETS: u64 = 100;
const TICKS: usize = 30;
/// The tick around which a schedule has its incident. The outage comes later.
const INCIDENT: usize = 10;

struct PeriodTrial {
    seed: u64,
    random: Xoshiro256PlusPlus,
    period_ms: u64,
    starts: Vec<Start>,
}

impl PeriodTrial {
    fn ms(&self, periods: f64) -> u64 {
        NEW_YEAR_MS.saturating_add_signed((periods * self.period_ms as f64) as i64)
    }

    /// Adds a start at any of these times.
    fn start(&mut self, tick: usize, within: Range<f64>) -> &mut Start {
        let at_ms = self.random.random_range(self.ms(within.start)..=self.ms(within.end));
        let run_ms = self.random.random_range(0..(self.period_ms / 20).min(RUN_MS_MAX));
        self.starts.push(Start { run_ms, ..Start::new(at_ms, tick, Schedule::Every(self.period_ms)) });
        self.starts.last_mut().unwrap()
    }

    /// Adds a start that comes this long after the tick of the incident.
    fn later_start(&mut self, tick: usize, after: Range<f64>) -> &mut Start {
        self.start(tick, INCIDENT as f64 + after.start..INCIDENT as f64 + after.end)
    }

    /// Adds the starts of a crontab whose ticks are `shift` away from their usual times. Skew and jitter together are up to five minutes,
    /// or a 32nd of the period.
    fn shifted_crontab(&mut self, hosts: usize, shift: impl Fn(usize) -> f64) {
        let jitter = (5 * MINUTE_MS).min(self.period_ms / 32) as f64 / self.period_ms as f64 / 2.0;
        for _ in 0..hosts {
            let skew = self.random.random_range(0.0..jitter);
            for tick in 0..TICKS {
                let at = tick as f64 + shift(tick) + skew;
                self.start(tick, at..at + jitter);
            }
        }
    }

    fn crontab(&mut self, hosts: usize) {
        self.shifted_crontab(hosts, |_| 0.0);
    }

    fn late_crontab(&mut self, hosts: usize, delay: f64) {
        for tick in (0..TICKS).cycle().take(hosts * TICKS) {
            self.start(tick, tick as f64..tick as f64 + delay);
        }
    }

    /// The runs of the incident's tick fail on two hosts, which leaves one attempt.
    fn failing_crontab(&mut self) {
        self.crontab(2);
        let failing = self.starts.iter_mut().filter(|start| start.tick == INCIDENT);
        failing.zip([RunEnd::Failure, RunEnd::Death]).for_each(|(start, end)| start.end = end);
    }

    fn give_terminals(&mut self, share: f64) {
        self.starts.iter_mut().for_each(|start| start.options.has_terminal = self.random.random_bool(share));
    }

    fn draw_outage(&mut self) -> Range<u64> {
        let (begins, length) = (self.random.random_range(15.0..22.0), self.random.random_range(0.0..4.0));
        self.ms(begins)..self.ms(begins + length)
    }

    /// Returns the fleet, and for each tick whether a start that would succeed has reached a leader.
    fn run(&mut self, outage: Option<Range<u64>>) -> (Fleet, [bool; TICKS]) {
        self.starts.sort_by_key(|start| start.at_ms);
        let (mut fleet, mut is_started) = (Fleet::new(self.starts[0].at_ms), [false; TICKS]);
        fleet.outages.extend(outage);
        for start in &self.starts {
            is_started[start.tick] |= fleet.start(start.clone()) && start.end == RunEnd::Success;
        }
        (fleet, is_started)
    }
}

fn trials(period_ms: Option<u64>) -> impl Iterator<Item = PeriodTrial> {
    (batch() * FLEETS..(batch() + 1) * FLEETS).map(move |seed| {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let any_ms = [20_000, MINUTE_MS, HOUR_MS, 6 * HOUR_MS, DAY_MS][random.random_range(0..5)];
        PeriodTrial { seed, random, period_ms: period_ms.unwrap_or(any_ms), starts: Vec::new() }
    })
}

/// Checks that each tick with a start has one success. Without a period, each fleet draws one.
#[track_caller]
fn expect_one_run_each(period_ms: Option<u64>, add_starts: impl Fn(&mut PeriodTrial)) {
    for mut trial in trials(period_ms) {
        add_starts(&mut trial);
        let outage = trial.draw_outage();
        let (fleet, is_started) = trial.run(Some(outage));
        assert_eq!(
            fleet.successes(TICKS),
            is_started.map(usize::from),
            "seed {}: a tick is lost or repeated",
            trial.seed
        );
    }
}

#[test]
fn a_crontab_runs_at_each_of_its_times_also_if_it_rests_at_weekends() {
    expect_one_run_each(None, |trial| trial.crontab(3));
    expect_one_run_each(Some(DAY_MS), |trial| trial.shifted_crontab(3, |tick| (tick / 5 * 2) as f64));
}

/// Daylight saving moves it by an hour, and the last case is a change from 05:00 to 01:00.
#[test]
fn a_crontab_whose_times_move_loses_no_run() {
    for (period, hours) in [(24, 1), (6, 1), (3, 1), (24, 4)] {
        let shift = |tick| if (5..INCIDENT).contains(&tick) { -(hours as f64) / period as f64 } else { 0.0 };
        expect_one_run_each(Some(period * HOUR_MS), |trial| trial.shifted_crontab(3, shift));
    }
}

#[test]
fn first_mondays_run_with_a_period_of_30_days() {
    let shift = |tick: usize| {
        let month = date(2027 + tick as i16 / 12, 1 + tick as i8 % 12, 1);
        let monday = month.nth_weekday_of_month(1, Weekday::Monday).unwrap();
        f64::from((monday - date(2027, 1, 1)).get_days()) / 30.0 - tick as f64
    };
    expect_one_run_each(Some(30 * DAY_MS), |trial| trial.shifted_crontab(1, shift));
}

#[test]
fn starts_that_are_up_to_half_a_period_late_lose_and_repeat_nothing() {
    expect_one_run_each(None, |trial| trial.late_crontab(1, 0.4));
    expect_one_run_each(None, |trial| trial.late_crontab(2, 0.499));
}

/// In the second case, a job of 03:58 starts at 14:07, at 15:18 and at 03:57.
#[test]
fn two_late_periods_do_not_cost_the_next_punctual_one() {
    for (period_ms, delays) in [(None, [0.25, 0.25, 0.0]), (Some(DAY_MS), [0.423, 0.472, -0.001])] {
        let shift = |tick: usize| *delays.get(tick.wrapping_sub(INCIDENT)).unwrap_or(&0.0);
        expect_one_run_each(period_ms, |trial| trial.shifted_crontab(3, shift));
    }
}

#[test]
fn a_test_on_a_terminal_costs_no_scheduled_run() {
    expect_one_run_each(None, |trial| {
        trial.crontab(3);
        trial.starts.retain(|start| start.tick > 0);
        trial.start(0, 0.01..0.96).options.has_terminal = true;
        trial.later_start(INCIDENT, 0.01..0.96).options.has_terminal = true;
    });
}

#[test]
fn the_repair_of_a_failure_costs_no_scheduled_run() {
    for (latest, has_terminal) in [(0.96, true), (0.87, false)] {
        expect_one_run_each(None, |trial| {
            trial.failing_crontab();
            trial.later_start(INCIDENT, 0.04..latest).options.has_terminal = has_terminal;
        });
    }
}

#[test]
fn missed_runs_are_made_up_once_on_a_terminal() {
    expect_one_run_each(None, |trial| {
        trial.crontab(3);
        let missed = trial.random.random_range(INCIDENT - 2..=INCIDENT)..=INCIDENT;
        trial.starts.retain(|start| !missed.contains(&start.tick));
        for _ in 0..2 {
            trial.later_start(INCIDENT, 0.01..0.87).options.has_terminal = true;
        }
    });
}

#[test]
fn a_crontab_may_have_a_terminal_on_all_or_some_hosts() {
    for share in [1.0, 0.5] {
        expect_one_run_each(None, |trial| {
            trial.crontab(3);
            trial.give_terminals(share);
        });
    }
    expect_one_run_each(None, |trial| {
        trial.late_crontab(1, 0.4);
        trial.give_terminals(1.0);
    });
}

#[test]
fn an_extra_start_by_a_program_counts_for_the_nearer_scheduled_time() {
    for (tick, after) in [(INCIDENT, 0.01..0.49), (INCIDENT + 1, 0.54..0.99)] {
        expect_one_run_each(None, |trial| {
            trial.crontab(3);
            trial.later_start(tick, after.clone());
        });
    }
}

#[test]
fn clocks_that_jump_ahead_and_back_cost_no_run() {
    expect_one_run_each(None, |trial| {
        trial.crontab(1);
        let ahead_ms = trial.random.random_range(0..trial.period_ms) * [1, 3, 1_000][trial.seed as usize % 3];
        trial.starts[5..INCIDENT].iter_mut().for_each(|start| start.ahead_ms = ahead_ms);
    });
}

/// The job is of 05:00. It is first tested at 16:58, and on the fourth day it is opened and run again at 02:30.
#[test]
fn runs_by_hand_raise_no_alarm() {
    const BY_HAND: [u64; 2] = [16 * 60 + 58, 3 * 1_440 + 2 * 60 + 30];
    // From a Monday on, since no job is overdue at its first weekend.
    let monday_ms = NEW_YEAR_MS + 3 * DAY_MS;
    let (mut fleet, mut starts) = (Fleet::new(monday_ms), 0);
    for minute in BY_HAND[0]..6 * 1_440 {
        let mut start = Start::new(monday_ms + minute * MINUTE_MS, starts, Schedule::Every(DAY_MS));
        start.options.has_terminal = BY_HAND.contains(&minute);
        fleet.pass_until(start.at_ms);
        if minute == BY_HAND[1] {
            fleet.apply(Some(Command::Open(OpenResources::Resource(job_name()))));
        }
        if start.options.has_terminal || minute % 1_440 == 5 * 60 {
            starts += usize::from(fleet.start(start));
        }
        assert!(!fleet.state().unwrap().needs_attention(), "{:?} in minute {minute}", fleet.state());
    }
    assert_eq!(fleet.successes(starts), [1; 7]);
}

/// Timers that are half a period apart leave two quiet halves, so they may run the job twice in a period.
#[test]
fn interval_timers_together_keep_the_rate_of_one_and_make_no_burst_after_an_outage() {
    const JITTER: f64 = 0.02;
    for (hosts, mut trial) in
        [1, 2, 3, 5, 20].into_iter().flat_map(|hosts| trials(None).map(move |one| (hosts, one)))
    {
        let mut phases: Vec<f64> = (0..hosts).map(|_| trial.random.random_range(0.0..1.0)).collect();
        for (tick, phase) in (0..TICKS).flat_map(|tick| phases.iter().map(move |phase| (tick, phase))) {
            trial.start(tick, tick as f64 + phase..tick as f64 + phase + JITTER);
        }
        phases.sort_by(f64::total_cmp);
        phases.push(phases[0] + 1.0);
        let quiet_halves = phases.windows(2).filter(|pair| pair[1] - pair[0] + JITTER > 0.5).count();
        let (name, outage) = (format!("seed {}, {hosts} timers", trial.seed), trial.draw_outage());

        let [usual, interrupted] = [None, Some(outage.clone())].map(|outage| trial.run(outage).0.runs);

        let expected = TICKS..=quiet_halves.max(1) * TICKS + 1;
        assert!(expected.contains(&usual.len()), "{name}: {} runs, expected {expected:?}", usual.len());
        for pair in usual.windows(2).chain(interrupted.windows(2)) {
            assert!(pair[1].began_ms - pair[0].began_ms >= trial.period_ms / 2, "{name}: a burst: {pair:?}");
        }
        let next = interrupted.iter().find(|run| run.began_ms >= outage.end).unwrap();
        assert!(next.began_ms < outage.end + 2 * trial.period_ms, "{name}: {next:?} after {outage:?}");
    }
}
