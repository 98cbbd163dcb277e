//! The operator's call that removes a cell. The cell itself answers it, or the root if the cell is lost.

use super::between::CellQuestion;
use super::status::{HELD_COUNTED_MAX, HELD_SHOWN_MAX};
use crate::service::{CallKind, CallSource, Outcome, Service, Stamped, refusal};
use kunci_api::wire::{CellRemovalBody, Problem, RemoveCellRequest};
use kunci_core::cell::{CellCommand, CellNumber, CellRefusal, CellStanding, Federation};
use kunci_process::fair;
use kunci_types::{ResourceName, ResourceScope};

impl Service {
    /// Takes the removal of a cell as far as it can go now.
    pub(crate) async fn remove_cell(
        &self,
        asked: &RemoveCellRequest,
        from: &CallSource,
    ) -> Outcome<CellRemovalBody> {
        let admitted = self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        let refused = |why| self.refuse(refusal::cell_unchanged(&why));
        let read = self.read(&admitted, |table| table.federation().cloned()).await?;
        let view = read.value.ok_or_else(|| refused(CellRefusal::NoFederation))?;
        let cell = view.cells.iter().rposition(|cell| cell.name == asked.name).and_then(CellNumber::new);
        let cell = cell.ok_or_else(|| refused(CellRefusal::UnknownCell))?;
        let is_removed = |view: &Federation| view.standing_of(cell) == CellStanding::Removed;
        let mut held = Vec::new();
        let state = match view.check_is_removable() {
            _ if cell != view.me && (view.is_lost(cell) || asked.lost && !is_removed(&view)) => {
                if self.give_up_cell(&view, cell, &admitted).await? { "removed" } else { "leaving" }
            }
            // Its nodes may be stopped only when another cell knows.
            _ if is_removed(&view)
                && cell == view.me
                && self.cell.contacts.others_with(&view, is_removed).is_empty() =>
            {
                "leaving"
            }
            _ if is_removed(&view) => "removed",
            _ if asked.lost && cell != CellNumber::ROOT => return Err(refused(CellRefusal::NotRoot)),
            _ if cell != view.me => return Err(refused(CellRefusal::UnknownCell)),
            Ok(()) if view.standing_of(cell) == CellStanding::Leaving => "leaving",
            removable @ (Ok(()) | Err(CellRefusal::Owns(_))) => {
                let granted = self.granted_elsewhere(&view).await.map_err(|problem| self.refuse(*problem))?;
                if removable.is_err() {
                    "owning"
                } else if granted.is_empty() || asked.ignore_holders {
                    self.change_cell(CellCommand::Leave, &admitted).await?;
                    "leaving"
                } else {
                    held = granted;
                    "relaying"
                }
            }
            Err(why) => return Err(refused(why)),
        };
        let resources =
            held.iter().take(HELD_SHOWN_MAX).filter(|name| self.may_read(from, name)).cloned().collect();
        Ok(Stamped {
            body: CellRemovalBody { state: state.to_owned(), held: held.len() as u64, resources },
            position: read.position,
        })
    }

    /// The resources in other cells whose leases this one has granted.
    async fn granted_elsewhere(&self, view: &Federation) -> Result<Vec<String>, Box<Problem>> {
        let mut names = Vec::new();
        for cell in view.others().iter() {
            let lines = self.ask_for_operator(cell, CellQuestion::Granted, vec![view.me.get()]).await?;
            names.extend(String::from_utf8_lossy(&lines).lines().map(str::to_owned));
        }
        Ok(names)
    }

    /// The answer to [`CellQuestion::Granted`].
    pub(super) async fn granted_by(&self, cell: Option<CellNumber>) -> Vec<u8> {
        let turn = fair::turn(fair::LargeRequest::Read).await;
        let (state, _) = self.frozen_state();
        let names = turn.run(move || cell.map(|cell| state.granted_by(cell, HELD_COUNTED_MAX))).await;
        names.iter().flatten().map(ResourceName::as_str).collect::<Vec<_>>().join("\n").into_bytes()
    }

    /// Whether this cell is leaving, and all others can do without it.
    pub(super) fn may_retire(&self, view: &Federation) -> bool {
        if view.standing_of(view.me) != CellStanding::Leaving || view.check_is_removable().is_err() {
            return false;
        }
        let report = self.replica.local_view(kunci_core::LockTable::cell_report).value;
        report.is_some_and(|own| {
            view.others()
                .without(self.cell.contacts.others_with(view, |theirs| theirs.can_do_without(&own)))
                .is_empty()
        })
    }
}
