//! What several commands need to know about a federation of cells.

use crate::exit::Failure;
use crate::output::Output;
use clap::Args;
use kunci_api::{CellBody, CellsBody, Code};
use kunci_client::Error;
use kunci_client::unstable::Calls;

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

/// Warns of the cells that haven't confirmed a change of the root's settings.
pub(crate) fn warn_unconfirmed(cells: &[String], output: &Output) {
    if !cells.is_empty() {
        output.say(&format!(
            "not confirmed by {}: a cell keeps its old settings until it reaches the root; `kunci doctor` shows which lag",
            cells.join(", ")
        ));
    }
}

/// Reads the federation. It is empty for a lone cluster, also of a release without cells.
pub(crate) async fn read(calls: &Calls) -> Result<CellsBody, Failure> {
    match calls.cells().await {
        Err(error) if error.code() == Some(Code::NotFound) => Ok(CellsBody::default()),
        read => Ok(read?),
    }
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
