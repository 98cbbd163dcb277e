//! Goes on without a cell that is lost for good and has no backup.
//!
//! The root first marks the cell as lost. No cell that knows of this takes anything from the lost one any more. Once all know, their
//! reports together have every decision of the lost cell that anyone will ever hear of. Only then does the root inherit its shards,
//! and does the source of a sealed move to it take that shard back. All these names are closed until an operator opens them.

use super::lost_tokens::above_lost;
use crate::records::cell::{
    CellNumber, CellRecord, CellRefusal, CellReport, CellSet, CellStep, Federation, HistoryLoss,
    LOST_REVISIONS, Placement, Shard,
};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::Revision;

impl Federation {
    /// Whether this cell has been given up.
    pub fn is_lost(&self, number: CellNumber) -> bool {
        self.cell(number).is_some_and(CellRecord::is_lost)
    }

    /// The shards that this cell is to inherit, each with its lost cell.
    pub fn lost_shards(&self) -> impl Iterator<Item = (Shard, CellNumber)> {
        let owned =
            self.placements.iter().filter(|(_, one)| self.me == CellNumber::ROOT && self.is_lost(one.cell));
        let sealed = self.moves.iter().filter(|one| one.phase.seal().is_some() && self.is_lost(one.to));
        sealed.map(|one| (one.shard.clone(), one.to)).chain(
            owned.map(|(namespace, one)| (Shard { namespace: namespace.into(), slots: one.slots }, one.cell)),
        )
    }

    /// Whether [`CellCommand::Inherit`](crate::records::cell::CellCommand::Inherit) has something to do, once all cells agree.
    pub fn has_lost_shards(&self) -> bool {
        self.is_confirmed()
            && self.cells.iter().any(CellRecord::is_lost)
            && self.lost_shards().next().is_some()
    }

    /// Whether the view of another cell has every loss and every replacement that this one has.
    pub fn is_shared_by(&self, theirs: &Self) -> bool {
        self.believes(theirs)
            && theirs.cells.len() >= self.cells.len()
            && self.cells.iter().zip(&theirs.cells).all(|(own, cell)| cell.since >= own.since)
    }

    fn awaited_for_inheritance(&self, reports: &[CellReport]) -> CellSet {
        let agreeing = reports.iter().filter(|report| self.is_shared_by(&report.view));
        self.others().without(agreeing.map(|report| report.view.me).collect())
    }
}

impl LockTable {
    /// A restored root may do this before it is confirmed, since it would wait for the lost cell for ever.
    pub(super) fn give_up(
        &mut self,
        effects: &mut Effects,
        number: CellNumber,
        clock: Option<Revision>,
    ) -> Result<(), CellRefusal> {
        let view = self.federation().cloned().ok_or(CellRefusal::NoFederation)?;
        let record = match view.cell(number) {
            _ if number == CellNumber::ROOT => return Err(CellRefusal::IsRoot),
            _ if view.me != CellNumber::ROOT => return Err(CellRefusal::NotRoot),
            _ if !view.is_listed() && view.restore.is_none() => return Err(CellRefusal::Unconfirmed),
            Some(cell) if cell.is_lost() => return Ok(()),
            Some(cell) if view.others().contains(number) => cell.as_lost(),
            Some(_) | None => return Err(CellRefusal::UnknownCell),
        };
        // A restored cell skips from the root's revision, and the cluster that it replaces may have come near the lost cell's.
        let floor = with_room(above_lost(self.head.revision, clock))?;
        let revision = self.add_cell_event(effects, floor, (CellStep::GaveUp, number), None);
        self.change_federation(|view| {
            view.set_cell(usize::from(number.get()), record);
            // No cell is left that could confirm this root.
            if view.others().is_empty() && view.restore.take().is_some() {
                (view.cells[0].cluster, view.cells[0].since, view.settings) =
                    (view.cluster, revision, revision);
            }
        });
        Ok(())
    }

    pub(super) fn inherit(
        &mut self,
        effects: &mut Effects,
        reports: &[CellReport],
        clock: Option<Revision>,
    ) -> Result<(), CellRefusal> {
        reports.iter().for_each(|report| self.learn(effects, report));
        let is_due =
            |view: &Federation| view.has_lost_shards() && view.awaited_for_inheritance(reports).is_empty();
        let Some(view) = self.federation().filter(|view| is_due(view)).cloned() else { return Ok(()) };
        let believed = reports.iter().filter(|report| view.believes(&report.view));
        let revisions =
            believed.map(|report| report.revision).chain(view.placements.iter().map(|(_, one)| one.epoch));
        let floor = with_room(above_lost(revisions.fold(self.head.revision, Revision::max), clock))?;
        for (shard, lost) in view.lost_shards().collect::<Vec<_>>() {
            self.treat_as_restored(effects, &shard, LOST_REVISIONS);
            let epoch = self.add_cell_event(effects, floor, (CellStep::Inherited, lost), Some(&shard));
            self.change_federation(|view| {
                view.moves.retain(|one| !(one.to == lost && one.shard == shard));
                view.placements
                    .merge(&shard.namespace, Placement { slots: shard.slots, cell: view.me, epoch });
            });
            self.close_range(effects, &shard, HistoryLoss::LostCell);
        }
        Ok(())
    }
}

/// Refuses a floor that leaves too few revisions for the work of the cell.
fn with_room(floor: u64) -> Result<Revision, CellRefusal> {
    let too_many = CellRefusal::TooMany { what: "revisions", max: Revision::MAX.get() };
    Revision::new(floor + LOST_REVISIONS).and(Revision::new(floor)).ok_or(too_many)
}
