//! Finds the times of a crontab's line as a cron daemon does: it wakes every minute, and compares the local time with the fields.
//!
//! It shares only the zones' database with the server. At a change of daylight saving it does what the main loop of cronie does.

use super::{DAY_MS, MINUTE_MS, NEW_YEAR_MS};
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZoneDatabase};
use kunci_core::job::ScheduledTime;
use std::ops::Range;

const MONTHS: &str = "jan feb mar apr may jun jul aug sep oct nov dec";
const WEEKDAYS: &str = "sun mon tue wed thu fri sat";

pub(super) struct CronLine {
    /// One bit for each allowed minute, hour, day, month and day of the week.
    fields: [u64; 5],
    /// Whether the minute or the hour begins with `*`. Such a job goes by whatever the clock shows.
    is_wild: bool,
    needs_both_days: bool,
}

impl CronLine {
    pub(super) fn parse(text: &str) -> Self {
        let text = match text {
            "@hourly" => "0 * * * *",
            "@daily" => "0 0 * * *",
            "@weekly" => "0 0 * * 0",
            "@monthly" => "0 0 1 * *",
            "@yearly" => "0 0 1 1 *",
            _ => text,
        };
        let [minute, hour, day, month, weekday] = text.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let weekdays = values(weekday.trim_start_matches('+'), 0, 7, WEEKDAYS);
        Self {
            fields: [
                values(minute, 0, 59, ""),
                values(hour, 0, 23, ""),
                values(day, 1, 31, ""),
                values(month, 1, 12, MONTHS),
                weekdays | weekdays >> 7,
            ],
            is_wild: minute.starts_with('*') || hour.starts_with('*'),
            needs_both_days: day.starts_with('*') || weekday.starts_with(['*', '+']),
        }
    }

    fn firing_at(&self, minute: &LocalMinute) -> Option<Firing> {
        let has = |field: usize| self.fields[field] >> minute.fields[field] & 1 == 1;
        if !(has(0)
            && has(1)
            && has(3)
            && if self.needs_both_days { has(2) && has(4) } else { has(2) || has(4) })
        {
            return None;
        }
        let has_every_hour = self.fields[1].count_ones() == 24;
        let (is_by_cron, is_promised) = match minute.kind {
            MinuteKind::Usual => (true, true),
            MinuteKind::Skipped => (!self.is_wild, !has_every_hour),
            MinuteKind::Repeated => (self.is_wild, has_every_hour),
        };
        (is_by_cron || is_promised).then_some(Firing { time: minute.seen_at, is_by_cron })
    }
}

/// The bits of a field. `names` are those of the values from `first` on.
fn values(field: &str, first: usize, last: usize, names: &str) -> u64 {
    let number = |text: &str| {
        let place = names.split(' ').position(|name| name.eq_ignore_ascii_case(text));
        place.map_or_else(|| text.parse().unwrap(), |place| first + place)
    };
    let of_part = |part: &str| {
        let (range, step) = part.split_once('/').unwrap_or((part, "1"));
        let (from, to) = range.split_once('-').unwrap_or((range, range));
        let range = if range == "*" { first..=last } else { number(from)..=number(to) };
        range.step_by(step.parse().unwrap())
    };
    field.split(',').flat_map(of_part).fold(0, |bits, value| bits | 1 << value)
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Firing {
    pub(super) time: ScheduledTime,
    /// The manual promises a few times around a change at which only other schedulers start a job.
    pub(super) is_by_cron: bool,
}

#[derive(Clone, Copy)]
enum MinuteKind {
    Usual,
    /// The clock has jumped over it.
    Skipped,
    /// The clock shows it for the second time.
    Repeated,
}

struct LocalMinute {
    /// When the daemon looks at it.
    seen_at: ScheduledTime,
    fields: [u8; 5],
    kind: MinuteKind,
}

/// Every local minute that a daemon looks at from 2026 to 2029, so that even a yearly job has times before and after 2027.
pub(super) struct CronDaemon(Vec<LocalMinute>);

impl CronDaemon {
    pub(super) fn in_zone(name: &str) -> Self {
        let zone = TimeZoneDatabase::bundled().get(name).unwrap();
        let (mut minutes, mut reached) = (Vec::new(), None);
        for ms in (NEW_YEAR_MS - 366 * DAY_MS..NEW_YEAR_MS + 1_098 * DAY_MS).step_by(MINUTE_MS as usize) {
            let offset_s = zone.to_offset(Timestamp::from_millisecond(ms.cast_signed()).unwrap()).seconds();
            let mut look_at = |local: i64, kind| {
                let at = Offset::UTC.to_datetime(Timestamp::from_second(local * 60).unwrap());
                let fields =
                    [at.minute(), at.hour(), at.day(), at.month(), at.weekday().to_sunday_zero_offset()];
                let seen_at = ScheduledTime { ms, offset_s };
                minutes.push(LocalMinute { seen_at, fields: fields.map(i8::unsigned_abs), kind });
            };
            let local = (ms / MINUTE_MS).cast_signed() + i64::from(offset_s / 60);
            let last = reached.unwrap_or(local - 1);
            look_at(local, if local > last { MinuteKind::Usual } else { MinuteKind::Repeated });
            (last + 1..local).for_each(|skipped| look_at(skipped, MinuteKind::Skipped));
            reached = Some(last.max(local));
        }
        Self(minutes)
    }

    /// When the zone's offset changes within these times.
    pub(super) fn changes_ms(&self, within: &Range<u64>) -> Vec<u64> {
        let changes = self.0.windows(2).filter(|pair| pair[0].seen_at.offset_s != pair[1].seen_at.offset_s);
        changes.map(|pair| pair[1].seen_at.ms).filter(|ms| within.contains(ms)).collect()
    }

    /// The firings within these times, with the one before them and the two after them.
    pub(super) fn firings(&self, line: &CronLine, within: &Range<u64>) -> Vec<Firing> {
        let [first, end] =
            [within.start, within.end].map(|ms| self.0.partition_point(|one| one.seen_at.ms < ms));
        let among = |places: Range<usize>| self.0[places].iter().filter_map(|minute| line.firing_at(minute));
        let mut firings = Vec::from_iter(among(0..first).next_back());
        firings.extend(among(first..end).chain(among(end..self.0.len()).take(2)));
        // Of the minutes that are looked at together, the usual one comes first.
        firings.dedup_by_key(|firing| firing.time);
        firings
    }
}
