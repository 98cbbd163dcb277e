//! `kunci backup verify`.

use super::file;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use clap::Args;
use std::path::PathBuf;

/// `kunci backup verify`.
#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// The backups. The exit code is 1 if any of them can't be restored.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Print one line of JSON for each file.
    #[arg(long)]
    pub(super) json: bool,
}

/// Checks every file, also after one that fails.
pub(super) fn run(args: &VerifyArgs, output: &Output) -> Result<Exit, Failure> {
    let mut exit = Exit::Done;
    for path in &args.files {
        match file::read(path, path, output) {
            Ok((_, json)) => output.answer(&json, |json| json.card("can be restored"))?,
            Err(failure) => {
                output.report(&failure);
                exit = failure.exit;
            }
        }
    }
    Ok(exit)
}
