//! `kunci close`: creates a closure, a maintenance block that stops new grants for a resource or a prefix.

use crate::cluster::federation::check_confirmed;
use crate::cluster::trouble::explain_delay;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::{AskArgs, ClosureScopeArgs, RetryArgs};
use crate::output::Output;
use crate::text::duration::{as_ms, parse_positive};
use crate::text::{kinds, names};
use clap::Args;
use kunci_api::wire::{CloseArguments, CloseRequest};
use kunci_types::{CloseFor, ClosureId, Reason, ResourceScope};
use std::time::Duration;
use twox_hash::XxHash3_64;

const ABOUT: &str = "\
Current holders keep their leases, and can still renew and release them. `kunci ls` shows which
holders remain. Waiters keep their places until their waits time out. An acquire that doesn't wait
is refused with your reason. To change the duration or the reason, run the command again. You need
the right `force` for all resources that you close.

A closure also stops the locks of Redis, etcd and ZooKeeper clients, and the semaphores of their usual
libraries. If you have built a semaphore from Redis commands, read docs/redis.md first.

  kunci close orders/ --prefix --for 2h --reason migration   block new grants for two hours
  kunci closures                                             list what is closed
  kunci open orders/ --prefix                                end the closure early";

/// `kunci close`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"))]
pub(crate) struct CloseArgs {
    #[command(flatten)]
    scope: ClosureScopeArgs,
    /// The reason, shown to clients that are refused and written to the audit log.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    reason: String,
    /// End the closure after this long. Default: the closure lasts until `kunci open`.
    #[arg(long = "for", value_parser = parse_positive, value_name = "DURATION")]
    close_for: Option<Duration>,
    /// A name for this closure (maintenance block). Closures with different ids can cover the same resources. Default:
    /// an id derived from the resource or prefix.
    #[arg(long, value_parser = ClosureId::parse)]
    id: Option<ClosureId>,
    #[command(flatten)]
    retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Makes a closure, or replaces the reason and the end of the one with this id.
pub(crate) async fn run(args: &CloseArgs, output: &Output) -> Result<Exit, Failure> {
    let scope = args.scope.read()?;
    let id = args.id.as_ref().map_or_else(|| derived_id(&scope), ClosureId::to_string);
    let request = CloseRequest::from(&CloseArguments {
        scope: scope.clone(),
        reason: names::read("reason", Reason::parse(&args.reason))?,
        close_for: args.close_for.map(as_ms).map(CloseFor::from_ms),
    });
    let (retry_timeout, calls) = (args.retry.retry_timeout, args.ask.calls(args.retry.retry_timeout)?);
    let closed = explain_delay(&calls, retry_timeout, output, calls.close(&id, &request)).await?;
    output.answer(&closed, |closed| kinds::closure(&closed.body.closure))?;
    check_confirmed(&closed.unconfirmed_cells)?;
    names::note_on_path(scope.as_str()).iter().for_each(|note| output.message(note));
    Ok(Exit::Done)
}

/// The default id of a closure. It contains a hash of the resource or prefix, which may be longer than an id.
pub(super) fn derived_id(scope: &ResourceScope) -> String {
    let kind = match scope {
        ResourceScope::Prefix(_) => "prefix",
        ResourceScope::Resource(_) => "resource",
    };
    format!("{kind}-{:016x}", XxHash3_64::oneshot(scope.as_str().as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A later version of kunci must derive the same ids, or it couldn't replace the closures that this version made.
    #[test]
    fn a_derived_id_never_changes_and_fits_the_longest_name() {
        assert_eq!(derived_id(&ResourceScope::everything()), "prefix-2d06800538d394c2");
        let name = "n".repeat(256);
        let of_resource = derived_id(&ResourceScope::Resource(names::resource(&name).unwrap()));
        assert!(ClosureId::parse(&of_resource).is_ok());
        assert_ne!(of_resource, derived_id(&ResourceScope::prefix(&name).unwrap()));
    }
}
