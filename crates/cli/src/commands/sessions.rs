//! `kunci sessions`: lists the native sessions, shows the locks of one, and ends one for an operator.

use crate::cluster::federation::OneCellArgs;
use crate::cluster::trouble::explain_delay;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::{AskArgs, RetryArgs};
use crate::forcing::{self, NowArgs, announce};
use crate::output::{Form, Output, card, or_dash, quoted, table, table_with_extras};
use crate::text::duration::human;
use crate::text::names;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use kunci_api::wire::{
    Code, Invalid, ListedSessionBody, SessionEndedBody, SessionLeaseBody, SessionStatusBody,
};
use kunci_client::Error;
use kunci_client::unstable::wire::problem;
use kunci_types::{Reason, SessionId};
use serde::{Deserialize, Serialize};

/// The largest page that a node answers.
const PAGE_MAX: u64 = 1_000;

const ABOUT: &str = "\
A session is a group of one client's leases, which one heartbeat renews together. The sessions of
etcd and ZooKeeper clients aren't listed.

  kunci sessions --resource orders/42          whose session holds this lock
  kunci sessions show 5f3a9c                   what else it holds
  kunci sessions end 5f3a9c --reason stuck     end it and all its leases";

/// `kunci sessions`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"), args_conflicts_with_subcommands = true)]
pub(crate) struct SessionsArgs {
    #[command(subcommand)]
    command: Option<SessionsCommand>,
    /// Only sessions that hold this resource.
    #[arg(long, value_name = "NAME", allow_hyphen_values = true, value_parser = NonEmptyStringValueParser::new())]
    resource: Option<String>,
    #[command(flatten)]
    cell: OneCellArgs,
    #[command(flatten)]
    ask: AskArgs,
}

#[derive(Debug, Subcommand)]
enum SessionsCommand {
    /// Show a session and its locks.
    #[command(after_help = CODES)]
    Show(ShowArgs),
    /// End another client's session and all its leases.
    ///
    /// The holder is told, and each lock passes on when the holder lets go of it or the session's time runs out. The
    /// command returns then. You need the right `force` for all resources.
    #[command(after_help = CODES)]
    End(EndArgs),
}

#[derive(Debug, Args)]
struct ShowArgs {
    /// The session's id, as `kunci sessions` lists it.
    #[arg(value_parser = session_id)]
    id: SessionId,
    #[command(flatten)]
    ask: AskArgs,
}

#[derive(Debug, Args)]
struct EndArgs {
    /// The session's id, as `kunci sessions` lists it.
    #[arg(value_parser = session_id)]
    id: SessionId,
    /// The reason, for the audit log.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    reason: String,
    #[command(flatten)]
    now: NowArgs,
    #[command(flatten)]
    retry: RetryArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// A page of sessions, with the field that a federation adds.
#[derive(Serialize, Deserialize)]
struct SessionsJson {
    sessions: Vec<SessionJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    revision: u64,
}

#[derive(Serialize, Deserialize)]
struct SessionJson {
    #[serde(flatten)]
    session: ListedSessionBody,
    #[serde(skip_serializing_if = "Option::is_none")]
    cell: Option<String>,
}

impl SessionsArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        match &self.command {
            None => self.ask.form(),
            Some(SessionsCommand::Show(args)) => args.ask.form(),
            Some(SessionsCommand::End(args)) => args.ask.form(),
        }
    }
}

/// Parses an argument that names a session.
pub(super) fn session_id(text: &str) -> Result<SessionId, Invalid> {
    kunci_api::wire::parse_session_id("sessionId", text)
}

/// Runs the command.
pub(crate) async fn run(args: &SessionsArgs, output: &Output) -> Result<Exit, Failure> {
    match &args.command {
        None => list(args, output).await,
        Some(SessionsCommand::Show(args)) => show(args, output).await,
        Some(SessionsCommand::End(args)) => end(args, output).await,
    }?;
    Ok(Exit::Done)
}

/// Prints all pages as one answer, which has the revision of the first.
async fn list(args: &SessionsArgs, output: &Output) -> Result<(), Failure> {
    let resource = args.resource.as_deref().map(names::resource).transpose()?;
    let calls = args.cell.narrow(args.ask.reads()?);
    let page = async |after| {
        let resource = resource.as_ref().map(|name| name.as_str().to_owned());
        let query = [("resource", resource), ("after", after), ("limit", Some(PAGE_MAX.to_string()))];
        calls.get::<SessionsJson>("/sessions", &query).await.map_err(|error| args.cell.failure(error))
    };
    let mut all = page(None).await?;
    while all.next.is_some() {
        let page = page(all.next).await?;
        all.sessions.extend(page.sessions);
        all.next = page.next;
    }
    output.answer(&all, list_text)
}

/// Prints a session with all pages of its leases.
async fn show(args: &ShowArgs, output: &Output) -> Result<(), Failure> {
    let calls = args.ask.reads()?;
    let mut all = calls.session(args.id, None, Some(PAGE_MAX)).await.map_err(refused)?;
    while all.next.is_some() {
        let page = calls.session(args.id, all.next, Some(PAGE_MAX)).await.map_err(refused)?;
        all.leases.extend(page.leases);
        all.next = page.next;
    }
    output.answer(&all, show_text)
}

async fn end(args: &EndArgs, output: &Output) -> Result<(), Failure> {
    let reason = names::read("reason", Reason::parse(&args.reason))?;
    let (retry_timeout, calls) = (args.retry.retry_timeout, args.ask.calls(args.retry.retry_timeout)?);
    let ending = async {
        let body = calls.force_end_session(args.id, &reason, args.now.mode()).await?;
        if !body.waits_for.is_empty() {
            announce(&body.waits_for, output);
            calls.until_session_passed_on(args.id, &body.waits_for, &reason).await?;
        }
        Ok(SessionEndedBody { waits_for: Vec::new(), ..body })
    };
    let body = explain_delay(&calls, retry_timeout, output, ending).await.map_err(refused)?;
    output.answer(&body, |_| format!("session {} is ended, with all its leases", args.id))
}

/// Converts an error to a failure with advice for an operator. The usual advice for a session that is gone is meant for a holder.
fn refused(error: Error) -> Failure {
    let is_gone =
        problem(&error).is_some_and(|problem| matches!(problem.code, Code::NotHolder | Code::LeaseEnded));
    let failure = forcing::failure(error);
    if !is_gone || failure.exit != Exit::Refused {
        return failure;
    }
    let text =
        "the session has ended, or never began in this cluster; `kunci sessions` lists the current ones";
    Failure { text: text.to_owned(), ..failure }
}

fn list_text(body: &SessionsJson) -> String {
    let row = |SessionJson { session, cell }: &SessionJson| {
        vec![
            session.session_id.clone(),
            quoted(&session.owner),
            session.lease_count.to_string(),
            session.waiter_count.to_string(),
            human(session.remaining_ms),
            human(session.age_ms),
            or_dash(cell.as_ref()),
            or_dash(session.address.as_ref()),
            or_dash(session.caller.as_deref().map(quoted)),
            or_dash(session.guarded.then_some("yes")),
        ]
    };
    table_with_extras(
        &["SESSION", "OWNER", "LEASES", "WAITING", "ENDS IN", "AGE"],
        &["CELL", "ADDRESS", "CALLER", "GUARDED"],
        &body.sessions.iter().map(row).collect::<Vec<_>>(),
    )
}

fn show_text(body: &SessionStatusBody) -> String {
    let session = &body.session;
    let fields = [
        ("owner", Some(quoted(&session.owner))),
        ("caller", session.caller.as_deref().map(quoted)),
        ("address", session.address.clone()),
        ("ends in", Some(format!("{} of {}", human(session.remaining_ms), human(session.ttl_ms)))),
        ("age", Some(human(session.age_ms))),
        ("guarded", session.guarded.then(|| "yes".to_owned())),
        ("leases", Some(session.lease_count.to_string())),
        ("waiting", Some(session.waiter_count.to_string())),
    ];
    let head = card(&format!("session {}", session.session_id), &fields);
    if body.leases.is_empty() {
        return head;
    }
    let row = |lease: &SessionLeaseBody| vec![quoted(&lease.resource), lease.fencing_token.to_string()];
    format!("{head}\n\n{}", table(&["RESOURCE", "TOKEN"], &body.leases.iter().map(row).collect::<Vec<_>>()))
}
