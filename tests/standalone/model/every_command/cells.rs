//! Draws the commands with which cells join, report and leave. Each has the conditions under which a leader proposes it, but
//! no order among them is fixed.

use super::cluster::ModelCluster;
use super::history::RandomHistory;
use super::moves::discard_step;
use kunci_core::FeatureLevel;
use kunci_core::cell::{
    Candidate, CellCommand, CellMember, CellNumber, CellRecord, CellReport, CellStanding, Federation,
    MigrationCommand, RootSettings, SavedBackup,
};
use kunci_core::command::Command;
use kunci_types::{NodeId, Revision};
use std::sync::Arc;

/// Whether a leader may propose a command long after it has read what the command has, or twice.
pub(super) fn may_come_again(command: &Command) -> bool {
    let Command::Cell(command) = command else { return false };
    matches!(
        **command,
        CellCommand::Adopt(..)
            | CellCommand::Join(..)
            | CellCommand::Advance(_)
            | CellCommand::Migrate(
                MigrationCommand::Seal(_)
                    | MigrationCommand::Unbind(_)
                    | MigrationCommand::Remember(_)
                    | MigrationCommand::Receive(_)
                    | MigrationCommand::Discard(..)
                    | MigrationCommand::Rejoin(..)
            )
    )
}

impl RandomHistory {
    pub(super) fn add_cell(&self, at: usize) -> Option<Command> {
        let own = Some(&self.clusters[at]).filter(|own| !own.is_candidate)?;
        let new = self.clusters.iter().find(|one| one.is_candidate && one.replaces.is_none())?;
        let itself = Candidate { cluster: own.id, revision: Revision::ZERO, members: members(1), cell: None };
        let root = CellRecord::of(&own.name, &itself, Revision::ZERO);
        cell(CellCommand::Add { name: new.name.clone(), candidate: candidate(new)?, root })
    }

    /// The operator replaces a lost cell at a cell that doesn't list the new cluster yet.
    pub(super) fn replace_cell(&self, at: usize) -> Option<Command> {
        let view = self.view(at)?;
        let waits = |one: &&ModelCluster| {
            one.table.awaits_confirmation() || (one.is_candidate && one.replaces.is_some())
        };
        let new = self
            .random
            .any(self.clusters.iter().filter(waits))
            .filter(|new| new.id != self.clusters[at].id)?;
        let candidate = candidate(new).filter(|_| view.cells.iter().all(|cell| cell.cluster != new.id))?;
        cell(CellCommand::Replace(
            new.name.clone(),
            Candidate { cell: candidate.cell.or(new.replaces), ..candidate },
        ))
    }

    pub(super) fn join_federation(&self, at: usize) -> Option<Command> {
        let own = Some(&self.clusters[at]).filter(|own| {
            own.table.federation().map_or(own.replaces.is_none(), |view| !view.is_confirmed())
        })?;
        cell(CellCommand::Join(own.id, self.random.any(self.inviting_cells(at))?.table.cell_report()?))
    }

    pub(super) fn join_in_place(&self, at: usize) -> Option<Command> {
        let own = Some(&self.clusters[at]).filter(|own| own.is_candidate && own.replaces.is_some())?;
        cell(CellCommand::JoinInPlace(own.id, self.random.any(self.inviting_cells(at))?.table.cell_report()?))
    }

    /// The operator gives up a cell that doesn't run, and that no other cluster is to replace.
    pub(super) fn give_up(&self, at: usize) -> Option<Command> {
        // A restored root must first meet the cells that run, which its backup may not know.
        let view = self.view(at).filter(|view| view.is_listed() || self.others(at).next().is_none())?;
        let runs = |number| {
            self.clusters
                .iter()
                .any(|one| one.number() == Some(number) || view.cell(number).unwrap().cluster == one.id)
        };
        let lost = self.random.any(view.others().iter().filter(|number| !runs(*number)))?;
        self.at_clock(at, CellCommand::GiveUp(lost, None))
    }

    /// A leader passes on the last reports that it has.
    pub(super) fn inherit(&self, at: usize) -> Option<Command> {
        self.view(at).filter(|view| view.has_lost_shards())?;
        let reports = self.others(at).filter_map(|other| self.report_of(other)).map(without_moves);
        self.at_clock(at, CellCommand::Inherit(reports.collect(), None))
    }

    fn at_clock(&self, at: usize, command: CellCommand) -> Option<Command> {
        cell(self.table(at).at_clock(command, Some(self.clock())))
    }

    /// The wall clock as a revision.
    pub(super) fn clock(&self) -> Revision {
        Revision::new(self.wall_time().as_ms() * 1_000).unwrap()
    }

    pub(super) fn note_backup(&self, at: usize) -> Option<Command> {
        let backup = &self.clusters[at].backups.iter().rfind(|backup| !backup.is_abandoned)?.table;
        cell(CellCommand::NoteBackup(SavedBackup {
            revision: backup.revision(),
            cells: backup.federation()?.all(),
        }))
    }

    /// The report may be an old one.
    fn report_of<'a>(&self, other: &'a ModelCluster) -> Option<&'a CellReport> {
        if self.random.one_in(4) { self.random.recent(&other.reports) } else { other.reports.last() }
    }

    /// The other cells that list the cluster at `at`.
    fn inviting_cells(&self, at: usize) -> impl Iterator<Item = &ModelCluster> {
        let lists =
            move |view: &Arc<Federation>| view.cells.iter().any(|cell| cell.cluster == self.clusters[at].id);
        self.others(at).filter(move |one| one.table.federation().is_some_and(lists))
    }

    pub(super) fn set_members(&self, at: usize) -> Option<Command> {
        self.view(at).and_then(|_| cell(CellCommand::SetMembers(members(1 + self.random.below(3)))))
    }

    pub(super) fn learn(&self, at: usize) -> Option<Command> {
        let (view, other) = (self.view(at)?, self.random.any(self.others(at))?);
        let news = view.news_in(&CellReport::decode(&self.report_of(other)?.encode()).unwrap())?;
        let drained: Vec<_> =
            news.view.moves.iter().filter(|one| one.to == view.me && one.phase.seal().is_some()).collect();
        if drained.is_empty() || self.table(at).feature_level() < FeatureLevel::LIVE_MOVES {
            return self.at_clock(at, CellCommand::Learn(news));
        }
        // A cell first learns the rest of the report, and drops what it has left of a drained shard.
        let rest = without_moves(&news);
        if view.news_in(&rest).is_some() || !view.is_confirmed() {
            return self.at_clock(at, CellCommand::Learn(rest));
        }
        let is_clean = drained.iter().all(|one| discard_step(self.table(at), &one.shard.namespace).is_none());
        self.at_clock(at, CellCommand::Learn(news.clone())).filter(|_| is_clean)
    }

    /// A cell takes the root's settings, and a restored root the closures of another cell.
    pub(super) fn adopt(&self, at: usize) -> Option<Command> {
        let (table, view, other) = (self.table(at), self.view(at)?, self.random.any(self.others(at))?);
        let theirs = other.table.federation().filter(|theirs| theirs.settings > view.settings)?;
        let settings = RootSettings::decode(&RootSettings::of(&other.table.view())?.encode()).unwrap();
        if view.me == CellNumber::ROOT {
            return cell(settings.closures_for(&table.view()).filter(|_| view.restore.is_some())?);
        }
        cell(settings.into_command(view.settings, table.access(), table.now()))
            .filter(|_| theirs.me == CellNumber::ROOT)
    }

    pub(super) fn leave(&self, at: usize) -> Option<Command> {
        let are_upgraded =
            self.clusters.iter().all(|one| one.table.feature_level() >= FeatureLevel::LIVE_MOVES);
        self.view(at).filter(|_| are_upgraded).and_then(|_| cell(CellCommand::Leave))
    }

    pub(super) fn retire(&self, at: usize) -> Option<Command> {
        let (view, report) = (self.view(at)?, self.table(at).cell_report()?);
        let can_do_without = |number| {
            self.cell_numbered(at, number)
                .is_some_and(|one| one.table.federation().unwrap().can_do_without(&report))
        };
        (view.standing_of(view.me) == CellStanding::Leaving && view.others().iter().all(can_do_without))
            .then(|| cell(CellCommand::Retire))?
    }

    pub(super) fn view(&self, at: usize) -> Option<&Federation> {
        self.table(at).federation().map(|view| &**view)
    }

    pub(super) fn others(&self, at: usize) -> impl Iterator<Item = &ModelCluster> {
        self.clusters
            .iter()
            .filter(move |one| one.id != self.clusters[at].id && one.table.federation().is_some())
    }

    /// The cluster that the cell at `at` reaches as another cell.
    pub(super) fn cell_numbered(&self, at: usize, number: CellNumber) -> Option<&ModelCluster> {
        let listed = self.view(at)?.cell(number)?.cluster;
        self.others(at).find(|one| one.id == listed)
    }
}

fn without_moves(report: &CellReport) -> CellReport {
    CellReport { view: Arc::new(Federation { moves: Vec::new(), ..(*report.view).clone() }), ..*report }
}

fn candidate(cluster: &ModelCluster) -> Option<Candidate> {
    let may_join = cluster.table.federation().is_some() || cluster.table.check_has_no_import("").is_ok();
    cluster.table.candidate(cluster.id, members(1)).ok().filter(|_| may_join)
}

fn members(count: u64) -> Vec<CellMember> {
    let member =
        |id| CellMember { id, id_in_certificate: id, peer: "host:7401".into(), address: "host:7400".into() };
    (1..=count).map(NodeId::new).map(member).collect()
}

pub(super) fn cell(command: CellCommand) -> Option<Command> {
    Some(Command::Cell(command.into()))
}
