//! `kunci closures`: lists the closures, the maintenance blocks that stop new grants.

use crate::duration::human;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::AskArgs;
use crate::kinds;
use crate::output::{Output, or_dash, quoted, table};
use clap::Args;
use kunci_api::{ClosureBody, ClosuresBody};

/// `kunci closures`.
#[derive(Debug, Args)]
#[command(after_help = CODES)]
pub(crate) struct ClosuresArgs {
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Lists the closures that the caller may read.
pub(crate) async fn run(args: &ClosuresArgs, output: &Output) -> Result<Exit, Failure> {
    output.answer(&args.ask.reads()?.closures().await?, human_form)?;
    Ok(Exit::Done)
}

fn human_form(body: &ClosuresBody) -> String {
    let row = |closure: &ClosureBody| {
        vec![
            or_dash(kinds::scope(closure.resource.as_deref(), closure.prefix.as_deref())),
            or_dash(closure.remaining_ms.map(human)),
            quoted(&closure.reason),
            quoted(&closure.id),
        ]
    };
    table(&["CLOSED", "OPENS IN", "REASON", "ID"], &body.closures.iter().map(row).collect::<Vec<_>>())
}
