//! `kunci watch`.

use crate::duration::parse;
use crate::exit::{CHECK, Exit, Failure};
use crate::flags::AskArgs;
use crate::kinds;
use crate::output::{Output, quoted};
use clap::Args;
use kunci_api::{Code, EventBody};
use kunci_client::unstable::{Watch, Watched};
use kunci_process::boot_now;
use std::time::Duration;

/// `kunci watch`.
#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Only resources whose name begins with this.
    pub(crate) prefix: Option<String>,
    /// Begin after this revision. Without it: with the next event.
    #[arg(long, value_name = "REVISION")]
    pub(crate) after: Option<u64>,
    /// How long to retry while no node is reachable.
    #[arg(
        long = "retry-timeout", visible_alias = "patience", default_value = "30s",
        value_parser = parse, value_name = "DURATION"
    )]
    pub(crate) patience: Duration,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Prints events until it is stopped. After a broken connection it continues with the next event.
///
/// If a new cluster was formed at the same address, its revisions begin again. The command then reports that, and prints all
/// events of the new cluster.
pub(crate) async fn run(args: &WatchArgs, output: &Output) -> Result<Exit, Failure> {
    let mut watch = args.ask.reads()?.watch(args.prefix.clone(), args.after);
    let mut failing_since = boot_now();
    let mut has_said = false;
    loop {
        let why = match watch.next().await {
            Ok(Watched::Event(event)) => {
                output.answer(&*event, human_form)?;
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
            Err(error) => return Err(refusal(error.into(), watch.last_seen())),
        };
        if boot_now().plus(Watch::PAUSE).since(failing_since) >= args.patience {
            return Err(Failure::new(Exit::Unavailable, format!("{why}; {CHECK}")));
        }
        if !has_said {
            has_said = true;
            output.say(&format!("{why} (connecting again)"));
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
    if failure.code != Some(Code::Compacted) {
        return failure;
    }
    let after = after.map(|revision| format!(" after revision {revision}")).unwrap_or_default();
    let text = format!(
        "events{after} were dropped (compacted) before they were read: leave --after out to follow from now on, \
         and read what is held with `kunci ls`"
    );
    Failure { text, ..failure }
}
