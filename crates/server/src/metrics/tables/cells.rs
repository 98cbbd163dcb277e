//! Metrics of a cell in a federation. A lone cluster has none of them.

use crate::metrics::row::{Row, Section, label};
use crate::metrics::sources::Sources;
use kunci_core::cell::Federation;
use kunci_replica::Lead;
use std::sync::Arc;

pub(super) const SECTION: Section = Section {
    title: "Cells",
    rows: ROWS,
    below: "\nOnly the nodes of a [federation](cells.md) have these metrics.\n",
};

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_cell_info",
        &[label("cell", "its name"), label("federation", "its id")],
        "Always 1. Join other metrics with it to group them by cell.",
        |from, out| {
            let Some(view) = view_of(from) else { return };
            out.under(&[("cell", view.name_of(view.me)), ("federation", &view.id.to_string())], 1);
        },
    ),
    Row::gauge(
        "kunci_cell_confirmed",
        &[],
        "0 while this cell serves nothing, because it was restored or replaced.",
        |from, out| view_of(from).iter().for_each(|view| out.add_flag(view.is_confirmed())),
    ),
    Row::gauge(
        "kunci_cell_reachable",
        &[label("cell", "each other cell")],
        "Whether that cell's leader has answered in the last 3 s. Only a leader reports it.",
        |from, out| {
            let leader = from.member.as_ref().filter(|member| member.service.lead() == Lead::Here);
            let (Some(view), Some(leader)) = (view_of(from), leader) else { return };
            let reachable = leader.service.cell_contacts().reachable(&view);
            for cell in view.others().iter() {
                out.under(&[("cell", view.name_of(cell))], reachable.contains(cell).into());
            }
        },
    ),
    Row::gauge(
        "kunci_cell_settings_revision",
        &[],
        "The root's revision of the policy, access rules and closures that this node has.",
        |from, out| view_of(from).iter().for_each(|view| out.one(view.settings.get())),
    ),
    Row::gauge(
        "kunci_cell_moves",
        &[label("phase", "`draining`, `sealed`")],
        "Moves out of this cell; all before their seal count as `draining`. A sealed move waits for its target, and its resources aren't served here.",
        |from, out| {
            let Some(view) = view_of(from) else { return };
            let sealed = view.moves.iter().filter(|one| one.phase.seal().is_some()).count();
            out.under(&[("phase", "draining")], (view.moves.len() - sealed) as u64);
            out.under(&[("phase", "sealed")], sealed as u64);
        },
    ),
];

fn view_of(from: &Sources<'_>) -> Option<Arc<Federation>> {
    from.member.as_ref()?.service.federation()
}
