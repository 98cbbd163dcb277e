//! Keeps the revisions of the cells in step with each other and with the clock, so that the tokens of a lost cell have a known bound.

use crate::service::{Service, refusal};
use kunci_api::wire::Problem;
use kunci_core::cell::{CellCommand, CellReport, lags_behind, revisions_in_reserve};
use kunci_core::command::{Command, RaiseRevision};
use kunci_types::{Revision, WallTime};
use std::sync::atomic::Ordering;

impl Service {
    /// A step of a recovery, with the time that the clocks of a majority have reached.
    pub(super) async fn at_clock(&self, command: CellCommand) -> Result<CellCommand, Box<Problem>> {
        let now_ms = self.time_of_day_ms().await.map_err(|refused| refused.problem)?;
        let clock = kunci_replica::revision_at(WallTime::from_ms(now_ms));
        Ok(self.replica.local_view(|table| table.at_clock(command, clock)).value)
    }

    /// How many events this node has applied since its start.
    pub(super) fn events_applied(&self) -> u64 {
        self.replica.measures().events_by_kind().map(|(_, count)| count).sum()
    }

    /// The report as the other cells need it after a second with this many events, if that work takes this cell ahead of the clock.
    pub(super) fn with_reserve(&self, report: &CellReport, events: u64) -> Option<CellReport> {
        let reserve = revisions_in_reserve(events);
        self.cell.reserve.store(reserve, Ordering::Relaxed);
        let revision = Revision::new(report.revision.get().saturating_add(reserve))?;
        (reserve > 0 && revision > own_clock()).then(|| CellReport { revision, ..report.clone() })
    }

    /// Raises this cell's revision if another's is ahead of the clock, or far ahead of this one.
    ///
    /// A restored cell that still waits is left out: it may skip from each other cell's revision, and would skip from its own again.
    pub(super) async fn keep_up_with(&self, report: &CellReport) -> Result<(), Box<Problem>> {
        let (floor, reserve) =
            (report.revision.min(Revision::FLOOR_MAX), self.cell.reserve.load(Ordering::Relaxed));
        let is_due = lags_behind(floor, self.local_revision(), reserve, own_clock())
            && report.view.is_confirmed()
            && self.federation().is_some_and(|view| view.is_confirmed());
        if is_due {
            self.replica
                .propose(Command::RaiseRevision(RaiseRevision { floor }))
                .await
                .map_err(refusal::undecided)?;
        }
        Ok(())
    }
}

/// This node's clock as a revision. A clock that can't be right bounds nothing, so every revision counts as ahead of it.
fn own_clock() -> Revision {
    kunci_process::wall_time().and_then(kunci_replica::revision_at).unwrap_or(Revision::ZERO)
}
