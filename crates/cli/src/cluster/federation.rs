//! What several commands need to know about a federation of cells.

use crate::exit::{Exit, Failure};
use clap::Args;
use kunci_api::wire::{CellBody, CellsBody, Code};
use kunci_client::Error;
use kunci_client::unstable::wire::Calls;

/// The flag that limits a command to one cell.
#[derive(Debug, Args)]
pub(crate) struct OneCellArgs {
    /// In a federation: ask only this cell, which works while others are down.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    cell: Option<String>,
}

impl OneCellArgs {
    /// The calls of the named cell, or else of all.
    pub(crate) fn narrow(&self, calls: Calls) -> Calls {
        self.cell.as_ref().map(|cell| calls.in_cell(cell)).unwrap_or(calls)
    }

    /// The failure of a list. If one of several cells is down, it names the flag.
    pub(crate) fn failure(&self, error: Error) -> Failure {
        if self.cell.is_none() && error.code() == Some(Code::PeerUnreachable) {
            return Failure::from(error).and("--cell NAME lists one of the others");
        }
        error.into()
    }
}

/// Fails if some cells haven't confirmed a change of the root's settings. Call it after the answer is printed.
pub(crate) fn check_confirmed(cells: &[String]) -> Result<(), Failure> {
    if cells.is_empty() {
        return Ok(());
    }
    let text = format!(
        "the root has the change, but it is not confirmed by {}: a cell keeps its old settings until it reaches the root; \
         `kunci doctor` shows which lag; repeat the command to find out whether all have it",
        cells.join(", ")
    );
    Err(Failure::new(Exit::Unknown, text).without_body())
}

/// Names a cell at which a call has failed, for a message.
pub(crate) fn unanswered(cell: &str, why: &str) -> String {
    format!("cell {cell} has failed ({why})")
}

/// The calls of the root, whose settings are the newest. They are `calls` themselves outside a federation, and for a caller that
/// may not learn the root's name. A response must have come through `calls` before.
pub(crate) async fn at_root(calls: &Calls) -> Result<Calls, Failure> {
    if !calls.is_in_federation() {
        return Ok(calls.clone());
    }
    match read(calls).await {
        Err(failure) if failure.code == Some(Code::Forbidden) => Ok(calls.clone()),
        read => Ok(read?.cells.first().map_or_else(|| calls.clone(), |root| calls.in_cell(&root.name))),
    }
}

/// Reads the federation. It is empty for a lone cluster.
pub(crate) async fn read(calls: &Calls) -> Result<CellsBody, Failure> {
    Ok(calls.cells().await?)
}

/// Whether a cell has answered, and serves its names.
pub(crate) fn is_serving(cell: &CellBody) -> bool {
    cell.state == "serving"
}

/// Whether a cell is known to lack the root's newest policy, access rules or closures.
pub(crate) fn is_behind(cell: &CellBody, all: &CellsBody) -> bool {
    let newest = all.cells.first().and_then(|root| root.settings_revision);
    cell.settings_revision.zip(newest).is_some_and(|(own, newest)| own < newest)
}

/// The state of a cell and its cause, for a message.
pub(crate) fn state(cell: &CellBody) -> String {
    let detail = cell.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
    format!("cell {} is {}{detail}", cell.name, cell.state)
}
