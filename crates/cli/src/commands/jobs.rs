//! `kunci jobs`: lists the jobs, shows one, and removes the record of one.

mod text;

use crate::cluster::federation::OneCellArgs;
use crate::cluster::trouble::explain_delay;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::{AskArgs, RetryArgs};
use crate::output::{Form, Output, quoted};
use crate::text::names;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use futures::{StreamExt as _, stream};
use kunci_api::wire::{Code, ListedJobBody};
use kunci_client::Error;
use kunci_client::unstable::PageRequest;
use kunci_client::unstable::wire::problem;
use kunci_types::ResourceName;
use serde::Serialize;

/// The largest page that a node answers.
const PAGE_MAX: u64 = 1_000;

/// Enough for the removals to share log entries, and few enough for the connections that a node allows one client.
const REMOVALS_AT_ONCE: usize = 16;

const ABOUT: &str = "\
A job gets a record at its first start, such as `kunci exec NAME --cron '0 5 * * *'`. A state in
capital letters needs attention:

  done      a run has succeeded, and the next one isn't due yet
  running   a run holds the job's lock
  due       the next start runs the job
  FAILED    the last run has failed
  HANGING   the current run has outlasted its period
  OVERDUE   no run has begun an hour after its time, or half a period after one was due

The exit code is 0 even if a job needs attention. You need the right `read`.

  kunci jobs reports/                  did last night's reports succeed?
  kunci jobs --attention               what has gone wrong
  kunci jobs show reports/sales        its last ten runs, and why they failed
  kunci jobs remove reports/retired    forget a job that no host starts any more
  kunci jobs remove tmp/ --prefix      forget all jobs whose names begin so";

/// `kunci jobs`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"), args_conflicts_with_subcommands = true)]
pub(crate) struct JobsArgs {
    #[command(subcommand)]
    command: Option<JobsCommand>,
    /// List only jobs whose names begin with this text.
    prefix: Option<String>,
    /// List only jobs that have failed, hang or are overdue.
    #[arg(long)]
    attention: bool,
    #[command(flatten)]
    cell: OneCellArgs,
    #[command(flatten)]
    ask: AskArgs,
}

#[derive(Debug, Subcommand)]
enum JobsCommand {
    /// Show a job's schedule, its current run, and its last ten runs with the causes of their failures.
    #[command(after_help = CODES)]
    Show(ShowArgs),
    /// Remove the record of a job.
    ///
    /// The job is then no longer done, so its next start runs it, and begins a new record. The record of a job that has a
    /// run or a standby can't be removed. You need the right `force`.
    #[command(after_help = CODES)]
    Remove(RemoveArgs),
}

#[derive(Debug, Args)]
struct ShowArgs {
    /// The job's resource.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    resource: String,
    #[command(flatten)]
    ask: AskArgs,
}

#[derive(Debug, Args)]
struct RemoveArgs {
    /// The job's resource.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    resource: String,
    /// Remove the records of all jobs whose names begin with this text. You also need the right `read`.
    #[arg(long)]
    prefix: bool,
    #[command(flatten)]
    retry: RetryArgs,
    #[command(flatten)]
    ask: AskArgs,
}

impl JobsArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        match &self.command {
            None => self.ask.form(),
            Some(JobsCommand::Show(args)) => args.ask.form(),
            Some(JobsCommand::Remove(args)) => args.ask.form(),
        }
    }
}

/// Runs the command.
pub(crate) async fn run(args: &JobsArgs, output: &Output) -> Result<Exit, Failure> {
    match &args.command {
        None => list(args, output).await,
        Some(JobsCommand::Show(args)) => show(args, output).await,
        Some(JobsCommand::Remove(args)) if args.prefix => remove_under(args, output).await,
        Some(JobsCommand::Remove(args)) => remove(args, output).await,
    }?;
    Ok(Exit::Done)
}

/// Prints all pages as one answer, which has the revision of the first.
async fn list(args: &JobsArgs, output: &Output) -> Result<(), Failure> {
    let calls = args.cell.narrow(args.ask.reads()?);
    let page = async |after| {
        let page = PageRequest { prefix: args.prefix.clone(), after, limit: Some(PAGE_MAX) };
        let read =
            if args.attention { calls.jobs_needing_attention(&page).await } else { calls.jobs(&page).await };
        read.map_err(|error| args.cell.failure(error))
    };
    let mut all = page(None).await?;
    while all.next.is_some() {
        let page = page(all.next).await?;
        all.jobs.extend(page.jobs);
        all.next = page.next;
    }
    output.answer(&all, |all| text::list(&all.jobs))?;
    match all.jobs.iter().filter(|job| job.needs_attention).count() {
        0 => {}
        1 => output.message("1 job needs attention"),
        count => output.message(&format!("{count} jobs need attention")),
    }
    Ok(())
}

async fn show(args: &ShowArgs, output: &Output) -> Result<(), Failure> {
    let body = args.ask.reads()?.job(&names::resource(&args.resource)?).await.map_err(refused)?;
    output.answer(&body, text::one)
}

async fn remove(args: &RemoveArgs, output: &Output) -> Result<(), Failure> {
    let resource = names::resource(&args.resource)?;
    let (retry_timeout, calls) = (args.retry.retry_timeout, args.ask.calls(args.retry.retry_timeout)?);
    let body =
        explain_delay(&calls, retry_timeout, output, calls.remove_job(&resource)).await.map_err(refused)?;
    output.answer(&body, |body| {
        let what =
            if body.already { "there is no record to remove" } else { "removed; its next start runs it" };
        format!("job {}: {what}", quoted(&args.resource))
    })
}

/// What `remove --prefix` has done.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct RemovedJson {
    removed: u64,
    /// The jobs that have a run or a standby, and so keep their records.
    in_use: Vec<String>,
}

async fn remove_under(args: &RemoveArgs, output: &Output) -> Result<(), Failure> {
    let calls = args.ask.calls(args.retry.retry_timeout)?;
    let (mut body, mut page) = (
        RemovedJson::default(),
        PageRequest { prefix: Some(args.resource.clone()), after: None, limit: Some(PAGE_MAX) },
    );
    loop {
        let listed = calls.jobs(&page).await?;
        let remove = async |job: ListedJobBody| {
            (calls.remove_job(&ResourceName::from_log(&job.resource)).await, job.resource)
        };
        let mut removals = stream::iter(listed.jobs).map(remove).buffered(REMOVALS_AT_ONCE);
        while let Some((removed, name)) = removals.next().await {
            match removed {
                Ok(removed) => body.removed += u64::from(!removed.already),
                Err(error) if error.code() == Some(Code::Held) => body.in_use.push(name),
                Err(error) => {
                    return Err(
                        Failure::from(error).and(&format!("{} records were removed before", body.removed))
                    );
                }
            }
        }
        page.after = listed.next;
        if page.after.is_none() {
            break;
        }
    }
    output
        .answer(&body, |body| format!("jobs under {}: {} removed", quoted(&args.resource), body.removed))?;
    let Some(first) = body.in_use.first() else { return Ok(()) };
    let text = format!(
        "{} of them, such as {}, have a run or a standby, so their records stay",
        body.in_use.len(),
        quoted(first)
    );
    Err(Failure::new(Exit::Refused, text).without_body())
}

/// Converts an error to a failure. For these two codes, the usual advice and exit code are meant for a lock and a wrong path.
fn refused(error: Error) -> Failure {
    let of_job = problem(&error).filter(|problem| matches!(problem.code, Code::Held | Code::NotFound));
    let text = of_job.map(|problem| problem.detail.clone());
    let failure = Failure::from(error);
    match text {
        Some(text) => Failure { exit: Exit::Refused, text, ..failure },
        None => failure,
    }
}
