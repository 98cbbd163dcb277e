//! Carries out the commands of a cell: joins, moves, and what it learns from other cells.

mod join;
mod learn;
mod moves;
mod ownership;
mod settings;

use crate::records::cell::{
    CellCommand, CellEvent, CellNumber, CellRefusal, CellReport, CellStep, Federation, Shard,
};
use crate::records::event::EventKind;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::sync::Arc;
use kunci_types::Revision;

impl LockTable {
    /// This cell's report, if it is in a federation.
    pub fn cell_report(&self) -> Option<CellReport> {
        Some(CellReport { view: self.federation()?.clone(), revision: self.head.revision })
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
                let mut held = shards.iter().flat_map(|shard| self.held_in(shard));
                if *only_if_free && let Some(name) = held.next() {
                    return Err(CellRefusal::Held(name.clone()));
                }
                drop(held);
                shards.into_iter().for_each(|shard| self.drain(effects, shard, *to));
            }
            CellCommand::SetMembers(members) => self.set_members(members),
            CellCommand::Learn(report) => self.learn(effects, report),
            CellCommand::Adopt(replaces, settings) => self.adopt(effects, *replaces, settings),
            CellCommand::Advance(shard) => self.advance(effects, shard),
            CellCommand::Abort(shard) => self.abort(effects, shard),
        }
        Ok(())
    }

    /// Changes the view, and counts that.
    fn change_federation(&mut self, change: impl FnOnce(&mut Federation)) {
        if let Some(federation) = self.head.federation.as_mut().map(Arc::make_mut) {
            federation.version += 1;
            change(federation);
        }
    }

    /// Adds an event whose revision is above `floor`, and returns that revision.
    fn add_cell_event(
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
