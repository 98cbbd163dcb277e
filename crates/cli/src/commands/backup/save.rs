//! `kunci backup save`.

use super::file::{self, BackupJson, ByteProgress};
use super::salvage;
use crate::exit::{Exit, Failure};
use crate::files;
use crate::flags::{AskArgs, RetryArgs};
use crate::output::Output;
use clap::Args;
use kunci_server::backup::Backup;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

/// `kunci backup save`.
#[derive(Debug, Args)]
pub(super) struct SaveArgs {
    /// The file to write, which only its owner can read.
    file: PathBuf,
    /// Read the data directory of a stopped node instead of a running cluster, up to the last log entry that can be
    /// applied. Use this when no node can start, or when the quorum is permanently lost (docs/lost-quorum.md). The
    /// command changes nothing in the directory, and says what the backup may lack.
    #[arg(long, value_name = "DIR", conflicts_with = "endpoints")]
    data: Option<PathBuf>,
    #[command(flatten)]
    retry_timeout: RetryArgs,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

/// Writes a backup into a temporary file, and renames that file once the backup has passed its checks.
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
    let mut draft;
    if let Some(data) = &args.data {
        let backup = salvage::read(data, &args.file)?;
        draft = files::draft(&args.file, files::SECRET).map_err(unwritten)?;
        backup.write(BufWriter::new(&mut draft)).map_err(unwritten)?;
    } else {
        let calls = args.ask.calls(args.retry_timeout.retry_timeout)?;
        draft = files::draft(&args.file, files::SECRET).map_err(unwritten)?;
        let mut backup = calls.backup().await?;
        let mut progress = ByteProgress::new(output, "received");
        while let Some(bytes) = backup.next().await? {
            draft.write_all(&bytes).map_err(unwritten)?;
            progress.add(bytes.len());
        }
    }
    draft.as_file().sync_all().map_err(unwritten)?;
    let json = file::read_restorable(draft.path(), &args.file, output);
    let json = json.map_err(|failure| failure.and("nothing was saved"))?;
    keep_unless_outdated(&args.file, &json, output).map_err(unwritten)?;
    files::put_in_place(draft.path(), &args.file).map_err(unwritten)?;
    output.answer(&json, |json| json.card("is saved"))?;
    Ok(Exit::Done)
}

/// Renames the file at `path` if it is a sound backup that has what `new` lacks. It may be the only backup of a cluster that has
/// lost its data and begun anew, or be newer than what is left in a damaged directory.
fn keep_unless_outdated(path: &Path, new: &BackupJson, output: &Output) -> io::Result<()> {
    let Some((cluster_id, revision)) = File::open(path).ok().and_then(Backup::read_origin) else {
        return Ok(());
    };
    let (extension, what) = if cluster_id != new.cluster_id {
        let id: String = cluster_id.chars().filter(char::is_ascii_alphanumeric).collect();
        (id.clone(), format!("a backup of another cluster, {id}"))
    } else if revision > new.contents.revision {
        (format!("revision-{revision}"), format!("a newer backup, of revision {revision}"))
    } else {
        return Ok(());
    };
    if file::read(path, path, output).is_err() {
        return Ok(());
    }
    let kept = path.with_added_extension(extension);
    files::put_in_place(path, &kept)?;
    output.message(&format!("{} was {what}: it is kept as {}", path.display(), kept.display()));
    Ok(())
}
