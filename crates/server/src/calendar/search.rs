//! Finds the nearest time of an expression in a time zone, across changes of daylight saving.
//!
//! Time is divided into stretches with one offset from UTC. Within a stretch, local time runs evenly. All times are in seconds since
//! 1970, and *local* ones count as if the zone were UTC.

use super::expression::Expression;
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};
use std::ops::Range;

/// How far a search looks, which bounds its cost. Two leap days are at most eight years apart.
pub(super) const YEARS_MAX: i64 = 9;
const DAY: i64 = 86_400;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    Back,
}

/// Which times a search accepts. Around a change of daylight saving, other schedulers may start a job at a time at which cron doesn't.
/// A start counts for such a time, but a missing one is no fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Times {
    All,
    StartedByCron,
}

/// One time of a calendar.
#[derive(Clone, Copy)]
pub(super) struct CalendarTime {
    pub(super) second: i64,
    pub(super) offset_s: i32,
}

impl CalendarTime {
    pub(super) fn ms(self) -> u64 {
        self.second.unsigned_abs() * 1_000
    }
}

/// The time between two changes of a zone's offset.
struct Stretch {
    seconds: Range<i64>,
    offset_s: i32,
    /// How far the clocks were set ahead at its beginning; negative if they were set back.
    jump: i64,
}

impl Stretch {
    fn around(zone: &TimeZone, second: i64) -> Option<Self> {
        let offset_at = |second| Timestamp::from_second(second).ok().map(|at| zone.to_offset(at).seconds());
        let start = zone.preceding(Timestamp::from_second(second + 1).ok()?).next();
        let end = zone.following(Timestamp::from_second(second).ok()?).next();
        let start = start.map_or(0, |change| change.timestamp().as_second());
        let end = end.map_or(Timestamp::MAX, |change| change.timestamp()).as_second();
        let offset_s = offset_at(second)?;
        Some(Self { seconds: start..end, offset_s, jump: (offset_s - offset_at(start - 1)?).into() })
    }

    /// The first or the last time of the expression among these seconds of the stretch.
    fn find(
        &self,
        expression: &Expression,
        within: Range<i64>,
        direction: Direction,
        times: Times,
    ) -> Option<CalendarTime> {
        let (start, offset) = (self.seconds.start, i64::from(self.offset_s));
        let at = |second| CalendarTime { second, offset_s: self.offset_s };
        let (is_wild, has_every_hour) = (expression.is_wild, expression.has_every_hour());
        #[cfg(kunci_inject)]
        let is_wild = is_wild || kunci_core::injected::is(kunci_core::injected::Bug::JobRunsInBothHours);
        // A job at a fixed time has had the repeated local times already.
        let repeated_until = start - self.jump.min(0);
        let repeats = is_wild || (has_every_hour && times == Times::All);
        let first = if repeats { within.start } else { within.start.max(repeated_until) };
        let usual = find_local(expression, first + offset..within.end + offset, direction);
        // A skipped local time is due right after the gap, unless the job goes on every hour anyway. Cron makes up only fixed times.
        let after_gap = || {
            #[cfg(kunci_inject)]
            if kunci_core::injected::is(kunci_core::injected::Bug::JobLosesSkippedTime) {
                return None;
            }
            let is_made_up =
                within.contains(&start) && (!is_wild || (!has_every_hour && times == Times::All));
            let skipped = start + offset - self.jump..start + offset;
            is_made_up.then(|| find_local(expression, skipped, direction))?.map(|_| at(start))
        };
        match usual.map(|local| at(local - offset)) {
            Some(time) if direction == Direction::Back || time.second == start => Some(time),
            later => after_gap().or(later),
        }
    }
}

/// The nearest time of the expression from the second `from` on, that second included.
pub(super) fn find(
    expression: &Expression,
    zone: &TimeZone,
    from: i64,
    direction: Direction,
    times: Times,
) -> Option<CalendarTime> {
    let reach = YEARS_MAX * 366 * DAY;
    let mut rest =
        if direction == Direction::Forward { from..from + reach } else { (from - reach).max(0)..from + 1 };
    while !rest.is_empty() {
        let stretch =
            Stretch::around(zone, if direction == Direction::Forward { rest.start } else { rest.end - 1 })?;
        let within = rest.start.max(stretch.seconds.start)..rest.end.min(stretch.seconds.end);
        if within.is_empty() {
            break;
        }
        rest = if direction == Direction::Forward { within.end..rest.end } else { rest.start..within.start };
        if let Some(time) = stretch.find(expression, within, direction, times) {
            return Some(time);
        }
    }
    None
}

/// The first or the last local time of the expression in a range.
fn find_local(expression: &Expression, within: Range<i64>, direction: Direction) -> Option<i64> {
    let is_allowed = |day: &i64| {
        Timestamp::from_second(day * DAY)
            .is_ok_and(|at| expression.allows(Offset::UTC.to_datetime(at).date()))
    };
    let [hours, minutes, seconds] = &expression.clock;
    let within = &within;
    let days = (within.start.div_euclid(DAY)..=(within.end - 1).div_euclid(DAY)).filter(is_allowed);
    let mut times = days
        .flat_map(|day| beginnings(day * DAY, hours, 3_600, within))
        .flat_map(|hour| beginnings(hour, minutes, 60, within))
        .flat_map(|minute| beginnings(minute, seconds, 1, within));
    if direction == Direction::Forward { times.next() } else { times.next_back() }
}

/// When those hours, minutes or seconds after `base` begin that have a part in `within`.
fn beginnings(
    base: i64,
    values: &[u16],
    length: i64,
    within: &Range<i64>,
) -> impl DoubleEndedIterator<Item = i64> {
    let all = values.iter().map(move |value| base + i64::from(*value) * length);
    all.filter(move |begins| begins + length > within.start && *begins < within.end)
}
