//! Decides when to make a snapshot, and when to purge the entries that it covers.

use crate::config::ReplicaConfig;
use crate::raft_types::LogId;
use crate::state_machine::Machine;
use crate::storage::disk::DiskHealth;
use crate::storage::snapshot_store::SnapshotStore;
use kunci_types::{ClusterTime, NodeId};
use std::sync::Arc;

/// With a nearly full disk snapshots are made more often, since they allow files of the log to be removed.
const SNAPSHOT_WHEN_LOW_BYTES: u64 = 4 << 20;
/// One purge removes only this fraction of the entries to purge. Removing all of them at once would block the
/// consensus, and the log's syncs, for a tenth of a second.
const PURGED_OF: u64 = 16;
/// With a larger state the members take turns to write their snapshots, so that a quorum has idle disks.
const LARGE_STATE_BYTES: u64 = 32 << 20;
/// The length of a turn. A snapshot may begin in its first quarter.
const TURN_MS: u64 = 4_000;

/// Decides when the log is made shorter.
pub(crate) struct LogLength {
    node_id: NodeId,
    snapshot_every_bytes: u64,
    entries_kept: u64,
    entries_purged_min: u64,
    machine: Arc<Machine>,
    snapshots: SnapshotStore,
    disk: DiskHealth,
}

impl LogLength {
    pub(crate) fn new(
        config: &ReplicaConfig,
        node_id: NodeId,
        machine: Arc<Machine>,
        snapshots: SnapshotStore,
        disk: DiskHealth,
    ) -> Self {
        let ReplicaConfig { snapshot_every_bytes, entries_kept, entries_purged_min, .. } = *config;
        Self { node_id, snapshot_every_bytes, entries_kept, entries_purged_min, machine, snapshots, disk }
    }

    /// Whether the log has grown enough for the next snapshot.
    pub(crate) fn is_snapshot_due(&self) -> bool {
        let every = if self.disk.is_low() {
            self.snapshot_every_bytes.min(SNAPSHOT_WHEN_LOW_BYTES)
        } else {
            // Writing a large state again for a few entries would cost more than the entries.
            self.snapshot_every_bytes.max(self.snapshots.newest_bytes())
        };
        let grown = self.machine.unsnapped_bytes();
        grown >= every && (grown / 2 >= every || self.disk.is_low() || self.may_begin_snapshot())
    }

    fn may_begin_snapshot(&self) -> bool {
        self.machine.view(|state| {
            state.table.state_bytes() < LARGE_STATE_BYTES
                || state.rank_of(self.node_id).is_none_or(|rank| begins_turn(rank, state.table.now()))
        })
    }

    /// The index of the last entry to purge now, given the last that is purged and the last that a snapshot covers.
    pub(crate) fn purge_upto(&self, purged: Option<LogId>, covered: Option<LogId>) -> Option<u64> {
        let [purged, covered] = [purged, covered].map(|last| last.map_or(0, |last| last.index + 1));
        purge_upto(LogBounds {
            purged,
            covered,
            kept: self.entries_kept,
            purged_min: self.entries_purged_min.max(1),
        })
    }
}

fn begins_turn((place, members): (u64, u64), now: ClusterTime) -> bool {
    members == 1 || now.as_ms() / (TURN_MS / 4) % (4 * members) == 4 * place
}

/// The inputs for choosing the next purge.
#[derive(Clone, Copy)]
struct LogBounds {
    /// The index after the last purged entry.
    purged: u64,
    /// The index after the last entry that the snapshot covers.
    covered: u64,
    /// How many entries stay in the log although the snapshot covers them.
    kept: u64,
    /// The fewest entries that one purge removes.
    purged_min: u64,
}

/// The last entry to leave the log now.
fn purge_upto(LogBounds { purged, covered, kept, purged_min }: LogBounds) -> Option<u64> {
    let to_go = covered.saturating_sub(kept).saturating_sub(purged);
    (to_go >= purged_min).then(|| purged + (to_go / PURGED_OF).max(purged_min) - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PURGED_MIN: u64 = 1_024;

    #[test]
    fn what_a_snapshot_covers_leaves_step_by_step_and_the_kept_entries_stay() {
        let (covered, kept) = (1_000_000, 1_000);
        let (mut purged, mut steps) = (0, 0);
        while let Some(upto) = purge_upto(LogBounds { purged, covered, kept, purged_min: PURGED_MIN }) {
            assert!((purged..covered - kept).contains(&upto), "{upto} after {purged}");
            assert!(upto + 1 - purged <= covered / PURGED_OF, "{upto} after {purged}");
            (purged, steps) = (upto + 1, steps + 1);
        }
        assert!(covered - kept - purged < PURGED_MIN, "{purged} is left behind");
        // At 20 purges a second this takes under 4 s, so purging is faster than the log grows.
        assert!(steps < 80, "{steps}");
    }

    #[test]
    fn members_begin_their_snapshots_seconds_apart() {
        let seconds = |place| {
            (0..24)
                .filter(|second| begins_turn((place, 3), ClusterTime::START.plus_ms(second * 1_000)))
                .collect::<Vec<_>>()
        };
        assert_eq!([0, 1, 2].map(seconds), [[0, 12], [4, 16], [8, 20]]);
    }

    fn upto(purged: u64, covered: u64) -> Option<u64> {
        purge_upto(LogBounds { purged, covered, kept: 1_000, purged_min: PURGED_MIN })
    }

    #[test]
    fn nothing_leaves_a_log_that_no_snapshot_covers_or_that_is_short() {
        for (purged, covered) in [(0, 0), (0, 2_023), (5_000, 7_023), (9_000, 3)] {
            assert_eq!(upto(purged, covered), None, "{purged} {covered}");
        }
        assert_eq!(upto(5_000, 7_024), Some(6_023));
    }
}
