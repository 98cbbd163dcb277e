//! Where a job's periods begin at feature level 9, which learns that from the starts. Stored logs are replayed by this rule, and a
//! cluster follows it until its level is raised.

use super::period::EARLY;
use super::{Job, JobStart, Period};
use kunci_types::{ClusterTime, Revision};

impl Job {
    /// Takes a further start, which may begin a period.
    pub(crate) fn take_start_at_level_9(&mut self, start: &JobStart, now: ClusterTime, revision: Revision) {
        let (schedule, at_ms) = (&start.options.schedule, start.time_of_day_ms);
        let length_ms = schedule.every_ms().or(schedule.at_least_ms()).unwrap_or_default();
        let earlier_max = self.attempts_bound().filter(|_| schedule.every_ms().is_some());
        self.take_length(schedule, length_ms);
        self.attempts_max = start.options.attempts;
        let back_ms = self.time_of_day_ms(now).saturating_sub(at_ms);
        if back_ms > length_ms / Period::TOLERANCE {
            (self.period, self.seen) = (self.period.earlier_by(back_ms), (now, at_ms));
        }
        if at_ms >= self.opens_at_ms() {
            self.begin_period(learnt(self.period, at_ms, length_ms), revision);
        } else if let Some(earlier) = earlier_max {
            self.attempts_max = self.attempts_max.min(earlier);
        }
        if !self.is_done {
            self.seen = (now, at_ms);
            self.keep_longer();
        }
    }
}

/// The period after `last` that a start at this time begins. The due time follows two periods that have begun equally late.
fn learnt(last: Period, at_ms: u64, period_ms: u64) -> Period {
    let (next, tolerance_ms) =
        (last.on_grid(at_ms, period_ms, period_ms / EARLY), period_ms / Period::TOLERANCE);
    // The border makes room for a start that comes a period after this one.
    let room_ms = next.due_ms.saturating_add(tolerance_ms).saturating_sub(at_ms.saturating_add(period_ms));
    let next = Period { early_ms: room_ms.max(last.early_ms).min(period_ms / EARLY * 2), ..next };
    let shift_ms = at_ms.saturating_sub(last.began_ms) % period_ms;
    let is_equal = shift_ms.min(period_ms - shift_ms) <= tolerance_ms;
    let is_late = last.late_ms(period_ms).max(next.late_ms(period_ms)) > tolerance_ms;
    if is_equal && is_late { Period::first(at_ms, period_ms) } else { next }
}
