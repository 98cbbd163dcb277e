//! `kunci ls`.

use crate::cluster::federation::OneCellArgs;
use crate::exit::{Exit, Failure};
use crate::flags::AskArgs;
use crate::output::{Output, or_dash, quoted, table_with_extras};
use crate::text::duration::{ends_in, human};
use crate::text::kinds;
use clap::Args;
use kunci_api::wire::{ListBody, ListedBody};
use kunci_client::unstable::PageRequest;

/// `kunci ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// List only resources whose names begin with this text.
    pub(crate) prefix: Option<String>,
    /// Begin after this resource. To get the next page, give the last resource of the previous page.
    #[arg(long, value_name = "RESOURCE", allow_hyphen_values = true)]
    pub(crate) after: Option<String>,
    /// List at most this many resources. Default: 100.
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    #[command(flatten)]
    cell: OneCellArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Lists one page of resources.
pub(crate) async fn run(args: &LsArgs, output: &Output) -> Result<Exit, Failure> {
    let page = PageRequest { prefix: args.prefix.clone(), after: args.after.clone(), limit: args.limit };
    let body =
        args.cell.narrow(args.ask.reads()?).list(&page).await.map_err(|error| args.cell.failure(error))?;
    output.answer(&body, human_form)?;
    if let Some(next) = &body.next {
        output.message(&format!("there are more: repeat with --after {next}"));
    }
    Ok(Exit::Done)
}

fn human_form(body: &ListBody) -> String {
    let row = |lock: &ListedBody| {
        vec![
            quoted(&lock.resource),
            or_dash(lock.holder.as_deref().map(quoted)),
            or_dash(lock.fencing_token),
            or_dash(lock.remaining_ms.map(ends_in)),
            lock.queue_length.to_string(),
            or_dash(lock.cell.as_ref()),
            or_dash(
                kinds::mode(lock.mode.as_deref(), lock.permits_used, lock.permits_of)
                    .or(kinds::waiting_key(lock))
                    .or(kinds::data(lock).map(str::to_owned))
                    .or(kinds::key(lock.key)),
            ),
            or_dash(lock.holder_count),
            or_dash(lock.lock_delay_ms.filter(|_| lock.done).map(|ms| format!("done for {}", human(ms)))),
            or_dash(lock.lock_delay_ms.filter(|_| !lock.done).map(human)),
            or_dash(
                lock.forced
                    .first()
                    .map(|one| format!("{} (token {})", quoted(&one.holder), one.fencing_token)),
            ),
            or_dash(lock.closure.as_ref().map(|closure| quoted(&closure.reason))),
        ]
    };
    table_with_extras(
        &["RESOURCE", "HOLDER", "TOKEN", "ENDS IN", "WAITING"],
        &["CELL", "MODE", "HOLDERS", "JOB", "DELAY", "FORCED", "CLOSED"],
        &body.locks.iter().map(row).collect::<Vec<_>>(),
    )
}
