//! Chooses the revision above which a cell goes on in place of a lost one.
//!
//! That revision is the time in microseconds since 1970, as for a new or a restored cluster. So no recovery takes a federation ahead of
//! the clock, and the clock orders all of them, even when no cell survives from one to the next.
//!
//! A token floor or very much work can take a cell ahead of the clock. The other cells then keep up with it, so their own revisions show
//! that the clock is no bound. Only then does a recovery skip [`LOST_REVISIONS`].

use crate::records::cell::{CellCommand, CellReport, LOST_REVISIONS};
use crate::records::feature_level::FeatureLevel;
use crate::state::table::LockTable;
use kunci_types::Revision;

/// A revision that is at most this far ahead of one cell's clock may only come from another cell's clock: ten seconds.
const CLOCKS_DIFFER_MAX: u64 = 10_000_000;

/// A revision above all that a lost cell can have used, if `highest` is that of the other cells. Without a clock, nothing shows that the
/// lost cell was below it.
pub(super) fn above_lost(highest: Revision, clock: Option<Revision>) -> u64 {
    #[cfg(kunci_inject)]
    if crate::injected::is(crate::injected::Bug::InheritsWithoutSkip) {
        return highest.get();
    }
    match clock {
        Some(clock) if highest.get() <= clock.get() + CLOCKS_DIFFER_MAX => clock.max(highest).get(),
        Some(_) | None => highest.get() + LOST_REVISIONS,
    }
}

impl LockTable {
    /// The form in which a leader proposes this command when its clock shows `clock`.
    pub fn at_clock(&self, command: CellCommand, clock: Option<Revision>) -> CellCommand {
        let in_log = clock.filter(|_| self.feature_level() >= FeatureLevel::CELLS_AT_CLOCK);
        let restore = self.federation().and_then(|view| view.restore);
        if let CellCommand::GiveUp(cell, _) = command {
            CellCommand::GiveUp(cell, in_log)
        } else if let CellCommand::Inherit(reports, _) = command {
            CellCommand::Inherit(reports, in_log)
        } else if let (CellCommand::Learn(report), Some(restore)) = (&command, restore) {
            // At every feature level, a confirmation adds `skipped` to the report's revision.
            let before_skip = above_lost(report.revision, clock).saturating_sub(restore.skipped);
            let revision = Revision::new(before_skip).unwrap_or(Revision::MAX);
            CellCommand::Learn(CellReport { revision, ..report.clone() })
        } else {
            command
        }
    }
}
