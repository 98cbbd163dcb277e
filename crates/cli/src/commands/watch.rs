//! `kunci watch`.

use crate::cluster::federation::OneCellArgs;
use crate::exit::{Exit, Failure, with_check};
use crate::flags::AskArgs;
use crate::output::{Output, quoted};
use crate::text::duration::parse;
use crate::text::kinds;
use clap::Args;
use kunci_api::wire::{Code, EventBody};
use kunci_client::unstable::wire::{Watch, Watched};
use kunci_process::boot_now;
use serde::Serialize;
use std::time::Duration;

/// `kunci watch`.
#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Watch only resources whose names begin with this text.
    pub(crate) prefix: Option<String>,
    /// Begin after this revision. To watch several cells, give a `cursor` from the output of --json or of
    /// `kunci ls --json` instead. Default: begin with the next event.
    #[arg(long, value_name = "REVISION", value_parser = cursor)]
    pub(crate) after: Option<String>,
    /// How long to retry while no node is reachable.
    #[arg(
        long = "retry-timeout", default_value = "30s",
        value_parser = parse, value_name = "DURATION"
    )]
    pub(crate) retry_timeout: Duration,
    #[command(flatten)]
    cell: OneCellArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// An event under `--json`.
#[derive(Serialize)]
struct EventJson<'a> {
    #[serde(flatten)]
    event: &'a EventBody,
    /// In a watch of several cells: the value of `--after` that goes on after this event.
    #[serde(skip_serializing_if = "Option::is_none")]
    cursor: Option<&'a str>,
}

/// Reads a revision, or a cursor, which the server checks.
fn cursor(text: &str) -> Result<String, &'static str> {
    match text.parse::<u64>() {
        Ok(revision) => Ok(revision.to_string()),
        Err(_) if text.contains(':') => Ok(text.to_owned()),
        Err(_) => Err("expected a revision such as 128, or a cursor such as 0:128,1:193"),
    }
}

/// Prints events until it is stopped. After a broken connection it continues with the next event.
///
/// If a new cluster was formed at the same address, its revisions begin again. The command then reports that, and prints all
/// events of the new cluster.
pub(crate) async fn run(args: &WatchArgs, output: &Output) -> Result<Exit, Failure> {
    let mut watch = args.cell.narrow(args.ask.reads()?).watch_from(args.prefix.clone(), args.after.clone());
    let mut failing_since = boot_now();
    let mut has_said = false;
    loop {
        let why = match watch.next().await {
            Ok(Watched::Event(event)) => {
                let cursor = watch.cursor().filter(|_| watch.last_seen().is_none());
                output
                    .needing_reader()
                    .answer(&EventJson { event: &event, cursor }, |_| human_form(&event))?;
                failing_since = boot_now();
                continue;
            }
            Ok(Watched::Connected) => {
                (failing_since, has_said) = (boot_now(), false);
                continue;
            }
            Ok(Watched::OtherCluster) => {
                (failing_since, has_said) = (boot_now(), false);
                "this is another cluster than before, and its revisions begin anew: so does this watch"
                    .to_owned()
            }
            Ok(Watched::Interrupted(why)) => why,
            Ok(_) => continue,
            Err(error) => return Err(refusal(error.into(), watch.last_seen())),
        };
        if boot_now().plus(Watch::PAUSE).since(failing_since) >= args.retry_timeout {
            return Err(Failure::new(Exit::Unavailable, with_check(&why)));
        }
        if !has_said {
            has_said = true;
            output.message(&format!("{why} (connecting again)"));
        }
    }
}

fn human_form(event: &EventBody) -> String {
    let about = [
        kinds::scope(event.resource.as_deref(), event.prefix.as_deref()),
        event.owner.as_deref().map(quoted),
        event.fencing_token.map(|token| format!("token {token}")),
    ];
    let reason = event.reason.as_deref().map(|reason| format!("({})", quoted(reason)));
    let parts: Vec<_> = about.into_iter().flatten().chain(kinds::details(event)).chain(reason).collect();
    format!("{:>8}  {:14}  {}", event.revision, event.kind, parts.join("  "))
}

fn refusal(failure: Failure, after: Option<u64>) -> Failure {
    // A move between cells ends a watch with the same code.
    if failure.code != Some(Code::Compacted) || failure.text.contains("another cell") {
        return failure;
    }
    let after = after.map(|revision| format!(" after revision {revision}")).unwrap_or_default();
    let text = format!(
        "events{after} were dropped (compacted) before they were read: leave --after out to follow from now on, \
         and read what is held with `kunci ls`"
    );
    Failure { text, ..failure }
}
