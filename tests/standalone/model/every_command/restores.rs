//! Loses a cluster and restores any of its backups, as an operator who follows docs/lost-quorum.md does.

use super::checks;
use super::cluster::{ModelBackup, ModelCluster};
use super::history::RandomHistory;
use super::log::LoggedStep;
use super::phase::HistoryPhase;
use kunci_core::cell::ClusterId;
use kunci_core::command::Command;
use kunci_core::{LockTable, RestoreDoubt, RestoreInputs, RestoredKind};
use kunci_types::{CloseFor, ReplicationMode, Revision};
use std::collections::VecDeque;

/// A backup isn't restored if it needs a higher revision, so that the rest of the history has room.
const RESTORED_REVISION_MAX: u64 = 7 << 49;
/// How long a restore takes, and how long its node then needs to start.
const RESTORE_MS: u64 = 1_000;
const DAY_MS: u64 = 86_400_000;

impl RandomHistory {
    pub(super) fn backup_of(&self, at: usize) -> ModelBackup {
        ModelBackup {
            table: checks::through_backup(self.table(at)),
            saved_at: self.wall_time(),
            is_abandoned: false,
        }
    }

    /// Loses a cluster, and restores one of its backups. A cell takes its old place, or leaves its federation for good.
    pub(super) fn restore(&mut self, at: usize) {
        let lost = &self.clusters[at];
        let has_others = |table: &LockTable| table.federation().is_some_and(|view| !view.others().is_empty());
        let stays_cell = has_others(&lost.table) && !self.random.one_in(6);
        let federation = |table: &LockTable| table.federation().map(|view| view.id);
        // An abandoned backup may have a move that no other cell knows: docs/cells.md says why it must not be restored then.
        let is_only_loss = self.lost_cells.iter().all(|name| *name == lost.name);
        let has_moves = |table: &LockTable| table.federation().is_some_and(|view| !view.moves.is_empty());
        let fits = |ModelBackup { table, is_abandoned, .. }: &&ModelBackup| {
            !stays_cell
                || (has_others(table)
                    && federation(table) == federation(&lost.table)
                    && (!is_abandoned || (is_only_loss && !has_moves(table))))
        };
        // The others must know of the cell to replace it, and no cell may be known only to the lost one.
        let is_known = !stays_cell || self.all_cells_know_each_other();
        let backup = self.random.any(lost.backups.iter().filter(fits));
        let Some(backup) = backup.filter(|_| is_known && !lost.is_candidate).cloned() else { return };
        let replication = self.random.one_of([self.replication, self.replication, ReplicationMode::Quorum]);
        let alone = (!stays_cell).then_some(replication);
        let revision = self.revision_after_restore(at, &backup, alone);
        if let Some(revision) = revision.filter(|revision| revision.get() <= RESTORED_REVISION_MAX) {
            self.restore_from(at, &backup.table, revision, alone);
        }
    }

    /// Restores a fresh backup if the phase needs another kind of cluster.
    pub(super) fn prepare_for(&mut self, phase: HistoryPhase) {
        let (replication, is_alone) = match phase {
            HistoryPhase::Mixed => return,
            HistoryPhase::Imports => (ReplicationMode::Quorum, true),
            HistoryPhase::Splits => (ReplicationMode::Priority, true),
            HistoryPhase::Moves | HistoryPhase::Losses => (ReplicationMode::Quorum, false),
        };
        let at = self.clusters.iter().position(|one| !one.is_candidate).unwrap();
        if replication != self.replication || (is_alone && self.table(at).federation().is_some()) {
            let backup = self.backup_of(at);
            let revision = self.revision_after_restore(at, &backup, Some(replication)).unwrap();
            self.restore_from(at, &backup.table, revision, Some(replication));
        }
    }

    /// The revision that the product chooses; `None` if it is too high. The operator gives a token floor only where the product or
    /// the manual asks for one.
    fn revision_after_restore(
        &mut self,
        at: usize,
        backup: &ModelBackup,
        alone: Option<ReplicationMode>,
    ) -> Option<Revision> {
        self.idle_ms += RESTORE_MS;
        let kind = match alone {
            None => RestoredKind::Cell,
            Some(ReplicationMode::Quorum) => RestoredKind::Quorum,
            Some(ReplicationMode::Priority) => RestoredKind::Priority,
        };
        let has_kept_up = |(index, other): (usize, &ModelCluster)| {
            index != at
                && other.table.federation().is_some_and(|view| view.is_confirmed())
                && self.has_kept_up(other, self.largest_revision)
        };
        let needs_floor = self.largest_revision >= self.clock().get()
            && !(alone.is_none() && self.clusters.iter().enumerate().any(has_kept_up));
        let restored = |has_floor: bool| {
            backup.table.revision_after_restore(RestoreInputs {
                kind,
                saved_at: Some(backup.saved_at),
                now: Some(self.wall_time()),
                revision_seen: 0,
                token_floor: has_floor.then(|| self.revision_ahead()),
            })
        };
        match restored(needs_floor) {
            Ok(revision) => Some(revision),
            Err(RestoreDoubt::AheadOfClock { .. }) => restored(true).ok(),
            Err(RestoreDoubt::TooHigh { .. }) => None,
            Err(doubt @ RestoreDoubt::ClockBehind { .. }) => panic!("the clock is right, but {doubt:?}"),
        }
    }

    /// With `alone`, the restored cluster has that replication mode, and all other clusters stop.
    fn restore_from(
        &mut self,
        at: usize,
        backup: &LockTable,
        revision: Revision,
        alone: Option<ReplicationMode>,
    ) {
        let (lost, stays_cell) = (&self.clusters[at], alone.is_none());
        let close_for = self.random.one_of([
            CloseFor::from_ms(0),
            CloseFor::from_ms(2_000),
            backup.close_after_restore(),
        ]);
        let mut table = backup.after_restore(revision, close_for);
        let id = ClusterId::from(u128::from(self.random.unique()));
        table.set_restored_cell(stays_cell.then_some(id));
        let name = if stays_cell { lost.name.clone() } else { "root".into() };
        let text = format!(
            "{} is lost, and its backup of revision {} is restored as {name} at {revision}",
            lost.name,
            backup.revision()
        );
        self.steps.push(LoggedStep::Other(text));
        assert!(
            stays_cell || revision.get() >= self.largest_revision,
            "{} was reached before",
            self.largest_revision
        );
        let mut backups = lost.backups.clone();
        backups.iter_mut().for_each(|other| other.is_abandoned |= other.table.revision() > backup.revision());
        let restored = ModelCluster { id, backups, ..self.cluster_of(name, table) };
        restored.table.check();
        self.observer.forget_contents();
        self.idle_ms += RESTORE_MS;
        let Some(replication) = alone else {
            self.lost_cells.insert(restored.name.clone());
            self.clusters[at] = restored;
            return self.apply(at, vec![Command::TakeOver]);
        };
        (self.clusters, self.unmerged) = (vec![restored], VecDeque::new());
        self.lost_cells.clear();
        self.replication = replication;
        // The clock may overtake tokens that were ahead of it.
        self.idle_ms += self.random.one_of([0, DAY_MS, 300 * DAY_MS]);
        self.apply(0, vec![Command::TakeOver]);
    }
}
