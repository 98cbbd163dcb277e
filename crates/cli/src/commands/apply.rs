//! `kunci apply`: compares a file with the cluster's roles, callers and policy, and sends the difference as one change.

mod configuration;
mod difference;
mod file;

use crate::cluster::federation::check_confirmed;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::AskArgs;
use crate::output::Output;
use clap::Args;
pub(super) use configuration::ClusterConfiguration;
use configuration::Configuration;
use difference::Difference;
use kunci_api::wire::{AccessChangeBody, Code};
use kunci_client::unstable::ChangeInCells;
use kunci_client::unstable::wire::Calls;
use std::path::PathBuf;

const ABOUT: &str = r#"The file looks like this:

  [policy]                    # `kunci export` writes all limits
  ttlMsMax = "10m"

  [roles.nightly]
  rules = ["lock,read prefix nightly/"]

  [callers."jobs/nightly"]    # also: identities, note, waitersMax, requestsPerSecondMax
  roles = ["nightly"]
  leasesMax = 10

A role or caller becomes exactly what the file says. Other roles, callers and limits stay, and so do
access tokens and the access mode. All changes are made, or none. It needs the right `access`, and
`policy` to change a limit."#;

/// How often the difference is computed while others change the cluster, which every login to the dashboard does.
const TRIES_MAX: usize = 5;

/// `kunci apply`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}\n   4  --dry-run: the cluster differs from the file"))]
pub(crate) struct ApplyArgs {
    /// The TOML file, or - for standard input.
    file: PathBuf,
    /// Check the file and show the difference, but change nothing. The exit code is 4 if the cluster differs from the file, also
    /// if it only has a role or caller that the file lacks.
    #[arg(long)]
    dry_run: bool,
    /// Also remove the roles and callers that the file doesn't have, with their access tokens.
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// Applies the file, and prints the difference.
pub(crate) async fn run(args: &ApplyArgs, output: &Output) -> Result<Exit, Failure> {
    let (wanted, calls) = (Configuration::read(&args.file)?, args.ask.reads()?);
    let mut tries = 1;
    let difference = loop {
        match apply(args, &wanted, &calls).await {
            Err(Failure { code: Some(Code::AccessChanged | Code::PolicyChanged), .. })
                if tries < TRIES_MAX =>
            {
                tries += 1;
            }
            applied => break applied?,
        }
    };
    output.answer(&difference, Difference::text)?;
    difference.warnings.iter().for_each(|warning| output.message(warning));
    if args.dry_run && difference.is_drift() {
        return Ok(Exit::Drift);
    }
    check_confirmed(&difference.unconfirmed_cells).map(|()| Exit::Done)
}

async fn apply(args: &ApplyArgs, wanted: &Configuration, calls: &Calls) -> Result<Difference, Failure> {
    let (mut difference, request) =
        Difference::between(&ClusterConfiguration::read(calls).await?, wanted, args)?;
    // An empty change is only read. Its answer names the cells that still lack an earlier one.
    if !difference.is_empty() || calls.is_in_federation() {
        let applied: ChangeInCells<AccessChangeBody> = calls.post("/access/apply", &request).await?;
        (difference.warnings, difference.unconfirmed_cells) =
            (applied.body.warnings, applied.unconfirmed_cells);
    }
    Ok(difference)
}
