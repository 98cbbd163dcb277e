//! The file of a backup: reading it with progress, and describing it.

use crate::exit::{Exit, Failure};
use crate::output::{Output, card};
use jiff::Timestamp;
use kunci_server::backup::{Backup, BackupContents, BackupError};
use serde::Serialize;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

const MIB: u64 = 1 << 20;
/// The bytes between two progress messages: about a second of reading or of receiving.
const PROGRESS_EVERY_BYTES: u64 = 32 * MIB;

/// Reports on standard error how many bytes are done.
pub(super) struct ByteProgress<'a> {
    output: &'a Output,
    command: &'static str,
    bytes: u64,
}

impl<'a> ByteProgress<'a> {
    pub(super) fn new(output: &'a Output, command: &'static str) -> Self {
        Self { output, command, bytes: 0 }
    }

    pub(super) fn add(&mut self, bytes: usize) {
        let before = self.bytes / PROGRESS_EVERY_BYTES;
        self.bytes += bytes as u64;
        if self.bytes / PROGRESS_EVERY_BYTES > before {
            self.output.say(&format!("{} {} MiB", self.command, self.bytes / MIB));
        }
    }
}

struct CountedFile<'a>(&'a File, ByteProgress<'a>);

impl Read for CountedFile<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.read(into).inspect(|bytes| self.1.add(*bytes))
    }
}

/// A backup that passed all checks, as `--json` shows it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BackupJson {
    file: String,
    bytes: u64,
    cluster_id: String,
    saved_at: Option<String>,
    version: String,
    #[serde(flatten)]
    contents: BackupContents,
}

/// Reads the backup at `path` with every check. Messages call it `name`.
pub(super) fn read(path: &Path, name: &Path, output: &Output) -> Result<(Backup, BackupJson), Failure> {
    let failed = |error: BackupError| Failure::new(Exit::Refused, format!("{}: {error}", name.display()));
    let file = File::open(path).map_err(|error| failed(BackupError::Unreadable(error)))?;
    let mut counted = CountedFile(&file, ByteProgress::new(output, "checked"));
    let backup = Backup::read(BufReader::new(&mut counted)).map_err(failed)?;
    let header = backup.header.clone();
    let saved_at = header.saved_at_ms.and_then(|ms| Timestamp::from_millisecond(ms.try_into().ok()?).ok());
    let json = BackupJson {
        file: name.display().to_string(),
        bytes: counted.1.bytes,
        cluster_id: header.cluster,
        saved_at: saved_at.map(|at| format!("{at:.0}")),
        version: header.version,
        contents: backup.contents(),
    };
    Ok((backup, json))
}

impl BackupJson {
    /// Formats the backup for people, under a title with the file's name and `verdict`.
    pub(super) fn card(&self, verdict: &str) -> String {
        let BackupContents { revision, leases, keys, closures, callers, requires_access } = self.contents;
        let fields = [
            ("cluster", Some(self.cluster_id.clone())),
            ("saved at", self.saved_at.clone()),
            ("by", Some(format!("kunci {}", self.version))),
            ("revision", Some(revision.to_string())),
            ("leases", Some(leases.to_string())),
            ("keys", (keys > 0).then(|| keys.to_string())),
            ("closures", (closures > 0).then(|| closures.to_string())),
            ("access", Some(if requires_access { "required" } else { "not required" }.to_owned())),
            ("callers", (callers > 0).then(|| callers.to_string())),
            ("bytes", Some(self.bytes.to_string())),
        ];
        card(&format!("{} {verdict}", self.file), &fields)
    }
}
