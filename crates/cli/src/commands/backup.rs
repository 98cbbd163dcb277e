//! `kunci backup`: save the state of a cluster to a file, check such a file, and begin a new cluster from one.

mod file;
mod restore;
mod salvage;
mod save;
mod verify;

use crate::exit::{CODES, Exit, Failure};
use crate::output::{Form, Output};
use clap::{Args, Subcommand};
pub(super) use file::report_broken_invariants_as_errors;
use restore::RestoreArgs;
use save::SaveArgs;
use verify::VerifyArgs;

/// `kunci backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    command: BackupCommand,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Save the state of a running cluster, or of a stopped node's data directory, to a file.
    ///
    /// The cluster keeps serving. The backup contains the policy, callers, roles, closures, and the locks that are
    /// held. The command verifies the backup before it replaces an older file. Keep the file secret, because it
    /// contains lease ids and the values of keys. In a federation, the command saves only the cell at --endpoints.
    ///
    /// Example: `kunci backup save kunci.backup --endpoints db1:7400`
    #[command(after_help = CODES)]
    Save(SaveArgs),
    /// Check that backups can be restored, and show what they hold. Needs no cluster.
    #[command(after_help = CODES)]
    Verify(VerifyArgs),
    /// Make the data directory of a new cluster from a backup, when the old cluster is permanently lost.
    ///
    /// Stop all nodes of the old cluster first. Then restore on any one machine, start its node, and add the other
    /// nodes with `kunci cluster add`. See docs/lost-quorum.md.
    ///
    /// The new cluster has a new id, and its fencing tokens are larger than the old cluster's, and than those of earlier
    /// restores. It has the policy, callers, access tokens and closures of the backup. Nobody holds a lock in the new
    /// cluster, and it grants no lock until the old holders' leases should have ended.
    ///
    /// Example, if no client uses a TTL above 5 minutes:
    ///
    /// `kunci backup restore kunci.backup --data /var/lib/kunci --close-for 5m`
    #[command(after_help = CODES)]
    Restore(RestoreArgs),
}

impl BackupArgs {
    /// Whether it is `backup restore`.
    pub(crate) fn is_restore(&self) -> bool {
        matches!(self.command, BackupCommand::Restore(_))
    }

    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        match &self.command {
            BackupCommand::Save(args) => args.ask.form(),
            BackupCommand::Verify(VerifyArgs { json: true, .. })
            | BackupCommand::Restore(RestoreArgs { json: true, .. }) => Form::Json,
            BackupCommand::Verify(_) | BackupCommand::Restore(_) => Form::Human,
        }
    }
}

/// Runs the command.
pub(crate) async fn run(args: &BackupArgs, output: &Output) -> Result<Exit, Failure> {
    report_broken_invariants_as_errors();
    match &args.command {
        BackupCommand::Save(args) => save::run(args, output).await,
        BackupCommand::Verify(args) => verify::run(args, output),
        BackupCommand::Restore(args) => restore::run(args, output).await,
    }
}
