//! `kunci cluster transfer`.

use super::args::TransferArgs;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::trouble::patiently;

/// Lets another member lead.
pub(super) async fn run(args: &TransferArgs, output: &Output) -> Result<Exit, Failure> {
    let (patience, calls) = (args.retry.patience, args.ask.calls(args.retry.patience)?);
    let body = patiently(&calls, patience, output, calls.cluster().transfer(args.to)).await?;
    output.answer(&body, |body| format!("node {} leads", body.leader))?;
    Ok(Exit::Done)
}
