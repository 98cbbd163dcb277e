//! Follows the cluster's time of day through the log, for the checks of closing times. Leases never go by it.
//!
//! The trial of jobs checks that this time is the one that a majority of the wall clocks shows.
#![cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]

use kunci_core::LockTable;
use kunci_core::command::{Acquire, Command, Release};
use kunci_core::reply::AppliedEntry;
use kunci_oracle::ClockStep;
use kunci_types::LogIndex;

/// A closing time ends this much later by the time of day than by cluster time.
const CLOSING_MARGIN_MS: u64 = 1_000;
/// A reading may seem this much behind because it was on its way to the log.
const NOISE_US: u64 = 250_000;

/// The time of day so far.
#[derive(Default)]
pub(super) struct TimeOfDayRecord {
    /// The last entry that any node has applied.
    applied: LogIndex,
    readings: Vec<ClockReading>,
    /// How far the time of day is ahead of the simulation's time. Only a step changes this.
    ahead_us: Option<u64>,
    pub(super) steps: Vec<ClockStep>,
}

/// The time of day that an entry has told.
struct ClockReading {
    revision_before: u64,
    cluster_ms: u64,
    of_day_ms: u64,
}

impl TimeOfDayRecord {
    /// Takes note of an entry when the first node has applied it.
    pub(super) fn take_note(
        &mut self,
        index: LogIndex,
        commands: &[Command],
        results: &AppliedEntry,
        table: &LockTable,
        now_us: u64,
    ) {
        let Some(of_day_ms) = table.view().time_of_day_ms().filter(|_| index > self.applied) else { return };
        self.applied = index;
        let (ahead_us, is_read) = (of_day_ms * 1_000 - now_us, commands.iter().any(has_reading));
        let last_us = *self.ahead_us.get_or_insert(ahead_us);
        if ahead_us > last_us {
            self.steps.push(ClockStep { at_us: now_us, by_us: ahead_us - last_us });
        }
        // After an outage the table's time is behind until the next reading, which is no step back.
        if ahead_us > last_us || (is_read && ahead_us + NOISE_US < last_us) {
            self.ahead_us = Some(ahead_us);
        }
        if is_read {
            let revision_before =
                results.events.first().map_or(table.revision().get(), |event| event.revision.get() - 1);
            self.readings.push(ClockReading { revision_before, cluster_ms: table.now().as_ms(), of_day_ms });
        }
    }

    /// The cluster time at which the time of day ends the closing time of the release with this revision, if it lasts until `until_ms`.
    pub(super) fn end_of_closing_ms(&self, revision: u64, until_ms: u64) -> Option<u64> {
        let later = self.readings.partition_point(|reading| reading.revision_before < revision);
        let own = &self.readings[later.checked_sub(1)?];
        let end_of_day_ms = own.of_day_ms + (until_ms - own.cluster_ms) + CLOSING_MARGIN_MS;
        let readings = self.readings[later..].iter().take_while(|reading| reading.cluster_ms < until_ms);
        readings.map(|reading| reading.cluster_ms + end_of_day_ms.saturating_sub(reading.of_day_ms)).min()
    }
}

const fn has_reading(command: &Command) -> bool {
    matches!(
        command,
        Command::SetClock(_)
            | Command::Acquire(Acquire { job: Some(_), .. })
            | Command::Release(Release { report: Some(_), .. })
    )
}
