//! Keeps the table's time of day, and ends by it the standbys, closing times and pauses that an outage would otherwise prolong.
//!
//! Each of those has an end in cluster time too. When the time of day reaches the other end first, the end in cluster time moves to the
//! present, and the usual rules take over.

use crate::records::clock::AgreedClock;
use crate::records::command::Command;
use crate::records::feature_level::FeatureLevel;
use crate::records::holding::{Holding, Holdings};
use crate::records::request::{Waiter, WaiterRole};
use crate::state::budget::DueBudget;
use crate::state::table::LockTable;
use crate::state::view::View;
use kunci_types::ClusterTime;

/// How long the reading of a start or a release may have been on its way, in ms. Only an older one sets the time back.
const READING_AGE_MS_MAX: u64 = 5_000;
/// A closing time ends this much later by the time of day than by cluster time, in ms. So the nodes' clocks may differ by as much, and
/// it still never ends early.
pub(crate) const CLOSING_MARGIN_MS: u64 = 1_000;

impl LockTable {
    /// Takes the readings of the time of day that the commands of an entry bring along.
    pub(crate) fn read_clock(&mut self, commands: &[Command]) {
        if self.feature_level() < FeatureLevel::SCHEDULES {
            return;
        }
        for command in commands {
            let Some(ms) = command.time_of_day_ms() else { continue };
            #[cfg(kunci_inject)]
            if crate::injected::is(crate::injected::Bug::JobCountsInClusterTime) && self.head.clock.is_some()
            {
                continue;
            }
            let slack_ms = if matches!(command, Command::SetClock(_)) { 0 } else { READING_AGE_MS_MAX };
            let at = (self.now(), self.head.revision);
            self.head.clock = Some(AgreedClock::after(self.head.clock, at, ms, slack_ms));
        }
    }

    /// Whether the leader has to keep the time of day right. A move may bring records that end by it before any reading.
    pub fn uses_clock(&self) -> bool {
        self.head.clock.is_some() || !self.store.index().day_ends.is_empty()
    }

    /// When the time of day reaches the next end, unless a reading says that it has already.
    pub(crate) fn next_day_end(&self) -> Option<ClusterTime> {
        let ((end_ms, _), clock) = (self.store.index().day_ends.first_key_value()?.0, self.head.clock?);
        Some(clock.read_at.plus_ms(end_ms.saturating_sub(clock.ms)))
    }

    pub(crate) fn reach_day_ends(&mut self, budget: &mut DueBudget) {
        let now = self.now();
        while self.next_day_end().is_some_and(|at| at <= now)
            && budget.take()
            && let Some((&(_, revision), terms)) = self.store.index().day_ends.first_key_value()
        {
            #[cfg(kunci_inject)]
            let now = if crate::injected::is(crate::injected::Bug::JobStandbyOutlastsOutage) {
                now.plus_ms(1 << 40)
            } else {
                now
            };
            let standby = self.store.waiter(&terms.request).filter(|waiter| waiter.place == revision);
            if let Some(waiter) = standby.cloned() {
                let role = WaiterRole::Standby { start: waiter.role.start().cloned(), ends_ms: None };
                self.put_waiter(Waiter { until: waiter.until.min(now), role, ..waiter });
            } else if let Some(delay) = self.store.holding(terms.locks.first(), revision.token()).cloned() {
                self.put_holding(&delay.with(delay.until.min(now), delay.kind.without_day_end()));
            }
        }
    }
}

impl View<'_> {
    /// The time of day in ms since 1970, if the table was ever told it. After a time without a leader, it is too early until the next
    /// reading.
    pub fn time_of_day_ms(&self) -> Option<u64> {
        self.head.clock.map(|clock| clock.ms_at(self.now()))
    }

    /// How long it takes until the last of a resource's delays ends, in ms.
    pub(crate) fn delay_ms(&self, holdings: &Holdings) -> u64 {
        holdings.iter().map(|holding| self.remaining_ms_of(holding)).max().unwrap_or_default()
    }

    pub(crate) fn remaining_ms_of(&self, delay: &Holding) -> u64 {
        let by_day =
            delay.kind.day_end_ms().zip(self.time_of_day_ms()).map(|(end, at)| end.saturating_sub(at));
        delay.until.ms_since(self.now()).min(by_day.unwrap_or(u64::MAX))
    }
}
