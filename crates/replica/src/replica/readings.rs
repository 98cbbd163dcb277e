//! Reads a replica's figures for its metrics. It only reads stored values, so it delays no call.

use crate::lead::Lead;
use crate::measures::{Histogram, Measures};
use crate::replica::Replica;
use crate::replica::status::Readings;
use crate::storage::snapshot_store::SnapshotFile;
use kunci_types::ModeName;
use std::time::Duration;

impl Replica {
    /// The current figures of this node. No other node is asked.
    pub fn readings(&self) -> Readings {
        let parts = &self.parts;
        let status = self.replication.status();
        let (contended, applied, time) = parts
            .machine
            .view(|state| (state.table.contended_count(), state.applied_index(), state.table.now()));
        let (held_by_mode, closures) = parts.machine.view(|state| {
            let held = ModeName::ALL.map(|mode| (mode, state.table.held_count_of(mode)));
            (held, state.table.view().closures().len() as u64)
        });
        let (renewals_queued, others_queued) = self.batcher.queued();
        let snapshot = parts.snapshots.newest();
        let without_leader = match self.lead() {
            Lead::Nobody { since, .. } => kunci_process::now().saturating_duration_since(since),
            Lead::Here | Lead::At { .. } => Duration::ZERO,
        };
        Readings {
            term: status.term,
            contended,
            held_by_mode,
            closures,
            renewals_queued,
            others_queued,
            in_flight: parts.leadership.term.in_flight(),
            last_index: status.last_index.unwrap_or_default().max(applied),
            committed_index: status.committed_index.unwrap_or_default().max(applied),
            log_bytes: self.resources.log.bytes(),
            snapshot_bytes: snapshot.as_ref().map_or(0, SnapshotFile::bytes),
            snapshot_index: snapshot
                .and_then(|file| file.meta().last_log_id)
                .map(|last| parts.machine.index_of(last))
                .unwrap_or_default(),
            disk_free_bytes: parts.disk.free_bytes(),
            disk_stuck: parts.disk.is_stuck(),
            cluster_time: parts.leadership.term.now().map_or(time, |now| now.max(time)),
            skipped_us: parts.leadership.term.skipped_us(),
            clocks_disagreed_us: parts.clocks.disagreed_us(),
            without_leader,
        }
    }

    /// What this node has measured since it began.
    pub fn measures(&self) -> &Measures {
        &self.parts.machine.measures
    }

    /// How long the log's syncs took, in µs.
    pub fn syncs_took(&self) -> &Histogram {
        self.parts.disk.syncs_took()
    }
}
