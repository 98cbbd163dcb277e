//! `kunci cluster replace`.

use super::args::ReplaceArgs;
use super::voter::{joined, tell};
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::trouble::patiently;

/// Lets a new node take the place of a member.
pub(super) async fn run(args: &ReplaceArgs, output: &Output) -> Result<Exit, Failure> {
    let patience = args.joining.times.retry.patience;
    let calls = args.ask.calls(patience)?;
    let replaced =
        patiently(&calls, patience, output, calls.cluster().replace(args.node_id, &args.peer)).await?;
    joined(&calls, replaced.node_id, &args.joining, output).await?;
    output.answer(&replaced, |replaced| tell(&args.joining, replaced.node_id, Some(replaced.replaces)))?;
    Ok(Exit::Done)
}
