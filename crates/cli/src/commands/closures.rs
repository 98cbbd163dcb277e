//! `kunci closures`: lists the closures, the maintenance blocks that stop new grants, of a cluster or of all cells.

use crate::cluster::federation;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::AskArgs;
use crate::output::{Output, or_dash, quoted, table_with_extras};
use crate::text::duration::human;
use crate::text::kinds;
use clap::Args;
use futures::future::join_all;
use kunci_api::wire::{ClosureBody, ClosuresBody, Code};
use kunci_client::Error;
use kunci_client::unstable::wire::Calls;
use kunci_types::CLOSED_RANGE_ID;
use serde_json::{Value, json};

/// `kunci closures`.
#[derive(Debug, Args)]
#[command(after_help = CODES)]
pub(crate) struct ClosuresArgs {
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// The closures of a cluster, or of all cells that answer.
pub(super) struct AllClosures {
    /// The answer of the root, or else of the asked cluster, without the closures that only one cell has.
    pub(super) shared: ClosuresBody,
    /// The closures that only one cell has, each after the name of that cell.
    pub(super) own: Vec<(String, ClosureBody)>,
    /// For each cell that didn't answer: its name and why.
    pub(super) unread: Vec<String>,
    /// Whether the caller lacks the right to learn the names of the other cells, which therefore weren't asked.
    pub(super) is_of_one_cell: bool,
}

/// What a caller without the right `monitor` is told in a federation.
pub(super) const OF_ONE_CELL: &str =
    "the closures that a restore has left in other cells weren't looked at: that needs the right `monitor`";

impl AllClosures {
    pub(super) async fn read(calls: &Calls) -> Result<Self, Error> {
        let shared = calls.closures().await?;
        let mut all = Self { shared, own: Vec::new(), unread: Vec::new(), is_of_one_cell: false };
        if !calls.is_in_federation() {
            return Ok(all);
        }
        let cells = match calls.cells().await {
            Err(error) if error.code() == Some(Code::Forbidden) => {
                return Ok(Self { is_of_one_cell: true, ..all });
            }
            read => read?.cells,
        };
        let answers =
            join_all(cells.iter().map(async |cell| calls.in_cell(&cell.name).closures().await)).await;
        for (cell, answer) in cells.into_iter().zip(answers) {
            match answer {
                Ok(answer) => {
                    let own = answer.closures.iter().filter(|closure| is_of_one_cell(closure));
                    all.own.extend(own.map(|closure| (cell.name.clone(), closure.clone())));
                    // The asked cell may not have the root's last change yet.
                    if cell.number == 0 {
                        all.shared = answer;
                    }
                }
                Err(error) => all.unread.push(federation::unanswered(&cell.name, &error.to_string())),
            }
        }
        if !all.own.is_empty() {
            all.shared.closures.retain(|closure| !is_of_one_cell(closure));
        }
        Ok(all)
    }
}

/// A restore closes all names of its cell, or the ranges whose holders it can't know. Every other closure is the root's, and all
/// cells have it.
pub(super) fn is_of_one_cell(closure: &ClosureBody) -> bool {
    closure.is_of_restore() || closure.id.starts_with(CLOSED_RANGE_ID)
}

/// Lists the closures that the caller may read.
pub(crate) async fn run(args: &ClosuresArgs, output: &Output) -> Result<Exit, Failure> {
    let all = AllClosures::read(&args.ask.reads()?).await?;
    let mut body = json!(all.shared);
    if let Some(Value::Array(closures)) = body.get_mut("closures") {
        closures.extend(all.own.iter().map(|(cell, closure)| {
            let mut closure = json!(closure);
            closure["cell"] = json!(cell);
            closure
        }));
    }
    output.answer(&body, |_| human_form(&all))?;
    if all.is_of_one_cell {
        output.message(OF_ONE_CELL);
    }
    if all.unread.is_empty() {
        return Ok(Exit::Done);
    }
    let text = format!("the list may be incomplete: {}", all.unread.join("; "));
    Err(Failure::new(Exit::Unavailable, text).without_body())
}

fn human_form(all: &AllClosures) -> String {
    let row = |cell: Option<&String>, closure: &ClosureBody| {
        vec![
            or_dash(kinds::scope(closure.resource.as_deref(), closure.prefix.as_deref())),
            or_dash(closure.remaining_ms.map(human)),
            quoted(&closure.reason),
            quoted(&closure.id),
            or_dash(cell),
        ]
    };
    let shared = all.shared.closures.iter().map(|closure| row(None, closure));
    let rows: Vec<_> = shared.chain(all.own.iter().map(|(cell, closure)| row(Some(cell), closure))).collect();
    table_with_extras(&["CLOSED", "OPENS IN", "REASON", "ID"], &["ONLY IN CELL"], &rows)
}
