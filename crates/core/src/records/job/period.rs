//! Where a job's periods begin. The starts themselves show that, so one rule serves crontabs and interval timers.
//!
//! Slots of the calendar would run a crontab at a slot's border twice or not at all. A period from the last success would let a run
//! by hand in the evening cost the next morning's.

/// A start may come this part of a period early: an eighth.
const EARLY: u64 = 8;

/// The current period of a job. All times are in ms since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Period {
    /// Its first start.
    pub(crate) began_ms: u64,
    /// When the next period is due.
    pub(crate) due_ms: u64,
    /// How long before that a start may come. It is more than usual once a schedule has come near that border.
    pub(crate) early_ms: u64,
}

impl Period {
    /// Times that differ by this part of a period count as equal: a sixteenth, which for a day is more than daylight saving.
    pub(crate) const TOLERANCE: u64 = 16;

    pub(crate) fn first(at_ms: u64, period_ms: u64) -> Self {
        Self { began_ms: at_ms, due_ms: at_ms.saturating_add(period_ms), early_ms: period_ms / EARLY }
    }

    pub(super) fn earlier_by(self, ms: u64) -> Self {
        Self { began_ms: self.began_ms.saturating_sub(ms), due_ms: self.due_ms.saturating_sub(ms), ..self }
    }

    /// From when a start begins the next period.
    pub(super) fn opens_at_ms(self, period_ms: u64) -> u64 {
        // Hosts that start on both sides of the border don't begin two periods.
        self.due_ms.saturating_sub(self.early_ms).max(self.began_ms.saturating_add(period_ms / EARLY))
    }

    /// The period that a start at this time begins.
    pub(super) fn next(self, at_ms: u64, period_ms: u64) -> Self {
        let missed = at_ms.saturating_add(period_ms / EARLY).saturating_sub(self.due_ms) / period_ms;
        #[cfg(kunci_inject)]
        let missed = if crate::injected::is(crate::injected::Bug::JobCatchesUp) { 0 } else { missed };
        let due_ms = self.due_ms.saturating_add(missed * period_ms).saturating_add(period_ms);
        let tolerance_ms = period_ms / Self::TOLERANCE;
        // A schedule that lies at the border must not fall on the other side of it by chance. So the border makes room for a start
        // that comes a period after this one, and stays there, in case that start is late.
        let room_ms = due_ms.saturating_add(tolerance_ms).saturating_sub(at_ms.saturating_add(period_ms));
        let early_ms = room_ms.max(self.early_ms).min(period_ms / EARLY * 2);
        let next = Self { began_ms: at_ms, due_ms, early_ms };
        let shift_ms = at_ms.saturating_sub(self.began_ms) % period_ms;
        let is_equal = shift_ms.min(period_ms - shift_ms) <= tolerance_ms;
        // Early starts move nothing, or many interval timers together would shorten the period.
        let is_late = self.late_ms(period_ms).max(next.late_ms(period_ms)) > tolerance_ms;
        #[cfg(kunci_inject)]
        let (is_equal, is_late) = if crate::injected::is(crate::injected::Bug::JobPeriodFromLastStart) {
            (true, true)
        } else {
            (is_equal, is_late)
        };
        if is_equal && is_late { Self::first(at_ms, period_ms) } else { next }
    }

    /// How late its first start was; 0 if that was early.
    pub(super) fn late_ms(self, period_ms: u64) -> u64 {
        self.began_ms.saturating_add(period_ms).saturating_sub(self.due_ms)
    }
}
