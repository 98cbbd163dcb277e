//! Decides whether a start begins a job's next period, or belongs to the current one.
//!
//! Nothing is learnt from the starts. A calendar says which time a start stands for. With a period alone, a start after a quiet
//! half period begins anew, which follows a crontab wherever it goes. Many interval timers leave no such pause, so otherwise the due
//! time moves on by whole periods, which keeps them at the rate of one.

use super::start::usual_gap_ms;
use super::{Job, JobStart, Occurrence};
use kunci_types::{ClusterTime, JobOptions, Revision, Schedule};

/// A start may come this part of a period early: an eighth.
pub(super) const EARLY: u64 = 8;
/// The most by which the clocks of two hosts are expected to differ.
const SKEW_MS_MAX: u64 = 5 * 60_000;

/// The current period of a job. All times are in ms since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Period {
    /// Its scheduled time, or else its first start.
    pub(crate) began_ms: u64,
    /// When the next period is due.
    pub(crate) due_ms: u64,
    /// How long before that a start may come.
    pub(crate) early_ms: u64,
}

/// What a job remembers of its starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastStart {
    /// In ms since 1970.
    pub(crate) at_ms: u64,
    /// Whether all starts so far had a terminal. They may be tests by hand, or come from a crontab with `docker run -t`.
    pub(crate) only_terminals: bool,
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

    /// The period that a start at this time begins, if the due time moves on by whole periods and the start may be `early_ms` early.
    pub(super) fn on_grid(self, at_ms: u64, period_ms: u64, early_ms: u64) -> Self {
        let missed = at_ms.saturating_add(early_ms).saturating_sub(self.due_ms) / period_ms;
        #[cfg(kunci_inject)]
        let missed = if crate::injected::is(crate::injected::Bug::JobCatchesUp) { 0 } else { missed };
        let due_ms = self.due_ms.saturating_add(missed * period_ms).saturating_add(period_ms);
        Self { due_ms, ..Self::first(at_ms, period_ms) }
    }

    /// How late its first start was; 0 if that was early.
    pub(super) fn late_ms(self, period_ms: u64) -> u64 {
        self.began_ms.saturating_add(period_ms).saturating_sub(self.due_ms)
    }
}

/// By how much the starts of hosts that mean the same moment may differ, if their schedule has this gap.
fn skew_ms(gap_ms: u64) -> u64 {
    (gap_ms / 32).min(SKEW_MS_MAX)
}

impl Job {
    /// Tells the record the time of day at `now`.
    pub(crate) fn see_time(&mut self, now: ClusterTime, at_ms: u64) {
        // Cluster time never runs ahead of real time, so the time of day has gone back by this much. A period that counts from a
        // start goes back with it.
        let back_ms = self.time_of_day_ms(now).saturating_sub(at_ms);
        #[cfg(kunci_inject)]
        let back_ms = if crate::injected::is(crate::injected::Bug::JobWaitsForClock) { 0 } else { back_ms };
        if self.occurrence.is_none() && back_ms > self.gap_ms() / Period::TOLERANCE {
            self.period = self.period.earlier_by(back_ms);
            self.last_start.iter_mut().for_each(|last| last.at_ms = last.at_ms.saturating_sub(back_ms));
        }
        self.seen = (now, at_ms);
    }

    /// Takes a further start at the time that the record has last seen. It may begin a period.
    pub(crate) fn take_start(&mut self, start: &JobStart, revision: Revision) {
        let (JobOptions { schedule, attempts, retry_after_ms, is_again, has_terminal }, at_ms) =
            (&start.options, self.seen.1);
        if let (Schedule::AtLeast(_), Schedule::AtLeast(ms), false) = (&self.schedule, schedule, is_again) {
            // Such a job has no schedule that could differ, so the newest time counts.
            self.take_length(schedule, *ms);
        }
        let next = self.period_begun_by(start, at_ms);
        if next.is_some() || !self.is_by_hand(start) {
            let only_terminals = *has_terminal && self.last_start.is_none_or(|last| last.only_terminals);
            self.last_start = Some(LastStart { at_ms, only_terminals });
        }
        if let Some(period) = next {
            if !self.has_schedule_of(start) {
                self.period = period;
            }
            (self.schedule, self.occurrence) = (schedule.clone(), start.occurrence);
            self.attempts_max = *attempts;
            self.begin_period(period, revision);
        }
        if !is_again {
            (self.attempts_max, self.retry_after_ms) = (self.attempts_max.min(*attempts), *retry_after_ms);
        }
        if !self.is_done {
            self.keep_longer();
        }
    }

    /// Gives the current period the length of another schedule.
    pub(super) fn take_length(&mut self, schedule: &Schedule, ms: u64) {
        if self.schedule.every_ms().or(self.schedule.at_least_ms()) != Some(ms) {
            self.period = Period::first(self.period.began_ms, ms);
        }
        self.schedule = schedule.clone();
    }

    pub(super) fn begin_period(&mut self, period: Period, revision: Revision) {
        // Only after the time of day has gone back can a run be for the scheduled time of a new period.
        let scheduled_ms = self.occurrence.map(|occurrence| occurrence.scheduled.ms);
        (self.is_done, self.attempts) = (scheduled_ms.is_some_and(|ms| self.has_success_for(ms)), 0);
        if self.schedule.at_least_ms().is_none() {
            (self.period, self.period_revision) = (period, revision);
            if let Some(current) = &mut self.run {
                current.is_outdated = !scheduled_ms.is_some_and(|ms| current.run.is_for(ms));
            }
        }
        if let Some(period_ms) = self.schedule.every_ms() {
            self.note_weekend(period_ms);
        }
    }

    /// From when a start on schedule begins the next period.
    pub(crate) fn opens_at_ms(&self) -> u64 {
        let Period { began_ms, due_ms, early_ms } = self.period;
        match self.schedule {
            Schedule::AtLeast(_) => due_ms,
            // At level 9, hosts that start on both sides of the border don't begin two periods.
            Schedule::Every(period_ms) if self.last_start.is_none() => {
                due_ms.saturating_sub(early_ms).max(began_ms.saturating_add(period_ms / EARLY))
            }
            Schedule::Calendar(_) | Schedule::Every(_) => due_ms.saturating_sub(early_ms),
        }
    }

    /// The time from this period's start to the next one's, in ms.
    pub(super) fn gap_ms(&self) -> u64 {
        let after = |one: Occurrence| one.next_ms.saturating_sub(one.scheduled.ms);
        self.occurrence.map_or_else(|| usual_gap_ms(&self.schedule), after)
    }

    /// Whether a start means the same times as the job. Two calendars may be written differently, or name two zones that agree.
    pub(super) fn has_schedule_of(&self, start: &JobStart) -> bool {
        let meaning = |one: Occurrence| (one.pattern, one.scheduled.ms);
        match (&self.schedule, &start.options.schedule) {
            (Schedule::AtLeast(_), Schedule::AtLeast(_)) => true,
            (own, other) => {
                own == other
                    || (self.occurrence.is_some()
                        && self.occurrence.map(meaning) == start.occurrence.map(meaning))
            }
        }
    }

    /// A start by hand moves no schedule.
    fn is_by_hand(&self, start: &JobStart) -> bool {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobIgnoresTerminal) {
            return start.options.is_again;
        }
        start.options.is_again
            || (start.options.has_terminal && self.last_start.is_some_and(|last| !last.only_terminals))
    }

    fn period_begun_by(&self, start: &JobStart, at_ms: u64) -> Option<Period> {
        let (own, is_same) = (start.period_from(at_ms), self.has_schedule_of(start));
        let begins = match (start.occurrence, &start.options.schedule) {
            _ if start.options.is_again && !is_same => false,
            (Some(occurrence), _) if is_same => {
                // An earlier time is that of a start which another has overtaken, unless the time of day has gone back.
                let is_back = own.began_ms < self.period.began_ms && at_ms < occurrence.ends_ms;
                own.began_ms > self.period.began_ms || is_back
            }
            (Some(_), _) => self.is_apart_from(start, own.began_ms, at_ms),
            (None, Schedule::AtLeast(_)) if is_same => at_ms >= self.period.due_ms,
            (None, _) => return self.period_without_calendar(start, at_ms),
        };
        begins.then_some(own)
    }

    /// Whether a time of another calendar is a run of its own. If it is less than half a gap after this period's, both mean the same
    /// run, as while a fleet changes from 05:00 to 06:00 host by host.
    fn is_apart_from(&self, start: &JobStart, scheduled_ms: u64, at_ms: u64) -> bool {
        let gap_ms = self.gap_ms().min(start.gap_ms());
        let is_test = self.occurrence.is_none() && self.last_start.is_some_and(|last| last.only_terminals);
        let apart_ms = if is_test { skew_ms(gap_ms) } else { gap_ms / 2 };
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::JobRepeatsOnChange) {
            return true;
        }
        let is_back = self.period.began_ms > at_ms.saturating_add(SKEW_MS_MAX);
        scheduled_ms >= self.period.began_ms.saturating_add(apart_ms) || is_back
    }

    /// Between two schedules, the shorter gap counts, and a new period always counts from its first start.
    fn period_without_calendar(&self, start: &JobStart, at_ms: u64) -> Option<Period> {
        let (anew, gap_ms) = (start.period_from(at_ms), self.gap_ms().min(start.gap_ms()));
        let is_same = self.has_schedule_of(start);
        let next = |early_ms| if is_same { self.period.on_grid(at_ms, gap_ms, early_ms) } else { anew };
        if self.is_by_hand(start) {
            let early_ms = if start.options.is_again { 0 } else { skew_ms(gap_ms) };
            return (at_ms.saturating_add(early_ms) >= self.period.due_ms).then(|| next(early_ms));
        }
        let opens_at_ms = if is_same {
            self.opens_at_ms()
        } else {
            self.period.began_ms.saturating_add(gap_ms - gap_ms / EARLY)
        };
        let is_due = at_ms >= opens_at_ms;
        // A record of level 9 doesn't know its last start. After a run by a calendar, a quiet time is no reason to repeat that run.
        let Some(last) = self.last_start.filter(|_| self.occurrence.is_none()) else {
            return is_due.then_some(anew);
        };
        let quiet_ms = at_ms.saturating_sub(last.at_ms);
        #[cfg(kunci_inject)]
        let quiet_ms = if crate::injected::is(crate::injected::Bug::JobKeepsPhase) { 0 } else { quiet_ms };
        let ends_tests = last.only_terminals && !start.options.has_terminal && quiet_ms > skew_ms(gap_ms);
        // While the job isn't done, a start that isn't due repairs it.
        if ends_tests || (quiet_ms > gap_ms / 2 && (self.is_done || is_due)) {
            return Some(anew);
        }
        is_due.then(|| next(gap_ms / EARLY))
    }
}
