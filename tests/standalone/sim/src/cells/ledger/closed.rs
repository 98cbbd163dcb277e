//! Follows the quarters that a cell must keep closed until an operator opens them, because it lacks their history.
//!
//! Those are the quarters that it has inherited from a lost cell, and those that moved into it after the backup that it was
//! restored from. A cluster that replaces a cell without a backup lacks the history of all its quarters.

use super::{CellLedger, CellTenure, quarters_in_step};
use crate::cells::units::{Quarter, quarter_of};
use crate::plan::CellRecovery;
use crate::report::FederationStep;
use crate::simulation::Simulation;
use crate::workload::{COUNTER, now_us};
use kunci_core::cell::{CellStep, RESTORE_CLOSURE};
use kunci_core::event::{Event, EventKind};
use std::ops::Range;

impl CellLedger {
    /// Whether a quarter that a cluster gains by its confirmation had moved into the lost cluster after the backup. That can be
    /// known only if the source of the move wasn't lost too.
    pub(super) fn is_newer_than_backup(&self, sim: &Simulation, quarter: Quarter) -> bool {
        let Some((lost, recovery)) = self.clusters[&sim.place()].replaces else { return false };
        let [.., source, last] = &self.owners[&quarter][..] else { return false };
        let backup_us = if recovery == CellRecovery::Restore { self.clusters[&lost].backup_us } else { None };
        last.place == lost && Some(last.from_us) > backup_us && self.clusters[&source.place].lost_us.is_none()
    }

    pub(super) fn begin_closure(&mut self, sim: &Simulation, quarter: Quarter) {
        sim.counts().add_cell_step(FederationStep::RangeClosed);
        self.closed.entry(quarter).or_default().push(CellTenure::begin(sim));
    }

    /// Returns whether the quarter was closed.
    pub(super) fn end_closure(&mut self, sim: &Simulation, quarter: Quarter) -> bool {
        let closure =
            self.closed.get_mut(&quarter).and_then(|all| all.last_mut()).filter(|last| last.lasts_in(sim));
        closure.map(|closure| closure.until_us = Some(now_us(sim))).is_some()
    }

    /// Takes in an event, if it says that the operator has opened such names.
    pub(super) fn opened(&mut self, sim: &Simulation, event: &Event) {
        let opened = &mut self.clusters.entry(sim.place()).or_default().opened;
        opened.extend(quarters_in_step(event, CellStep::Opened));
        for quarter in quarters_in_step(event, CellStep::Closed) {
            opened.remove(&quarter);
        }
        for quarter in quarters_in_step(event, CellStep::Opened) {
            if self.end_closure(sim, quarter) {
                sim.counts().add_cell_step(FederationStep::RangeOpened);
            }
            if quarter == quarter_of(COUNTER) {
                self.counter_resets_us.push(now_us(sim));
            }
        }
        // A root without a backup has no placements for what it owns by default, so one closure covers all names.
        let (owner, record) = (self.last_owner(COUNTER), self.clusters.entry(sim.place()).or_default());
        if let Some((lost, recovery)) = record.replaces
            && (recovery == CellRecovery::EmptyCluster || record.has_endless_closure)
            && matches!(&event.kind, EventKind::Opened { id: Some(id), .. } if id.as_str() == RESTORE_CLOSURE)
        {
            record.closed_until_us = 0;
            if owner == Some(lost) || owner == Some(sim.place()) {
                self.counter_resets_us.push(now_us(sim));
            }
        }
    }

    /// Whether a quarter had to be closed throughout a call.
    pub(in crate::cells) fn was_closed(&self, quarter: Quarter, during_us: &Range<u64>) -> bool {
        self.closed.get(&quarter).is_some_and(|all| all.iter().any(|closure| closure.covers(during_us)))
    }
}
