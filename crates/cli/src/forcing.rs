//! What the commands that end other clients' leases have in common: `--now`, and the message about what they wait for.

use crate::exit::{Exit, Failure};
use crate::output::{Output, quoted};
use crate::text::duration::human;
use clap::Args;
use kunci_api::wire::{Code, ForceMode, ForcedLeaseBody};
use kunci_client::Error;
use kunci_client::unstable::wire::problem;

/// How many holders a message names.
const NAMED_MAX: usize = 3;

#[derive(Debug, Args)]
pub(crate) struct NowArgs {
    /// Pass the lock on at once, without waiting for its holder. Use it only for a holder that is known to be dead: a living one
    /// works on beside the next holder until it learns of the loss.
    #[arg(long)]
    now: bool,
}

impl NowArgs {
    /// The mode of the first call. It doesn't wait, so that the command can say what it waits for.
    pub(crate) fn mode(&self) -> ForceMode {
        ForceMode::of(self.now, Some(0))
    }
}

/// Says what a command waits for, if anything.
pub(crate) fn announce(holders: &[ForcedLeaseBody], output: &Output) {
    let Some(longest_ms) = holders.iter().map(|holder| holder.remaining_ms).max() else { return };
    let named = holders.iter().take(NAMED_MAX).map(|one| {
        format!(
            "{} to let go of {} (token {})",
            quoted(&one.holder),
            quoted(&one.resource),
            one.fencing_token
        )
    });
    let more = if holders.len() > NAMED_MAX { ", and for others" } else { "" };
    output.message(&format!(
        "waiting for {}{more}, for at most {}; if the holder is known to be dead, repeat the command with --now",
        named.collect::<Vec<_>>().join(", for "),
        human(longest_ms)
    ));
}

/// Converts an error to a failure. A node that asks for `--now` or `--delete-data` has refused a valid command.
pub(crate) fn failure(error: Error) -> Failure {
    let asks_for_flag = problem(&error).is_some_and(|problem| {
        problem.code == Code::Invalid && matches!(problem.field.as_deref(), Some("now" | "deleteData"))
    });
    let failure = Failure::from(error);
    if asks_for_flag { Failure { exit: Exit::Refused, ..failure } } else { failure }
}
