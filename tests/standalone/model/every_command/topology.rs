//! The steps of a history that aren't commands: clusters are formed, lost for good, split and healed.

use super::cluster::{ModelCluster, PREVIOUS_LEVEL};
use super::history::RandomHistory;
use super::log::LoggedStep;
use kunci_core::cell::{CellNumber, CellSet, CellStanding, ClusterId, REVISION_LAG_MAX};
use kunci_core::command::{Command, RaiseRevision};
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::{ReplicationMode, Revision};

const CLUSTERS_MAX: usize = 3;
const SILENCE_MS: u64 = 3_000;
/// More revisions than a history uses between two restores, or at one side of a split.
const REVISIONS_AHEAD: u64 = 1 << 24;

impl RandomHistory {
    pub(super) fn form(&mut self, name: String, level: FeatureLevel) {
        let mut cluster = self.cluster_of(name, LockTable::new());
        cluster.is_candidate = !self.clusters.is_empty();
        self.clusters.push(cluster);
        self.apply(self.clusters.len() - 1, ModelCluster::forming(level));
    }

    pub(super) fn cluster_of(&self, name: String, table: LockTable) -> ModelCluster {
        let id = ClusterId::from(u128::from(self.random.unique()));
        ModelCluster::of(id, name, table, self.random.one_of([None, None, Some(1), Some(3)]))
    }

    pub(super) fn has_room_for_cell(&self) -> bool {
        self.replication == ReplicationMode::Quorum
            && self.clusters.iter().filter(|one| !self.is_spare(one)).count() < CLUSTERS_MAX
    }

    /// It takes the place of an earlier candidate that the root hasn't added.
    pub(super) fn form_candidate(&mut self) {
        if let Some(at) = self.clusters.iter().position(|one| self.is_spare(one)) {
            self.clusters.remove(at);
        }
        let level = self.random.one_of([
            FeatureLevel::CELLS,
            PREVIOUS_LEVEL,
            FeatureLevel::NEWEST,
            FeatureLevel::NEWEST,
        ]);
        self.form(format!("cell-{}", self.random.unique()), level);
    }

    pub(super) fn is_spare(&self, cluster: &ModelCluster) -> bool {
        cluster.is_candidate && cluster.replaces.is_none() && !self.is_invited(cluster)
    }

    pub(super) fn is_invited(&self, candidate: &ModelCluster) -> bool {
        let views = self.clusters.iter().filter_map(|one| one.table.federation());
        views.flat_map(|view| &view.cells).any(|cell| cell.cluster == candidate.id)
    }

    pub(super) fn stop_removed_cells(&mut self) {
        let is_removed = |cluster: &ModelCluster| {
            let mut views = self.clusters.iter().filter_map(|one| one.table.federation());
            cluster.table.federation().is_some_and(|own| {
                views.all(|view| view.cell(own.me).is_some_and(|cell| cell.standing == CellStanding::Removed))
            })
        };
        if let Some(at) = self.clusters.iter().position(is_removed) {
            self.steps.push(LoggedStep::Other(format!("{} is stopped", self.clusters.remove(at).name)));
        }
    }

    /// Loses a cell that has no backup. An empty cluster takes its place, or else the root gives it up.
    pub(super) fn lose_without_backup(&mut self, at: usize) {
        let Some(view) = self.table(at).federation().filter(|view| !view.others().is_empty()).cloned() else {
            return;
        };
        // The lost cell has to be silent for a while.
        self.idle_ms += SILENCE_MS;
        let is_close = |other: &ModelCluster| self.has_kept_up(other, self.table(at).revision().get());
        let mut cells = self.clusters.iter().filter(|one| one.table.federation().is_some());
        let is_ready =
            cells.all(|one| is_close(one) && one.table.feature_level() >= FeatureLevel::LIVE_MOVES);
        if !is_ready || !self.all_cells_know_each_other() {
            return;
        }
        let lost = self.clusters.remove(at);
        self.lost_cells.insert(lost.name.clone());
        self.steps.push(LoggedStep::Other(format!("{} is lost without a backup", lost.name)));
        self.observer.forget_contents();
        if view.me == CellNumber::ROOT || self.random.one_in(4) {
            self.form(lost.name, FeatureLevel::NEWEST);
            self.clusters.last_mut().unwrap().replaces = Some((view.id, view.me));
        }
    }

    /// Whether a cell is as close to this revision of another as its leader would keep it. One that is only a little ahead of the clock
    /// doesn't count, since the clock may pass it before the recovery.
    pub(super) fn has_kept_up(&self, cell: &ModelCluster, revision: u64) -> bool {
        let (own, clock) = (cell.table.revision().get(), self.clock().get());
        revision < clock || (own > clock + REVISION_LAG_MAX && revision <= own + REVISION_LAG_MAX)
    }

    /// Whether each cell lists exactly the running ones, and none is being removed.
    pub(super) fn all_cells_know_each_other(&self) -> bool {
        let views = || self.clusters.iter().filter_map(|one| one.table.federation());
        let running: CellSet = views().map(|view| view.me).collect();
        views().all(|view| {
            view.all() == running && running.iter().all(|cell| view.standing_of(cell) == CellStanding::Member)
        })
    }

    pub(super) fn revision_ahead(&self) -> Revision {
        Revision::new(self.largest_revision + REVISIONS_AHEAD).unwrap()
    }

    pub(super) fn is_split(&self) -> bool {
        self.replication == ReplicationMode::Priority && self.clusters.len() > 1
    }

    /// Gives a priority cluster a second leader, or lets one of its two leaders step down. Each leader has its own block of tokens.
    pub(super) fn split_or_heal(&mut self) {
        let raise = Command::RaiseRevision(RaiseRevision { floor: self.revision_ahead() });
        self.observer.forget_contents();
        if self.is_split() {
            let stepped_down = self.clusters.remove(self.random.below(2) as usize);
            self.steps.push(LoggedStep::Other(format!("{} steps down", stepped_down.name)));
            self.unmerged.extend(stepped_down.table.snapshot().merges());
            self.apply(0, vec![raise]);
        } else if self.unmerged.is_empty() {
            let first = &self.clusters[0];
            let second = self.cluster_of(format!("leader-{}", self.random.unique()), first.table.clone());
            self.clusters.push(ModelCluster { sessions: first.sessions.clone(), ..second });
            self.apply(1, vec![Command::TakeOver, raise]);
        }
    }
}
