//! `kunci backup save`.

use super::file::{self, ByteProgress};
use crate::exit::{Exit, Failure};
use crate::files;
use crate::flags::{AskArgs, RetryArgs};
use crate::output::Output;
use clap::Args;
use std::io::{self, Write as _};
use std::path::PathBuf;

/// `kunci backup save`.
#[derive(Debug, Args)]
pub(super) struct SaveArgs {
    /// The file to write, which only its owner can read.
    file: PathBuf,
    #[command(flatten)]
    retry_timeout: RetryArgs,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

/// Downloads a backup into a temporary file, and renames that file once the backup has passed its checks.
pub(super) async fn run(args: &SaveArgs, output: &Output) -> Result<Exit, Failure> {
    let unwritten = |error: io::Error| {
        let name = args.file.display();
        Failure::new(
            Exit::Refused,
            format!("write {name}: {error}; name a file in a directory that has room for it"),
        )
    };
    // A device or a pipe would be replaced by the file, not written to.
    if args.file.metadata().is_ok_and(|found| !found.is_file()) {
        return Err(Failure::usage(format!("{} is no file: name the file to write", args.file.display())));
    }
    let calls = args.ask.calls(args.retry_timeout.retry_timeout)?;
    let mut draft = files::draft(&args.file, files::SECRET).map_err(unwritten)?;
    let mut backup = calls.backup().await?;
    let mut progress = ByteProgress::new(output, "received");
    while let Some(bytes) = backup.next().await? {
        draft.write_all(&bytes).map_err(unwritten)?;
        progress.add(bytes.len());
    }
    draft.as_file().sync_all().map_err(unwritten)?;
    let (_, json) = file::read(draft.path(), &args.file, output)?;
    files::put_in_place(draft.path(), &args.file).map_err(unwritten)?;
    output.answer(&json, |json| json.card("is saved"))?;
    Ok(Exit::Done)
}
