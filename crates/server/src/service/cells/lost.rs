//! Goes on without a cell that is lost for good: the operator's call at the root, and the steps that each leader then takes.

use crate::service::{AdmittedCall, Refused, Service, refusal};
use futures::future::join_all;
use kunci_api::wire::{Code, Problem};
use kunci_core::cell::{CellCommand, CellNumber, CellRefusal, CellReport, Federation, Placements};
use std::sync::Arc;

impl Service {
    /// Gives a cell up, unless that is done, and returns whether all cells are through with it.
    pub(super) async fn give_up_cell(
        &self,
        view: &Federation,
        cell: CellNumber,
        admitted: &AdmittedCall,
    ) -> Result<bool, Box<Refused>> {
        if !view.is_lost(cell) {
            self.check_may_give_up(view, cell).await.map_err(|problem| self.refuse(*problem))?;
            let command = self
                .at_clock(CellCommand::GiveUp(cell, None))
                .await
                .map_err(|problem| self.refuse(*problem))?;
            self.change_cell(command, admitted).await?;
            tracing::warn!(cell = view.name_of(cell), "a cell was given up as lost");
            return Ok(false);
        }
        let is_through = |theirs: &Federation| {
            theirs.is_lost(cell)
                && theirs.moves.iter().all(|one| one.to != cell)
                && theirs.placements.iter().all(|(_, one)| one.cell != cell)
        };
        Ok(is_through(view)
            && view.others().without(self.cell.contacts.others_with(view, is_through)).is_empty())
    }

    async fn check_may_give_up(&self, view: &Federation, cell: CellNumber) -> Result<(), Box<Problem>> {
        let record = match view.cell(cell) {
            _ if cell == CellNumber::ROOT => Err(CellRefusal::IsRoot),
            _ if view.me != CellNumber::ROOT => Err(CellRefusal::NotRoot),
            record => record.ok_or(CellRefusal::UnknownCell),
        };
        let record = record.map_err(|why| refusal::cell_unchanged(&why))?;
        let checks =
            join_all(record.members.iter().map(|member| self.replica.check_reaches(record.cluster, member)));
        let Some((member, _)) = record.members.iter().zip(checks.await).find(|(_, check)| check.is_ok())
        else {
            return Ok(());
        };
        let detail = format!(
            "node {} of cell {} answers at {}, and may still grant: stop all nodes of that cell for good, then ask again",
            member.id.get(),
            record.name,
            member.peer
        );
        Err(Problem::new(Code::UnsafeChange, detail).into())
    }

    /// The command that inherits the shards of lost cells, once every other cell has reported that it knows of the losses.
    pub(super) fn inheritance(&self, view: &Federation) -> Option<CellCommand> {
        if !view.has_lost_shards() {
            return None;
        }
        let report_of = |cell| {
            let report =
                self.cell.contacts.last_report(cell).filter(|report| view.is_shared_by(&report.view))?;
            // Only what is new goes into the log. Moves are decided where the stray records are dropped first.
            let placements =
                view.news_in(&report).map_or_else(Placements::default, |news| news.view.placements.clone());
            let view = Arc::new(Federation { placements, moves: Vec::new(), ..(*report.view).clone() });
            Some(CellReport { view, ..report })
        };
        view.others()
            .iter()
            .map(report_of)
            .collect::<Option<_>>()
            .map(|reports| CellCommand::Inherit(reports, None))
    }
}
