//! `kunci release`.

use crate::args::ReleaseArgs;
use crate::exit::{Exit, Failure};
use crate::names;
use crate::output::Output;
use crate::trouble::patiently;

/// Releases the lock.
pub(crate) async fn run(args: &ReleaseArgs, output: &Output) -> Result<Exit, Failure> {
    let (resource, proof) = (names::resource(&args.resource)?, args.proof.read(&args.resource)?);
    let (patience, calls) = (args.retry.patience, args.ask.calls(args.retry.patience)?);
    let body = patiently(&calls, patience, output, calls.release(resource, proof)).await?;
    output.answer(&body, |body| {
        format!("{} {}", args.resource, if body.already { "was released before" } else { "released" })
    })?;
    Ok(Exit::Done)
}
