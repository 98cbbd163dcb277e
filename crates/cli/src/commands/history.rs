//! `kunci history`.

use crate::exit::{CODES, Exit, Failure};
use crate::flags::AskArgs;
use crate::output::{Output, or_dash, quoted, table};
use crate::text::duration::human;
use crate::text::kinds;
use crate::text::names;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kunci_api::wire::{EventBody, HistoryBody};

const ABOUT: &str = "\
The history has only the events that the cluster still keeps in memory. `kunci audit` goes back
further, and also shows each client's address.";

/// `kunci history`.
#[derive(Debug, Args)]
#[command(after_help = CODES, after_long_help = format!("{ABOUT}\n\n{CODES}"))]
pub(crate) struct HistoryArgs {
    /// The resource.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    resource: String,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Shows what happened to the resource, oldest first.
pub(crate) async fn run(args: &HistoryArgs, output: &Output) -> Result<Exit, Failure> {
    let body = args.ask.reads()?.history(&names::listed(&args.resource)?).await?;
    output.answer(&body, human_form)?;
    Ok(Exit::Done)
}

fn human_form(body: &HistoryBody) -> String {
    let row = |event: &EventBody| {
        let reason = event.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
        vec![
            event.revision.to_string(),
            human(body.cluster_time_ms.saturating_sub(event.cluster_time_ms)),
            or_dash(event.owner.as_deref().map(quoted)),
            or_dash(event.fencing_token),
            format!("{}{reason}", kinds::happened(event)),
        ]
    };
    table(&["REVISION", "AGO", "OWNER", "TOKEN", "WHAT"], &body.events.iter().map(row).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_event_says_how_long_ago_it_was() {
        let event = |revision, cluster_time_ms, kind: &'static str| EventBody {
            revision,
            cluster_time_ms,
            kind: kind.into(),
            owner: Some("w 7".to_owned()),
            ..EventBody::default()
        };
        let events = vec![
            EventBody { fencing_token: Some(2), ..event(2, 1_000, "granted") },
            EventBody { reason: Some("stuck".to_owned()), ..event(3, 60_000, "forced") },
        ];
        let body = HistoryBody { resource: "r".to_owned(), events, cluster_time_ms: 65_000, revision: 3 };
        assert_eq!(
            human_form(&body),
            "REVISION  AGO    OWNER  TOKEN  WHAT\n\
             2         1m04s  \"w 7\"  2      granted\n\
             3         5s     \"w 7\"  -      forced (stuck)"
        );
    }
}
