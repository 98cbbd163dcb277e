//! When a job that has no run needs attention. A calendar says that exactly. A job with a period may run only on weekdays, and must
//! then page nobody at the weekend.

use super::{DAY_MS, HOUR_MS, Job, Occurrence, Period};
use core::ops::{Range, RangeInclusive};

const WEEK_MS: u64 = 7 * DAY_MS;
/// From Saturday 11:00 to Sunday 11:00 UTC it is weekend in nearly every time zone. 1970 began on a Thursday.
const WEEKEND_EVERYWHERE: Range<u64> = 59 * HOUR_MS..83 * HOUR_MS;
/// From Friday 11:00 to Monday 11:00 UTC it is weekend in one of them.
const WEEKEND_SOMEWHERE: Range<u64> = 35 * HOUR_MS..107 * HOUR_MS;
/// The periods that a schedule for weekdays can have.
const OF_WEEKDAYS: RangeInclusive<u64> = 60_000..=DAY_MS;

impl Job {
    /// Notes a period that has just begun, if it shows that the job runs at weekends. A run by hand doesn't.
    pub(super) fn note_weekend(&mut self, period_ms: u64) {
        let is_on_schedule = self.period.late_ms(period_ms) <= period_ms / Period::TOLERANCE;
        if is_on_schedule && WEEKEND_EVERYWHERE.contains(&(self.period.began_ms % WEEK_MS)) {
            self.weekend_ms = self.period.began_ms;
        }
    }

    /// Whether a job that has no run should have had one by this time.
    pub(crate) fn is_overdue(&self, at_ms: u64) -> bool {
        if let Some(occurrence) = self.occurrence {
            return at_ms > occurrence.overdue_ms || self.has_missed(occurrence, at_ms);
        }
        self.is_kept_from_running(at_ms) || self.overdue_at_ms().is_some_and(|overdue_ms| at_ms > overdue_ms)
    }

    /// Whether starts have come for a scheduled time, and another holder has kept them from running for too long.
    fn has_missed(&self, occurrence: Occurrence, at_ms: u64) -> bool {
        let Occurrence { previous_ms, scheduled, .. } = occurrence;
        let last_ms =
            self.last_success.as_ref().map(|last| last.run.scheduled.map_or(last.ended_ms, |time| time.ms));
        let patience_ms =
            Occurrence::patience_ms(scheduled.ms.saturating_sub(previous_ms).min(self.gap_ms()));
        let is_late = at_ms > scheduled.ms.saturating_add(patience_ms);
        !self.is_done
            && last_ms.is_none_or(|last_ms| last_ms < previous_ms || (last_ms < scheduled.ms && is_late))
    }

    /// Starts move the due time on even if an ordinary lock is in their way, so only the last success shows that.
    fn is_kept_from_running(&self, at_ms: u64) -> bool {
        let Some(period_ms) = self.schedule.every_ms().filter(|_| !self.is_done) else { return false };
        self.last_success
            .as_ref()
            .is_none_or(|last| at_ms.saturating_sub(last.ended_ms) > period_ms + period_ms / 2)
    }

    /// Half a period after the first start that must not be missing. `None` for a job without a period.
    fn overdue_at_ms(&self) -> Option<u64> {
        let (period_ms, due_ms) = (self.schedule.every_ms()?, self.period.due_ms);
        let in_week_ms = due_ms % WEEK_MS;
        let may_rest = OF_WEEKDAYS.contains(&period_ms)
            && WEEKEND_SOMEWHERE.contains(&in_week_ms)
            && due_ms.saturating_sub(self.weekend_ms) > WEEK_MS + DAY_MS;
        let rest_ms =
            if may_rest { (WEEKEND_SOMEWHERE.end - in_week_ms).next_multiple_of(period_ms) } else { 0 };
        Some(due_ms.saturating_add(rest_ms).saturating_add(period_ms / 2))
    }
}
