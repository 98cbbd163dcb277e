//! `kunci cells join`: carries an invitation from a federation to a new cluster, and waits until that serves as a cell.

use super::args::JoinCellArgs;
use super::report::FederationReport;
use super::{outdated, show};
use crate::cluster::federation;
use crate::exit::{CHECK, Exit, Failure};
use crate::output::Output;
use kunci_api::wire::{AddCellRequest, CellsBody, ClusterBody, Code};
use kunci_client::Error;
use kunci_client::unstable::is_tls_refusal;
use kunci_client::unstable::wire::Calls;
use kunci_process::boot_now;
use kunci_server::FeatureLevel;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two questions.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a wait may last before its reason is reported.
const SAID_AFTER: Duration = Duration::from_secs(3);

/// A cluster that is to become a cell.
pub(crate) struct JoiningCell<'a> {
    pub(crate) name: &'a str,
    pub(crate) calls: &'a Calls,
    pub(crate) root_name: Option<String>,
    pub(crate) replace: bool,
}

pub(super) async fn run(args: &JoinCellArgs, output: &Output) -> Result<(), Failure> {
    let federation = args.ask.calls(args.retry.retry_timeout)?;
    let calls = &calls_of_new_cluster(args).await?;
    if args.replace {
        check_level(args, calls).await?;
    }
    let cell =
        JoiningCell { name: &args.name, calls, root_name: args.root_name.clone(), replace: args.replace };
    let is_restored = args.replace && !args.without_backup;
    let setbacks =
        if is_restored { outdated::setbacks(&args.name, &federation, calls).await? } else { Vec::new() };
    if !args.accept_outdated_backup {
        outdated::refuse(&setbacks)?;
    }
    for setback in &setbacks {
        output.message(setback);
    }
    cell.join_as(&federation, args.without_backup).await?;
    let all = until_serving(&federation, &args.name, args.within, output).await.map_err(|failure| {
        if failure.exit == Exit::Unknown { failure.and(if_lost(args.replace)) } else { failure }
    })?;
    if args.without_backup {
        output.message(&format!(
            "the locks, counters and znodes of the lost {0} are gone, and their holders may still be working, so all its names are \
             closed: `kunci open --all --cell {0}` opens them, except the namespaces that are listed below",
            args.name
        ));
    } else if !args.replace {
        output.message(&format!(
            "save new backups of {} and of the root: a backup from before a cluster became a cell restores as a lone cluster, which \
             grants every name",
            args.name
        ));
    }
    let report = FederationReport::of(all, &federation).await;
    output.answer(&report, show::report)?;
    match report.not_read.iter().find(|note| args.replace && note.cell == args.name) {
        Some(_) => {
            Err(Failure::new(Exit::Unknown, "it is unknown which names stay closed: repeat the command")
                .without_body())
        }
        None => Ok(()),
    }
}

/// The way out of a join that can't be finished. A cell that is being replaced may be the root, which can't be given up.
fn if_lost(replaces: bool) -> &'static str {
    match replaces {
        true => {
            "if the new cluster is lost for good, make another in the same way, and repeat the command with its address"
        }
        false => "if the cluster is lost for good, `kunci cells remove NAME --lost` gives it up",
    }
}

/// Refuses a cluster whose leader serves at a lower level than this release would. It couldn't close names whose history it lacks.
async fn check_level(args: &JoinCellArgs, calls: &Calls) -> Result<(), Failure> {
    let status: ClusterBody = calls.get("/cluster", &[]).await.map_err(of_new_cluster)?;
    let expected = FeatureLevel::LOWEST_SERVED.get();
    let Some(level) = status.feature_level.filter(|level| *level < expected) else { return Ok(()) };
    let address = &args.address;
    let text = format!(
        "the cluster at {address} has feature level {level}, expected at least {expected}: run `kunci cluster raise-level --endpoints {address}`"
    );
    Err(Failure::new(Exit::Refused, text))
}

async fn calls_of_new_cluster(args: &JoinCellArgs) -> Result<Calls, Failure> {
    let target = args.ask.target()?.at(&args.address)?;
    if let Some(file) = &args.cell_access_token_file {
        let calls = target.clone().with_access_token_file(file).calls(args.retry.retry_timeout)?;
        match calls.cell_candidate().await {
            Ok(_) => return Ok(calls),
            // If an earlier run has joined it, it knows only the root's access tokens.
            Err(error) if error.code() == Some(Code::Unauthenticated) => {}
            Err(error) => return Err(of_new_cluster(error)),
        }
    }
    target.calls(args.retry.retry_timeout)
}

impl JoiningCell<'_> {
    /// Makes the three calls of a join, each of which can be repeated.
    pub(crate) async fn join(self, federation: &Calls) -> Result<(), Failure> {
        self.join_as(federation, false).await
    }

    async fn join_as(self, federation: &Calls, without_backup: bool) -> Result<(), Failure> {
        let Self { name, calls, root_name, replace } = self;
        let candidate = calls.cell_candidate().await.map_err(of_new_cluster)?.candidate;
        let request = AddCellRequest { name: name.to_owned(), candidate, root_name, replace, without_backup };
        let invitation = federation.add_cell(&request).await.map_err(|error| of("the federation", error))?;
        calls.join_cells(&invitation).await.map_err(|error| {
            of_new_cluster(error).and(&format!(
                "the federation lists the cell already, so repeat the command to finish; {}",
                if_lost(replace)
            ))
        })
    }
}

/// Waits until the asked cell sees the cell `name` serve under the root's settings.
pub(crate) async fn until_serving(
    calls: &Calls,
    name: &str,
    within: Duration,
    output: &Output,
) -> Result<CellsBody, Failure> {
    let (say_at, give_up_at, mut said) = (boot_now().plus(SAID_AFTER), boot_now().plus(within), false);
    loop {
        let why = match federation::read(calls).await {
            Ok(all) => match all.cells.iter().find(|cell| cell.name == name) {
                None => "the asked cell hasn't heard of it".to_owned(),
                Some(cell) if !federation::is_serving(cell) => federation::state(cell),
                // While the root doesn't answer, only revision 0 shows that the cell has never had its settings.
                Some(cell) if federation::is_behind(cell, &all) || cell.settings_revision == Some(0) => {
                    "it lacks the root's settings".to_owned()
                }
                Some(_) => return Ok(all),
            },
            Err(failure) if failure.exit == Exit::Unavailable => failure.text,
            Err(failure) => return Err(failure.and("the cell has joined, but its state can't be read")),
        };
        if boot_now() >= give_up_at {
            let text = format!(
                "{name} has joined, but doesn't serve after {within:?} ({why}); check that all cells run, reach each other's \
                 peer addresses and trust each other's certificates, then repeat the command"
            );
            return Err(Failure::new(Exit::Unknown, text));
        }
        if boot_now() >= say_at && !std::mem::replace(&mut said, true) {
            output.message(&format!("{name} has joined; waiting until it serves ({why})"));
        }
        sleep(PAUSE).await;
    }
}

fn of_new_cluster(error: Error) -> Failure {
    let failure = of("the new cluster", error);
    match failure.code {
        Some(Code::Unauthenticated) => {
            let text = "the new cluster has access tokens of its own, and accepts none that was given: name its administrator's \
                        as in `kunci cells join NAME ADDRESS --cell-access-token-file FILE`";
            Failure { text: text.to_owned(), ..failure }
        }
        _ if is_tls_refusal(&failure.text) => {
            failure.and("all cells need one authority, which `kunci cert cluster HOST --dir DIR --ca-dir .` gives a new one")
        }
        _ => Failure { text: failure.text.replace(CHECK, "check its address"), ..failure },
    }
}

/// Says which of the two clusters has failed.
fn of(cluster: &str, error: Error) -> Failure {
    let failure = Failure::from(error);
    Failure { text: format!("{cluster}: {}", failure.text), ..failure }
}
