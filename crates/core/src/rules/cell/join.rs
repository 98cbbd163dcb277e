//! How a cluster becomes a cell: new, or restored from a cell's backup.

use crate::records::cell::{
    CELLS_MAX, Candidate, CellMember, CellNumber, CellRecord, CellRefusal, CellReport, CellSet, CellStanding,
    CellStep, ClusterId, Federation, FederationId, LOST_REVISIONS, PendingRestore, Placements,
    RESTORE_CLOSURE, WITHOUT_BACKUP,
};
use crate::records::closure::ClosureRecord;
use crate::records::feature_level::FeatureLevel;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{ClosureId, Reason, ResourceScope, Revision};

impl LockTable {
    /// This cluster as a candidate.
    ///
    /// # Errors
    /// When it isn't a cell yet, and has locks: other cells own their names.
    pub fn candidate(&self, cluster: ClusterId, members: Vec<CellMember>) -> Result<Candidate, CellRefusal> {
        let cell = self.federation().map(|view| (view.id, view.me));
        if cell.is_none()
            && (self.znode_count() > 0
                || self.store.job_count() > 0
                || !self.view().list("", None, 1).is_empty())
        {
            return Err(CellRefusal::NotEmpty);
        }
        Ok(Candidate { cluster, revision: self.head.revision, members, cell })
    }

    /// Checks that no unfinished import has names that begin with `prefix`.
    ///
    /// # Errors
    /// When one has. Another cell would serve a part of the copy as if it were whole.
    pub fn check_has_no_import(&self, prefix: &str) -> Result<(), CellRefusal> {
        let scope = ResourceScope::Prefix(prefix.into());
        let is_importing = self.head.imports.unfinished.iter().any(|(names, _)| names.overlaps(&scope));
        if is_importing { Err(CellRefusal::Importing) } else { Ok(()) }
    }

    /// Below this feature level only the proposer checks it.
    pub(super) fn check_imports_in_log(&self, prefix: &str) -> Result<(), CellRefusal> {
        if self.feature_level() < FeatureLevel::RECOVERY { Ok(()) } else { self.check_has_no_import(prefix) }
    }

    pub(super) fn add_cell(
        &mut self,
        effects: &mut Effects,
        name: &str,
        candidate: &Candidate,
        root: &CellRecord,
    ) -> Result<(), CellRefusal> {
        let view = self.federation().cloned().unwrap_or_else(|| Arc::new(Federation::of_root(root)));
        match view.cells.iter().find(|cell| cell.cluster == candidate.cluster) {
            _ if view.me != CellNumber::ROOT => return Err(CellRefusal::NotRoot),
            _ if !view.is_confirmed() => return Err(CellRefusal::Unconfirmed),
            Some(cell)
                if cell.name == name
                    && cell.cluster != view.cluster
                    && cell.standing == CellStanding::Member =>
            {
                return Ok(());
            }
            None if view.named(name).is_some() => return Err(CellRefusal::NameTaken),
            None if candidate.cell.is_none() => {}
            Some(_) | None => return Err(CellRefusal::OtherCell),
        }
        self.check_imports_in_log("")?;
        let too_many = CellRefusal::TooMany { what: "cells", max: CELLS_MAX };
        let number = CellNumber::new(view.cells.len()).ok_or(too_many)?;
        check_revision(candidate.revision)?;
        self.head.federation = Some(view);
        let record = CellRecord::of(name, candidate, self.head.revision);
        self.change_federation(|view| view.cells.push(record));
        let revision = self.add_cell_event(effects, candidate.revision, (CellStep::Added, number), None);
        if number.get() == 1 {
            self.change_federation(|view| view.settings = revision);
        }
        Ok(())
    }

    /// Any other cell may do this, since the lost one may be the root.
    pub(super) fn replace_cell(
        &mut self,
        effects: &mut Effects,
        name: &str,
        candidate: &Candidate,
    ) -> Result<(), CellRefusal> {
        let view = self.federation().ok_or(CellRefusal::NoFederation)?;
        let number = view.named(name).ok_or(CellRefusal::UnknownCell)?;
        let at = usize::from(number.get());
        if view.cells[at].cluster == candidate.cluster {
            return Ok(());
        }
        if candidate.cell != Some((view.id, number)) || number == view.me {
            return Err(CellRefusal::NotItsBackup);
        }
        check_revision(candidate.revision)?;
        let floor = candidate.revision.max(view.cells[at].since);
        let since = self.add_cell_event(effects, floor, (CellStep::Replaced, number), None);
        self.change_federation(|view| view.set_cell(at, CellRecord::of(name, candidate, since)));
        Ok(())
    }

    pub(super) fn join(
        &mut self,
        effects: &mut Effects,
        cluster: ClusterId,
        report: &CellReport,
    ) -> Result<(), CellRefusal> {
        let theirs = &*report.view;
        let me = theirs.cells.iter().position(|cell| cell.cluster == cluster).and_then(CellNumber::new);
        let me = me.ok_or(CellRefusal::NotInvited)?;
        match self.candidate(cluster, Vec::new())?.cell {
            Some(cell) if cell == (theirs.id, me) => self.change_federation(|view| view.merge_cells(theirs)),
            Some(_) => return Err(CellRefusal::OtherCell),
            None if me == CellNumber::ROOT => return Err(CellRefusal::NotInvited),
            None => {
                self.check_imports_in_log("")?;
                check_revision(report.revision)?;
                let (id, cells) = (theirs.id, theirs.cells.clone());
                let view = Federation { id, me, cluster, cells, ..Federation::of_root(&theirs.cells[0]) };
                self.head.federation = Some(Arc::new(view));
                // The root's tokens from before the federation have any remainder, so this cell's begin above them.
                self.add_cell_event(effects, report.revision, (CellStep::Joined, theirs.me), None);
            }
        }
        Ok(())
    }

    /// The cluster becomes what a restore would make of a backup that has nothing. It learns what it owns from the other cells,
    /// and closes all that. No placement names what the root has by default, so the closure of the restore has no end.
    pub(super) fn join_in_place(
        &mut self,
        effects: &mut Effects,
        cluster: ClusterId,
        report: &CellReport,
    ) -> Result<(), CellRefusal> {
        if self.candidate(cluster, Vec::new())?.cell.is_some() {
            return self.join(effects, cluster, report);
        }
        let theirs = &*report.view;
        let me = theirs.cells.iter().position(|cell| cell.cluster == cluster).and_then(CellNumber::new);
        let me = me.filter(|me| *me != theirs.me).ok_or(CellRefusal::NotInvited)?;
        self.check_imports_in_log("")?;
        check_revision(report.revision)?;
        let (id, cells) = (theirs.id, theirs.cells.clone());
        let restore = Some(PendingRestore { skipped: LOST_REVISIONS, confirmed: CellSet::default() });
        let view = Federation { id, me, cluster, cells, restore, ..Federation::of_root(&theirs.cells[0]) };
        self.head.federation = Some(Arc::new(view));
        self.add_cell_event(effects, report.revision, (CellStep::Joined, theirs.me), None);
        self.head.closures.put(ClosureRecord {
            id: ClosureId::from_log(RESTORE_CLOSURE),
            scope: ResourceScope::everything(),
            reason: Reason::from_log(WITHOUT_BACKUP),
            until: None,
        });
        Ok(())
    }

    pub(super) fn set_members(&mut self, members: &[CellMember]) {
        if self.federation().is_some_and(|view| view.lacks_members(members)) {
            self.change_federation(|view| {
                let own = &mut view.cells[usize::from(view.me.get())];
                (own.version, own.members) = (own.version + 1, members.to_vec());
            });
        }
    }

    /// Gives a table that was made by [`Self::after_restore`] the id of its new cluster. With none, it leaves its federation, and
    /// so owns every name.
    pub fn set_restored_cell(&mut self, cluster: Option<ClusterId>) {
        match cluster {
            Some(cluster) => self.change_federation(|view| view.cluster = cluster),
            None => (self.head.federation, self.head.last_backup) = (None, None),
        }
    }
}

/// An operator passes these revisions on, so they have the limit of a token floor.
fn check_revision(revision: Revision) -> Result<(), CellRefusal> {
    let too_many = CellRefusal::TooMany { what: "revisions", max: Revision::FLOOR_MAX.get() };
    if revision > Revision::FLOOR_MAX { Err(too_many) } else { Ok(()) }
}

impl CellRecord {
    /// The record of a cluster that becomes a cell at revision `since`.
    pub fn of(name: &str, candidate: &Candidate, since: Revision) -> Self {
        let Candidate { cluster, members, .. } = candidate.clone();
        Self { name: name.into(), cluster, since, version: 0, members, standing: CellStanding::Member }
    }
}

impl Federation {
    fn of_root(root: &CellRecord) -> Self {
        Self {
            id: FederationId(root.cluster),
            me: CellNumber::ROOT,
            cluster: root.cluster,
            version: 0,
            cells: [root.clone()].into(),
            placements: Placements::default(),
            moves: Vec::new(),
            settings: Revision::ZERO,
            restore: None,
        }
    }

    /// Whether this cell's record has to be changed to these members.
    pub fn lacks_members(&self, members: &[CellMember]) -> bool {
        self.is_listed() && self.cell(self.me).is_some_and(|own| own.members != members)
    }

    /// The view after a restore that has skipped some revisions. A sealed move stays, since its target may have taken over.
    pub(crate) fn after_restore(&self, skipped: u64) -> Self {
        let moves = self.moves.iter().filter(|one| one.phase.seal().is_some()).cloned().collect();
        let restore = Some(PendingRestore { skipped, confirmed: CellSet::default() });
        Self { cluster: ClusterId::from(0), moves, restore, ..self.clone() }
    }
}
