//! `kunci renew`.

use crate::args::RenewArgs;
use crate::duration::{as_ms, human};
use crate::exit::{Exit, Failure};
use crate::names;
use crate::output::{Output, card};
use crate::trouble::patiently;
use kunci_api::{RenewBody, Renewed};
use kunci_types::Ttl;

/// Gives the lease its full time again.
pub(crate) async fn run(args: &RenewArgs, output: &Output) -> Result<Exit, Failure> {
    let renewed = Renewed {
        resource: names::resource(&args.resource)?,
        proof: args.proof.read(&args.resource)?,
        ttl: args.ttl.map(|ttl| Ttl::from_ms(as_ms(ttl))),
    };
    let (patience, calls) = (args.retry.patience, args.ask.calls(args.retry.patience)?);
    let body = patiently(&calls, patience, output, calls.renew(renewed)).await?;
    output.answer(&body, |body| human_form(&args.resource, body))?;
    Ok(Exit::Done)
}

fn human_form(resource: &str, body: &RenewBody) -> String {
    let last = body.is_final.then(|| "no later renewal extends it: the total-hold limit".to_owned());
    let ends_in = Some(human(body.remaining_ms));
    let waiting = (body.queue_length > 0).then(|| body.queue_length.to_string());
    let fields = [
        ("ends in", ends_in),
        ("ends at", body.new_expires_at.clone()),
        ("waiting", waiting),
        ("final", last),
    ];
    card(&format!("{resource} renewed"), &fields)
}
