//! `kunci release`.

use crate::cluster::trouble::explain_delay;
use crate::exit::{Exit, Failure};
use crate::flags::{AskArgs, ProofArgs, RetryArgs};
use crate::output::{Output, quoted};
use crate::text::duration::{as_ms, human, parse_positive};
use crate::text::names;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_api::wire::ListedBody;
use kunci_process::timeout;
use std::time::Duration;

/// How long a repeated release waits to learn who holds the resource.
const STATUS_WITHIN: Duration = Duration::from_secs(5);

/// `kunci release`.
#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// The resource.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) resource: String,
    #[command(flatten)]
    pub(crate) proof: ProofArgs,
    /// Record that the job is done, after an acquire with --cron, --every or --at-least. Without this, its run has failed.
    #[arg(long, conflicts_with = "at_least")]
    pub(crate) done: bool,
    /// Why the job's run has failed, such as 'exit code 3'. `kunci jobs show` prints it.
    #[arg(long, conflicts_with_all = ["done", "at_least"], value_name = "TEXT")]
    pub(crate) cause: Option<String>,
    /// Keep the resource closed until this long after the grant. If the
    /// duration exceeds the policy's closeMsMax, the release is refused. `kunci open` opens the resource early.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) at_least: Option<Duration>,
    #[command(flatten)]
    pub(crate) retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Releases the lock.
pub(crate) async fn run(args: &ReleaseArgs, output: &Output) -> Result<Exit, Failure> {
    let (resource, proof) = (names::resource(&args.resource)?, args.proof.read(&args.resource)?);
    let (retry_timeout, calls) = (args.retry.retry_timeout, args.ask.calls(args.retry.retry_timeout)?);
    let releasing = async {
        match (args.at_least, &args.cause) {
            (Some(at_least), _) => calls.release_and_stay_closed(resource, proof, at_least).await,
            (None, Some(cause)) => calls.release_as_failed(resource, proof, cause).await,
            (None, None) if args.done => calls.release_as_done(resource, proof).await,
            (None, None) => calls.release(resource, proof).await,
        }
    };
    let body = explain_delay(&calls, retry_timeout, output, releasing).await?;
    output.answer(&body, |body| match args.at_least.map(as_ms).map(human) {
        _ if body.already => format!("{} was released before", args.resource),
        Some(at_least) => format!("{} released, and closed until {at_least} after its grant", args.resource),
        None => format!("{} released", args.resource),
    })?;
    if body.already {
        // The release has succeeded, so a status that can't be read, as without the right `read`, is no error.
        let status = timeout(STATUS_WITHIN, calls.whole_status(&names::resource(&args.resource)?)).await;
        match status {
            Ok(Ok(body)) if !body.status.held => {}
            Ok(Ok(body)) => output.message(&holder_now(&args.resource, &body.status)),
            Ok(Err(_)) | Err(_) => output.message("another lease may hold it now; `kunci status` shows that"),
        }
    }
    Ok(Exit::Done)
}

/// Says who holds a resource after a release that has changed nothing.
fn holder_now(resource: &str, status: &ListedBody) -> String {
    match (status.holder_count, &status.holder, status.fencing_token) {
        (Some(count @ 2..), ..) => {
            format!("{count} other leases hold {resource} now; `kunci status` lists them")
        }
        (_, Some(holder), Some(token)) => {
            format!(
                "{} holds {resource} now, under fencing token {token}; that lease wasn't released",
                quoted(holder)
            )
        }
        _ => format!("another lease holds {resource} now; `kunci status` shows it"),
    }
}
