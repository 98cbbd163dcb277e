//! The time of day in the reference model. Only the closing times of releases go by it, since the model has no jobs.

use super::paths::Path;
use super::{Delay, Reference};
use kunci_core::command::{Command, Release};

#[derive(Clone, Copy, Default)]
pub(super) struct TimeOfDay {
    /// How far it is ahead of cluster time.
    pub(super) ahead: u64,
    /// The revision of the first takeover since the last reading.
    pub(super) taken_over: Option<u64>,
    /// The last time that cluster time has missed, and the largest token that was granted before it.
    pub(super) missed: (u64, u64),
}

impl Reference {
    pub(super) fn time_of_day(&self) -> Option<u64> {
        self.clock.map(|clock| self.now + clock.ahead)
    }

    /// A reading is noise if it is up to 250 ms ahead. That of a release may be 5 s old.
    pub(super) fn read_clock(&mut self, command: &Command) {
        let (ahead, age_max) = match command {
            _ if self.level < 10 => return,
            Command::SetClock(ms) => (ms - self.now, 0),
            Command::Release(Release { report: Some(report), .. }) => {
                (report.time_of_day_ms - self.now, 5_000)
            }
            _ => return,
        };
        let (ahead, missed) = match self.clock {
            Some(last) if ahead > last.ahead + 250 => {
                (ahead, (ahead - last.ahead, last.taken_over.unwrap_or(self.revision)))
            }
            Some(last) if ahead + age_max >= last.ahead => (ahead.max(last.ahead), last.missed),
            Some(_) | None => (ahead, (0, 0)),
        };
        self.clock = Some(TimeOfDay { ahead, taken_over: None, missed });
    }

    /// The time that cluster time has missed since the grant of this token.
    pub(super) fn missed_since(&self, token: u64) -> u64 {
        let (ms, last_token) = self.clock.unwrap_or_default().missed;
        self.reach_if(token <= last_token, Path::ClosingCountsOutage);
        if token <= last_token { ms } else { 0 }
    }

    pub(super) fn time_left(&self, delay: &Delay) -> u64 {
        let by_day = delay.day_end.zip(self.time_of_day()).map_or(u64::MAX, |(end, at)| end - at);
        by_day.min(delay.until - self.now)
    }

    pub(super) fn reach_day_ends(&mut self) {
        let Some(at) = self.time_of_day() else { return };
        for delay in self.delays.iter_mut().filter(|delay| delay.day_end.is_some_and(|end| end <= at)) {
            if delay.until > self.now {
                delay.until = self.now;
                self.reached.borrow_mut().insert(Path::ClosingEndsByDay);
            }
        }
    }
}
