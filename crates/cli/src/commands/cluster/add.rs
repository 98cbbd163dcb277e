//! `kunci cluster add`.

use super::args::AddArgs;
use super::voter::{joined, tell};
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::trouble::patiently;

/// Adds a new node to the cluster.
pub(super) async fn run(args: &AddArgs, output: &Output) -> Result<Exit, Failure> {
    let patience = args.joining.times.retry.patience;
    let calls = args.ask.calls(patience)?;
    let added = patiently(&calls, patience, output, calls.cluster().add(&args.peer)).await?;
    joined(&calls, added.node_id, &args.joining, output).await?;
    output.answer(&added, |added| tell(&args.joining, added.node_id, None))?;
    Ok(Exit::Done)
}
