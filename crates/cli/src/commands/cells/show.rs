//! Formats cells, placements and moves for people.

use super::placement::NamespaceView;
use super::report::FederationReport;
use crate::cluster::federation::{is_serving, state};
use crate::output::{or_dash, quoted, table};
use crate::text::duration::{ends_in, human};
use crate::text::kinds;
use kunci_api::wire::{CellBody, CellsBody, ClosureBody, ListedBody, MoveBody, PlacementBody};
use kunci_types::SlotRange;
use std::collections::BTreeSet;

/// How names whose history is lost are opened.
pub(crate) fn open_advice(closure: &ClosureBody) -> &'static str {
    if closure.is_of_restore() {
        return "stop the programs that use this cell's names, since they may still hold locks; then run `kunci open --all --cell NAME`, and set \
                each counter above its last value before you start them again";
    }
    "stop the programs that use these names, since they may still hold locks; then run `kunci open NAMESPACE/ --prefix --cell NAME`, and set \
     each counter above its last value before you start them again"
}

pub(super) const NO_FEDERATION: &str =
    "this cluster belongs to no federation; `kunci cells join` makes it the root of one";

/// The federation, and what an operator has to do in it.
pub(super) fn report(report: &FederationReport) -> String {
    let mut paragraphs = vec![federation(&report.all)];
    if !report.closed.is_empty() {
        let lines =
            report.closed.iter().map(|one| format!("cell {}: {}", one.cell, kinds::closure(&one.closure)));
        let advice: BTreeSet<_> = report.closed.iter().map(|one| open_advice(&one.closure)).collect();
        paragraphs.push(lines.chain(advice.into_iter().map(str::to_owned)).collect::<Vec<_>>().join("\n"));
    }
    for note in &report.outdated_backups {
        paragraphs.push(format!(
            "cell {}: {}; {}",
            note.cell,
            note.detail,
            save_backup(&report.all.cells, &note.cell)
        ));
    }
    for note in &report.not_read {
        paragraphs
            .push(format!("cell {} didn't say whether it has closed names: {}", note.cell, note.detail));
    }
    paragraphs.join("\n\n")
}

/// The advice to save a backup of one cell.
pub(super) fn save_backup(cells: &[CellBody], name: &str) -> String {
    let addresses = cells.iter().find(|cell| cell.name == name).map(|cell| cell.addresses.join(","));
    format!(
        "save a new backup of cell {name}: kunci backup save FILE --endpoints {}",
        addresses.unwrap_or_default()
    )
}

fn federation(all: &CellsBody) -> String {
    let (Some(id), Some(root)) = (&all.federation, all.cells.first()) else {
        return NO_FEDERATION.to_owned();
    };
    let row = |cell: &CellBody| {
        vec![
            cell.name.clone(),
            cell.number.to_string(),
            cell.state.clone(),
            or_dash(cell.held),
            or_dash(cell.waiters),
            cell.addresses.join(","),
        ]
    };
    let rows: Vec<_> = all.cells.iter().map(row).collect();
    let mut lines = vec![
        format!("federation {id}"),
        table(&["CELL", "NUMBER", "STATE", "HELD", "WAITING", "ADDRESSES"], &rows),
    ];
    lines.extend(all.cells.iter().filter(|cell| !is_serving(cell)).map(state));
    lines.push(match all.placements.as_slice() {
        [] => format!("\nall namespaces are in {}", root.name),
        placed => format!("\n{}\nall other namespaces are in {}", placements(placed), root.name),
    });
    with_moves(lines.join("\n"), &all.moves)
}

pub(super) fn namespace(view: &NamespaceView) -> String {
    with_moves(placements(&view.placements), &view.moves)
}

/// Neighbouring ranges of one cell share a row, since a large range moves in pieces.
fn placements(all: &[PlacementBody]) -> String {
    let row = |run: &[PlacementBody]| {
        let (first, last) = (SlotRange::parse(&run[0].slots)?, SlotRange::parse(&run.last()?.slots)?);
        let slots = SlotRange::new(first.first(), last.last())?;
        Some(vec![name(&run[0].namespace), slots.to_string(), run[0].cell.clone()])
    };
    let runs = all.chunk_by(|one, next| (&one.namespace, &one.cell) == (&next.namespace, &next.cell));
    table(&["NAMESPACE", "SLOTS", "CELL"], &runs.filter_map(row).collect::<Vec<_>>())
}

fn with_moves(text: String, moves: &[MoveBody]) -> String {
    moves.iter().fold(text, |text, moving| format!("{text}\n\n{}", progress_and_holders(moving)))
}

/// A namespace as the commands take it. The empty one, of the names that begin with `/`, is `/`.
pub(super) fn name(namespace: &str) -> String {
    if namespace.is_empty() { "/".to_owned() } else { quoted(namespace) }
}

/// A namespace, with its slots unless they are all.
pub(super) fn unit(namespace: &str, slots: &str) -> String {
    match SlotRange::parse(slots) {
        Some(SlotRange::ALL) => name(namespace),
        _ => format!("{} (slots {slots})", name(namespace)),
    }
}

/// A move and what it waits for, in one line.
pub(crate) fn progress(moving: &MoveBody) -> String {
    let MoveBody { from, to, phase, held, .. } = moving;
    let cause = match (phase.as_str(), moving.remaining_ms) {
        ("draining", _) => format!(", {held} still held"),
        ("waiting", Some(ms)) => format!(" up to {} for the end of the retry window", human(ms)),
        ("copying", Some(ms)) => {
            format!(", and waiting {} until the restore of {from} no longer keeps it closed", human(ms))
        }
        ("sealed", _) => format!(" until {to} takes over"),
        ("aborting", _) => format!(" once {to} agrees"),
        _ => String::new(),
    };
    format!("{} moves from {from} to {to}: {phase}{cause}", unit(&moving.namespace, &moving.slots))
}

pub(super) fn progress_and_holders(moving: &MoveBody) -> String {
    with_holders(progress(moving), &moving.holders)
}

pub(super) fn with_holders(text: String, holders: &[ListedBody]) -> String {
    if holders.is_empty() {
        return text;
    }
    let row = |lock: &ListedBody| {
        vec![
            quoted(&lock.resource),
            or_dash(lock.holder.as_deref().map(quoted)),
            or_dash(lock.fencing_token),
            or_dash(lock.remaining_ms.or(lock.lock_delay_ms).map(ends_in)),
        ]
    };
    let holders =
        table(&["RESOURCE", "HOLDER", "TOKEN", "ENDS IN"], &holders.iter().map(row).collect::<Vec<_>>());
    holders.lines().fold(text, |text, line| format!("{text}\n  {line}"))
}
