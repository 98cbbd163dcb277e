//! Checks a federation: the states of its cells, their settings, their backups, and the moves between them.

use super::finding::DoctorFinding;
use crate::cluster::federation::{is_behind, is_serving, state};
use crate::commands::cells::{FederationReport, open_advice, progress};
use crate::text::kinds;
use kunci_api::wire::{CellBody, CellsBody, MoveBody};

/// A condition of a cell, or of a move out of a cell.
pub(super) struct CellCondition {
    pub(super) kind: &'static str,
    /// When it is reported, for the table in docs/on-call.md.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test that writes the page reads it"))]
    pub(super) when: &'static str,
    pub(super) advice: &'static str,
}

impl CellCondition {
    fn finding(&self, cell: &str, found: String) -> DoctorFinding {
        DoctorFinding::new(self.kind, found, self.advice).of_cell(cell)
    }
}

const UNREACHABLE: CellCondition = CellCondition {
    kind: "cell_unreachable",
    when: "Another cell than the root doesn't answer, or doesn't serve.",
    advice: "start its nodes, or repair the network to their peer addresses: no other cell takes over its \
             names. If it is lost for good, restore it; without a backup, `kunci cells remove NAME --lost` \
             gives it up",
};
const ROOT_UNREACHABLE: CellCondition = CellCondition {
    kind: "cell_unreachable",
    when: "The root doesn't answer, or doesn't serve.",
    advice: "start its nodes, or repair the network to their peer addresses: no other cell takes over its \
             names. If it is lost for good, restore it; without a backup, form an empty cluster, and run `kunci \
             cells join NAME ADDRESS --replace --without-backup`",
};
const RESTORED: CellCondition = CellCondition {
    kind: "cell_restored",
    when: "A cell was restored from a backup, and hasn't finished joining its federation again.",
    advice: "run `kunci cells join NAME ADDRESS --replace`, and make sure that it reaches every other cell",
};
const BEHIND: CellCondition = CellCondition {
    kind: "cell_settings",
    when: "A cell's policy, access rules or closures are older than the root's.",
    advice: "check that its nodes reach the root's peer addresses",
};
const DRAINING: CellCondition = CellCondition {
    kind: "move",
    when: "A move is draining: it waits for holders, and some requests for its names are refused.",
    advice: "`kunci cells` shows the holders: let them finish, end a dead holder's lease with `kunci \
             force-release --now`, or use `kunci cells abort`",
};
const SEALED: CellCondition = CellCondition {
    kind: "move",
    when: "A move is sealed or aborting, so all requests for its names are refused.",
    advice: "make sure that both cells run and reach each other: a seal never times out",
};
const BACKUP_OUTDATED: CellCondition = CellCondition {
    kind: "backup_outdated",
    when: "A cell's last backup is older than a move of its names, or than the removal of a cell.",
    advice: "run `kunci backup save FILE --endpoints ADDRESS` with an address of this cell",
};
/// All conditions above, for docs/on-call.md.
#[cfg(test)]
pub(super) const CELL_CONDITIONS: &[CellCondition] =
    &[UNREACHABLE, ROOT_UNREACHABLE, RESTORED, BEHIND, DRAINING, SEALED, BACKUP_OUTDATED];
/// The kind of a finding whose advice depends on the closure.
pub(super) const NAMES_CLOSED: &str = "names_closed";

pub(super) fn findings(all: &CellsBody) -> Vec<DoctorFinding> {
    all.cells
        .iter()
        .filter_map(|cell| of_cell(cell, all))
        .chain(all.moves.iter().filter_map(of_move))
        .collect()
}

pub(super) fn of_notes(report: &FederationReport) -> Vec<DoctorFinding> {
    let closed = report.closed.iter().map(|one| {
        DoctorFinding::new(NAMES_CLOSED, kinds::closure(&one.closure), open_advice(&one.closure))
            .of_cell(&one.cell)
    });
    let outdated =
        report.outdated_backups.iter().map(|note| BACKUP_OUTDATED.finding(&note.cell, note.detail.clone()));
    let not_read = report.not_read.iter().map(|note| {
        DoctorFinding::not_checked("its closed names and its backup", &note.detail).of_cell(&note.cell)
    });
    closed.chain(outdated).chain(not_read).collect()
}

fn of_cell(cell: &CellBody, all: &CellsBody) -> Option<DoctorFinding> {
    let (condition, found) = if cell.state == "restored" {
        (RESTORED, state(cell))
    } else if !is_serving(cell) {
        let is_root = all.cells.first().is_some_and(|root| root.name == cell.name);
        (if is_root { ROOT_UNREACHABLE } else { UNREACHABLE }, state(cell))
    } else if is_behind(cell, all) {
        (BEHIND, "its policy, access rules or closures are older than the root's".to_owned())
    } else {
        return None;
    };
    Some(condition.finding(&cell.name, found))
}

/// Reports a move whose end depends on a holder or on another cell.
fn of_move(moving: &MoveBody) -> Option<DoctorFinding> {
    let (condition, refused) = match moving.phase.as_str() {
        "copying" | "waiting" => return None,
        "draining" => (DRAINING, "some requests"),
        _ => (SEALED, "all requests"),
    };
    Some(
        condition.finding(&moving.from, format!("{}; {refused} for its names are refused", progress(moving))),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_cell_that_is_down_restored_or_behind_and_a_move_without_a_deadline_are_findings() {
        let cells =
            [("serving", Some(128)), ("serving", Some(64)), ("unreachable", None), ("restored", Some(0))]
                .map(|(state, settings_revision)| CellBody {
                    state: state.to_owned(),
                    settings_revision,
                    ..CellBody::default()
                });
        let moves = ["waiting", "sealed"].map(|phase| {
            json!({ "namespace": "n", "slots": "0-7", "from": "a", "to": "b", "phase": phase, "held": 0, "holders": [] })
        });
        let all = json!({ "cells": cells, "placements": [], "moves": moves });

        let found = findings(&serde_json::from_value(all).unwrap());

        let kinds: Vec<_> = found.iter().map(|finding| finding.kind).collect();
        assert_eq!(kinds, ["cell_settings", "cell_unreachable", "cell_restored", "move"]);
        assert!(found[3].found.contains("(slots 0-7) moves from a to b: sealed"), "{found:?}");
    }
}
