//! `kunci cluster replace`.

use super::args::ReplaceArgs;
use super::voter::{joined, says_it_votes, tell};
use crate::cluster::trouble::explain_delay;
use crate::exit::{Exit, Failure};
use crate::output::Output;

/// Lets a new node take the place of a member.
pub(super) async fn run(args: &ReplaceArgs, output: &Output) -> Result<Exit, Failure> {
    let retry_timeout = args.joining.times.retry.retry_timeout;
    let calls = args.ask.calls(retry_timeout)?;
    let replaced =
        explain_delay(&calls, retry_timeout, output, calls.cluster().replace(args.node_id, &args.peer))
            .await?;
    let target = args.ask.target()?;
    tokio::select! {
        biased;
        waited = joined(&calls, replaced.node_id, &args.joining, output) => waited?,
        () = says_it_votes(&target, &calls, replaced.node_id) => {}
    }
    output.answer(&replaced, |replaced| tell(&args.joining, replaced.node_id, Some(replaced.replaces)))?;
    Ok(Exit::Done)
}
