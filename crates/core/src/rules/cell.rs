//! Carries out the commands of a cell: joins, moves, and what it learns from other cells.

mod closed;
mod join;
mod learn;
mod lost;
mod lost_tokens;
mod moves;
mod ownership;
mod removal;
mod settings;

use crate::records::cell::{
    CellCommand, CellEvent, CellNumber, CellRefusal, CellReport, CellStep, Federation, MovePhase, Shard,
};
use crate::records::event::EventKind;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::sync::Arc;
use kunci_types::Revision;

impl LockTable {
    /// This cell's report, if it is in a federation.
    pub fn cell_report(&self) -> Option<CellReport> {
        let mut view = self.federation()?.clone();
        // A report of a seal would make the target take over without the records.
        if view.moves.iter().any(|one| one.live.is_some()) {
            for one in Arc::make_mut(&mut view).moves.iter_mut().filter(|one| one.live.is_some()) {
                (one.phase, one.live) = (MovePhase::Draining, None);
            }
        }
        Some(CellReport { view, revision: self.head.revision })
    }

    pub(crate) fn cell_command(
        &mut self,
        effects: &mut Effects,
        command: &CellCommand,
    ) -> Result<(), CellRefusal> {
        match command {
            CellCommand::Add { name, candidate, root } => {
                return self.add_cell(effects, name, candidate, root);
            }
            CellCommand::Replace(name, candidate) => return self.replace_cell(effects, name, candidate),
            CellCommand::Join(cluster, report) => return self.join(effects, *cluster, report),
            CellCommand::Drain { shard, to, only_if_free } => {
                let shards = self.shards_to_drain(shard, *to)?;
                self.check_is_free(&shards, *only_if_free)?;
                shards.into_iter().for_each(|shard| self.drain(effects, shard, *to));
            }
            CellCommand::SetMembers(members) => self.set_members(members),
            CellCommand::Learn(report) => self.learn(effects, report),
            CellCommand::Adopt(replaces, settings) => self.adopt(effects, *replaces, settings),
            CellCommand::Advance(shard) => self.advance(effects, shard),
            CellCommand::Abort(shard) => self.abort(effects, shard),
            CellCommand::Migrate(command) => return self.migrate(effects, command),
            CellCommand::Leave => return self.leave(),
            CellCommand::Retire => self.retire(effects),
            CellCommand::GiveUp(cell, clock) => return self.give_up(effects, *cell, *clock),
            CellCommand::Inherit(reports, clock) => return self.inherit(effects, reports, *clock),
            CellCommand::JoinInPlace(cluster, report) => {
                return self.join_in_place(effects, *cluster, report);
            }
            CellCommand::NoteBackup(saved) => self.note_backup(*saved),
        }
        Ok(())
    }

    /// Changes the view, and counts that.
    pub(super) fn change_federation(&mut self, change: impl FnOnce(&mut Federation)) {
        if let Some(federation) = self.head.federation.as_mut().map(Arc::make_mut) {
            federation.version += 1;
            change(federation);
        }
    }

    /// Adds an event whose revision is above `floor`, and returns that revision.
    pub(super) fn add_cell_event(
        &mut self,
        effects: &mut Effects,
        floor: Revision,
        (step, other): (CellStep, CellNumber),
        shard: Option<&Shard>,
    ) -> Revision {
        self.head.revision = self.head.revision.max(floor);
        let cell = self.federation().map(|view| view.name_of(other).into()).unwrap_or_default();
        self.add_event(effects, EventKind::Cell(Arc::new(CellEvent { step, cell, shard: shard.cloned() })))
    }
}
