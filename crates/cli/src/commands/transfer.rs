//! `kunci transfer`.

use super::acquire::grant_card;
use crate::cluster::trouble::explain_delay;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::{AskArgs, LeaseIdArgs, RetryArgs};
use crate::output::{Output, quoted};
use crate::text::duration::parse_positive;
use crate::text::names;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_client::NextHolder;
use std::time::Duration;

const ABOUT: &str = "\
The old lease ends and a new lease begins in one step, so the lock is never free in between. The
new lease has a new lease id and a larger token. Stop your work before the transfer. Afterwards,
give the new lease id to the next holder, which must renew the lease within its TTL. If the
transfer is refused, the old lease stays valid.

  kunci transfer deploy --lease-file build.lease --to rollout --ttl 5m

If you transfer the lease of a `kunci exec`, exec treats the lock as lost, and ends its command.";

/// `kunci transfer`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"))]
pub(crate) struct TransferLeaseArgs {
    /// The resource. If the lease covers several resources, name any one of them.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    resource: String,
    #[command(flatten)]
    lease: LeaseIdArgs,
    /// The owner of the new lease.
    #[arg(long, value_name = "OWNER", allow_hyphen_values = true)]
    to: String,
    /// The caller that the new lease belongs to, if the cluster has access rules. Default: your own caller.
    #[arg(long, value_name = "CALLER")]
    to_caller: Option<String>,
    /// How long the new lease lasts without renewal. Default: the TTL of the old lease.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    ttl: Option<Duration>,
    /// An id that makes a retry safe: a transfer that is repeated with the same id returns the same new lease. Default:
    /// 128 random bits.
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    request_id: Option<String>,
    #[command(flatten)]
    retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Ends the lease, and prints the new one.
pub(crate) async fn run(args: &TransferLeaseArgs, output: &Output) -> Result<Exit, Failure> {
    let (resource, lease_id) = (names::resource(&args.resource)?, args.lease.read(&args.resource)?);
    let mut next = NextHolder::new(&args.to);
    if let Some(caller) = &args.to_caller {
        next = next.caller(caller);
    }
    if let Some(ttl) = args.ttl {
        next = next.ttl(ttl);
    }
    if let Some(request_id) = &args.request_id {
        next = next.request_id(request_id);
    }
    let (retry_timeout, calls) = (args.retry.retry_timeout, args.ask.calls(args.retry.retry_timeout)?);
    let grant =
        explain_delay(&calls, retry_timeout, output, calls.transfer_to(resource, lease_id, next)).await?;
    let title = match &grant.resources[..] {
        members @ [_, _, ..] => format!("{} are transferred to {}", members.join(", "), quoted(&args.to)),
        _ => format!("{} is transferred to {}", args.resource, quoted(&args.to)),
    };
    // Unlike `acquire`, this keeps a lease whose id couldn't be printed: a release would give the lock to a waiter, which a
    // transfer is meant to prevent.
    output.needing_reader().answer(&grant, |grant| grant_card(&title, grant)).map_err(|unwritten| {
        unwritten
            .with_loss(&format!("to read the new lease id, repeat with --request-id {}", grant.request_id))
    })?;
    Ok(Exit::Done)
}
