//! Removes an empty cell. It first takes no more shards, and goes once no other cell can come to depend on it.

use crate::records::cell::{CellNumber, CellRefusal, CellReport, CellStanding, CellStep, Federation};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::Revision;

impl Federation {
    /// Checks that this cell can be removed.
    ///
    /// # Errors
    /// When it is the root, isn't confirmed, or owns something.
    pub fn check_is_removable(&self) -> Result<(), CellRefusal> {
        match self.placements.iter().find(|(_, one)| one.cell == self.me) {
            _ if self.me == CellNumber::ROOT => Err(CellRefusal::IsRoot),
            _ if !self.is_confirmed() => Err(CellRefusal::Unconfirmed),
            #[cfg(kunci_inject)]
            Some(_) if crate::injected::is(crate::injected::Bug::RemovedOwner) => Ok(()),
            Some((namespace, _)) => Err(CellRefusal::Owns(namespace.into())),
            None => Ok(()),
        }
    }

    /// Whether the cell with this view can do without the leaving cell of a report: it knows all that the other knows, and has no
    /// move that only the other could decide.
    pub fn can_do_without(&self, leaving: &CellReport) -> bool {
        let number = leaving.view.me;
        self.standing_of(number) == CellStanding::Leaving
            && self.news_in(leaving).is_none()
            && self.moves.iter().all(|one| one.to != number)
    }

    fn raise_standing(&mut self, standing: CellStanding) {
        let own = &mut self.cells[usize::from(self.me.get())];
        own.standing = own.standing.max(standing);
    }
}

impl LockTable {
    pub(super) fn leave(&mut self) -> Result<(), CellRefusal> {
        self.federation().ok_or(CellRefusal::NoFederation)?.check_is_removable()?;
        self.change_federation(|view| view.raise_standing(CellStanding::Leaving));
        Ok(())
    }

    pub(super) fn retire(&mut self, effects: &mut Effects) {
        let leaving = self.federation().filter(|view| view.standing_of(view.me) == CellStanding::Leaving);
        if let Some(me) = leaving.filter(|view| view.check_is_removable().is_ok()).map(|view| view.me) {
            self.change_federation(|view| view.raise_standing(CellStanding::Removed));
            self.add_cell_event(effects, Revision::ZERO, (CellStep::Removed, me), None);
        }
    }
}
