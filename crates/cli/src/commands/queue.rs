//! `kunci queue`.

use crate::exit::{Exit, Failure};
use crate::flags::AskArgs;
use crate::output::{Output, or_dash, quoted, table_with_extras};
use crate::text::duration::{has_end, human};
use crate::text::kinds;
use crate::text::names;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_api::wire::{QueueBody, WaiterBody};

/// `kunci queue`.
#[derive(Debug, Args)]
pub(crate) struct QueueArgs {
    /// The resource.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) resource: String,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Shows who waits, in order.
pub(crate) async fn run(args: &QueueArgs, output: &Output) -> Result<Exit, Failure> {
    let body = args.ask.reads()?.queue(&names::listed(&args.resource)?).await?;
    output.answer(&body, human_form)?;
    Ok(Exit::Done)
}

fn human_form(body: &QueueBody) -> String {
    let row = |waiter: &WaiterBody| {
        vec![
            waiter.position.to_string(),
            quoted(&waiter.owner),
            human(waiter.waited_ms),
            or_dash(Some(waiter.wait_remaining_ms).filter(has_end).map(human)),
            if waiter.attached { "yes" } else { "no" }.to_owned(),
            or_dash(kinds::mode(waiter.mode.as_deref(), waiter.permits, waiter.permits_of)),
            or_dash(
                waiter.any.and(kinds::need(waiter)).or(waiter.resource_count.map(|count| count.to_string())),
            ),
        ]
    };
    table_with_extras(
        &["POSITION", "OWNER", "WAITED", "WAITS FOR", "ATTACHED"],
        &["MODE", "RESOURCES"],
        &body.waiters.iter().map(row).collect::<Vec<_>>(),
    )
}
