//! Evaluates the calendars of jobs: which scheduled time a start stands for, and which times lie around it.
//!
//! The leader writes the result into the start's command, so replicas need neither an expression nor a time zone.

mod expression;
mod search;
#[cfg(test)]
mod tests;

use expression::Expression;
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};
use kunci_core::job::{Occurrence, ScheduledTime};
use kunci_types::{Calendar, Quoted};
use search::{CalendarTime, Direction, Times};

/// A host's clock may be ahead by this much, or by a quarter of the gap before a scheduled time if that is less.
const EARLY_MS_MAX: u64 = 5 * 60_000;

/// Why a calendar can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct BadCalendar {
    /// `cron` or `tz`.
    pub field: &'static str,
    text: String,
}

/// A calendar whose expression and zone are understood.
#[derive(Clone, Debug)]
pub struct ParsedCalendar {
    expression: Expression,
    zone: TimeZone,
}

impl ParsedCalendar {
    /// # Errors
    /// When the expression or the zone is unknown. The error says what to write instead.
    pub fn parse(calendar: &Calendar) -> Result<Self, BadCalendar> {
        let expression = Expression::parse(calendar.cron()).map_err(|why| bad_cron(calendar.cron(), &why))?;
        let zone = TimeZoneDatabase::bundled().get(calendar.tz()).ok().filter(|zone| !zone.is_unknown());
        let zone = zone.ok_or_else(|| BadCalendar {
            field: "tz",
            text: format!(
                "the time zone {} is unknown: expected a name of the IANA database, such as Europe/Berlin or UTC",
                Quoted(calendar.tz())
            ),
        })?;
        Ok(Self { expression, zone })
    }

    /// What a start at this time stands for: the latest scheduled time that has come, or the next one if that is about to come.
    ///
    /// # Errors
    /// When the calendar has no time in the years around `at_ms`.
    pub fn occurrence_at(&self, at_ms: u64) -> Result<Occurrence, BadCalendar> {
        let latest = self.latest_at(at_ms)?;
        #[cfg(kunci_inject)]
        if kunci_core::injected::is(kunci_core::injected::Bug::JobAllowsNoSkew) {
            return Ok(latest);
        }
        if at_ms < latest.ends_ms { Ok(latest) } else { self.latest_at(latest.next_ms) }
    }

    /// The latest scheduled time that has come by `at_ms`.
    ///
    /// # Errors
    /// As [`Self::occurrence_at`].
    pub fn latest_at(&self, at_ms: u64) -> Result<Occurrence, BadCalendar> {
        let find = |from: i64, direction, times| {
            search::find(&self.expression, &self.zone, from, direction, times).ok_or_else(|| {
                let why = format!(
                    "it never fires, or less than once in {} years: check that its months have its days",
                    search::YEARS_MAX
                );
                bad_cron(self.expression.text(), &why)
            })
        };
        let before = |time: CalendarTime| find(time.second - 1, Direction::Back, Times::All);
        let after = |time: CalendarTime| find(time.second + 1, Direction::Forward, Times::All);
        let scheduled = find((at_ms / 1_000).cast_signed(), Direction::Back, Times::All)?;
        let (previous, next) = (before(scheduled)?, after(scheduled)?);
        let expected = find(next.second, Direction::Forward, Times::StartedByCron)?;
        let before_expected = if expected.second == next.second { scheduled } else { before(expected)? };
        let gap_ms = (expected.ms() - before_expected.ms()).min(after(expected)?.ms() - expected.ms());
        Ok(Occurrence {
            previous_ms: previous.ms(),
            scheduled: ScheduledTime { ms: scheduled.ms(), offset_s: scheduled.offset_s },
            ends_ms: next.ms() - ((next.ms() - scheduled.ms()) / 4).min(EARLY_MS_MAX),
            next_ms: next.ms(),
            overdue_ms: expected.ms() + Occurrence::patience_ms(gap_ms),
            pattern: self.expression.pattern(),
        })
    }
}

fn bad_cron(cron: &str, why: &str) -> BadCalendar {
    BadCalendar { field: "cron", text: format!("the cron expression {} can't be used: {why}", Quoted(cron)) }
}

/// A scheduled time in RFC 3339, with the offset of its zone, so that its first ten characters are its local date.
pub fn text_of(time: ScheduledTime) -> String {
    let at = Timestamp::from_millisecond(time.ms.cast_signed()).unwrap_or(Timestamp::MAX);
    match Offset::from_seconds(time.offset_s) {
        Ok(offset) if !offset.is_zero() => at.display_with_offset(offset).to_string(),
        Ok(_) | Err(_) => at.to_string(),
    }
}
