//! `kunci force-release`.

use crate::cluster::trouble::explain_delay;
use crate::exit::{Exit, Failure};
use crate::flags::{AskArgs, RetryArgs};
use crate::forcing::{self, NowArgs, announce};
use crate::output::{Output, quoted};
use crate::text::{kinds, names};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_api::wire::{Code, ForceMode, ForceReleaseBody, ForceReleaseRequest, Forced, Invalid};
use kunci_client::Error;
use kunci_client::unstable::PageRequest;
use kunci_client::unstable::wire::{Calls, problem};
use kunci_types::{FencingToken, Reason, ResourceName};
use std::time::Duration;
use tokio::time::timeout;

/// The read for a warning delays the release by at most this long.
const LIST_WAIT_MAX: Duration = Duration::from_secs(1);

/// `kunci force-release`.
#[derive(Debug, Args)]
pub(crate) struct ForceReleaseArgs {
    /// The resource.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) resource: String,
    /// The fencing token of the lease to end, so that no later lease is ended by mistake; `kunci status` shows it.
    /// Other holders of the resource keep their leases. A lease on several resources ends for all of them.
    #[arg(long, value_name = "N")]
    pub(crate) token: u64,
    /// The reason, for the audit log.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub(crate) reason: String,
    /// Delete the key even if it is data and no lock, such as a Redis counter. That can't be undone: a counter begins
    /// again at 1.
    #[arg(long)]
    pub(crate) delete_data: bool,
    #[command(flatten)]
    pub(crate) now: NowArgs,
    #[command(flatten)]
    pub(crate) retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Ends the lease with this token, and waits until its lock has passed on.
pub(crate) async fn run(args: &ForceReleaseArgs, output: &Output) -> Result<Exit, Failure> {
    let resource = names::listed(&args.resource)?;
    let token = FencingToken::presented(args.token)
        .map_err(|cause| names::invalid(Invalid::Token { field: "fencingToken".to_owned(), cause }))?;
    let forced = Forced { token, reason: names::read("reason", Reason::parse(&args.reason))? };
    let (retry_timeout, calls) = (args.retry.retry_timeout, args.ask.calls(args.retry.retry_timeout)?);
    let was_waiting = args.now.mode() == ForceMode::Now && is_waiting_key(&calls, &resource).await;
    let request = ForceReleaseRequest::from(&forced).with_mode(args.now.mode());
    let request = if args.delete_data { request.deleting_data() } else { request };
    let forcing = async {
        let body = calls.force_release(&resource, &request).await?;
        announce(&body.waits_for, output);
        calls.until_passed_on(&body.waits_for, &forced.reason).await?;
        Ok(ForceReleaseBody { released: true, waits_for: Vec::new(), ..body })
    };
    let body = explain_delay(&calls, retry_timeout, output, forcing).await.map_err(refused)?;
    output.answer(&body, |_| {
        if args.delete_data {
            format!("{resource}: the data or lease with token {token} is deleted")
        } else {
            format!("{resource}: the lease with token {token} is ended")
        }
    })?;
    if was_waiting {
        output.message(&format!(
            "{} was only waiting for its lock: stop that client now, or it may take the lock together with the next waiter",
            quoted(&body.holder)
        ));
    }
    Ok(Exit::Done)
}

/// Whether an etcd or ZooKeeper client waits for a lock with a key of this name. `false` if the list can't be read in time.
async fn is_waiting_key(calls: &Calls, name: &ResourceName) -> bool {
    let first = PageRequest { prefix: Some(name.to_string()), after: None, limit: Some(1) };
    let Ok(Ok(page)) = timeout(LIST_WAIT_MAX, calls.list(&first)).await else { return false };
    page.locks.iter().any(|row| row.resource == name.as_str() && kinds::waiting_key(row).is_some())
}

/// Converts an error to a failure with advice for an operator. The usual advice for a wrong token is meant for a holder.
fn refused(error: Error) -> Failure {
    let wrong_token = problem(&error).filter(|problem| problem.code == Code::NotHolder);
    let text =
        wrong_token.map(|problem| format!("{}; `kunci status` shows each holder's token", problem.detail));
    let failure = forcing::failure(error);
    match text {
        Some(text) if failure.exit == Exit::Refused => Failure { text, ..failure },
        _ => failure,
    }
}
