//! `kunci release`.

use crate::args::ReleaseArgs;
use crate::duration::{as_ms, human};
use crate::exit::{Exit, Failure};
use crate::names;
use crate::output::Output;
use crate::trouble::patiently;

/// Releases the lock.
pub(crate) async fn run(args: &ReleaseArgs, output: &Output) -> Result<Exit, Failure> {
    let (resource, proof) = (names::resource(&args.resource)?, args.proof.read(&args.resource)?);
    let (patience, calls) = (args.retry.patience, args.ask.calls(args.retry.patience)?);
    let releasing = async {
        match args.at_least {
            Some(at_least) => calls.release_and_stay_closed(resource, proof, at_least).await,
            None => calls.release(resource, proof).await,
        }
    };
    let body = patiently(&calls, patience, output, releasing).await?;
    output.answer(&body, |body| match args.at_least.map(as_ms).map(human) {
        _ if body.already => format!("{} was released before", args.resource),
        Some(at_least) => format!("{} released, and closed until {at_least} after its grant", args.resource),
        None => format!("{} released", args.resource),
    })?;
    Ok(Exit::Done)
}
