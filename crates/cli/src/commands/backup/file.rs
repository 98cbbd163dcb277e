//! The file of a backup: reading it with progress, and describing it.

use crate::exit::{Exit, Failure};
use crate::output::{Output, card};
use crate::text::duration::human;
use jiff::Timestamp;
use kunci_server::backup::{Backup, BackupContents, BackupError, Salvage};
use serde::Serialize;
use std::collections::BTreeMap;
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
            self.output.message(&format!("{} {} MiB", self.command, self.bytes / MIB));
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
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BackupJson {
    pub(super) file: String,
    pub(super) bytes: u64,
    pub(super) cluster_id: String,
    pub(super) saved_at: Option<String>,
    pub(super) version: String,
    #[serde(flatten)]
    pub(super) contents: BackupContents,
    /// In a federation: the one cell that it is of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cell: Option<String>,
    /// The cells whose locks it doesn't have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) other_cells: Vec<String>,
    /// Set if it was made from a data directory.
    #[serde(rename = "fromDirectory", skip_serializing_if = "Option::is_none")]
    pub(super) salvage: Option<Salvage>,
    /// Set for the newest of several such backups: how to restore it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) newest: Option<String>,
    /// The revision at which a restore would begin now, once that was tried.
    #[serde(skip)]
    pub(super) restored_revision: Option<u64>,
    /// Its counters, if it was made from a data directory.
    #[serde(skip)]
    pub(super) counters: BTreeMap<String, i64>,
}

/// The lock table panics at a broken invariant. The code for backups catches that and returns it as an error, so the panic's own
/// message would only look like a crash.
pub(crate) fn report_broken_invariants_as_errors() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !kunci_server::backup::is_panic_caught() {
            usual(panic);
        }
    }));
}

/// Reads the backup at `path` as [`read`] does, and tries its restore in memory.
pub(super) fn read_restorable(path: &Path, name: &Path, output: &Output) -> Result<BackupJson, Failure> {
    let (backup, json) = read(path, name, output)?;
    if backup.is_ahead_of_clock() {
        let name = name.display();
        output.message(&format!("{name}: its fencing tokens are ahead of the clock, so its restore as a quorum needs --token-floor"));
    }
    let failed =
        |error| Failure::new(Exit::Refused, format!("{}: its restore would fail: {error}", name.display()));
    Ok(BackupJson { restored_revision: Some(backup.check_restore().map_err(failed)?.get()), ..json })
}

/// Reads the backup at `path` with every check. Messages call it `name`.
pub(super) fn read(path: &Path, name: &Path, output: &Output) -> Result<(Backup, BackupJson), Failure> {
    let failed = |error: BackupError| Failure::new(Exit::Refused, format!("{}: {error}", name.display()));
    let file = File::open(path).map_err(|error| failed(BackupError::Unreadable(error)))?;
    let mut counted = CountedFile(&file, ByteProgress::new(output, "checked"));
    let backup = Backup::read(BufReader::new(&mut counted)).map_err(failed)?;
    let header = backup.header.clone();
    let saved_at = header.saved_at_ms.and_then(|ms| Timestamp::from_millisecond(ms.try_into().ok()?).ok());
    let (cell, other_cells) = backup.cell().unzip();
    let counters = header.salvage.iter().flat_map(|_| backup.table.counters());
    let json = BackupJson {
        counters: counters.map(|(name, number)| (name.to_string(), number)).collect(),
        file: name.display().to_string(),
        bytes: counted.1.bytes,
        cluster_id: header.cluster,
        saved_at: saved_at.map(|at| format!("{at:.0}")),
        version: header.version,
        contents: backup.contents(),
        cell,
        other_cells: other_cells.unwrap_or_default(),
        salvage: header.salvage,
        newest: None,
        restored_revision: None,
    };
    Ok((backup, json))
}

impl BackupJson {
    /// Formats the backup for people, under a title with the file's name and `verdict`.
    pub(super) fn card(&self, verdict: &str) -> String {
        let BackupContents { revision, leases, keys, closures, callers, requires_access } = self.contents;
        let others = self.other_cells.join(", ");
        let cell = |cell| format!("{cell} only; each other cell needs a backup of its own: {others}");
        let mut fields = vec![
            ("cluster", Some(self.cluster_id.clone())),
            ("cell", self.cell.as_ref().map(cell)),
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
        fields.extend(self.salvage.iter().flat_map(salvage_fields));
        fields.push(("newest", self.newest.clone()));
        card(&format!("{} {verdict}", self.file), &fields)
    }
}

/// The lines of a backup that was made from a data directory.
fn salvage_fields(salvage: &Salvage) -> Vec<(&'static str, Option<String>)> {
    let node = salvage.node_id.map_or_else(|| "an unknown node".to_owned(), |id| format!("node {id}"));
    let term = if salvage.term > 0 { format!(" of term {}", salvage.term) } else { String::new() };
    let closes = (salvage.close_ms_min > 0).then(|| {
        format!("all resources for at least {}, whatever --close-for says", human(salvage.close_ms_min))
    });
    let mut fields = vec![
        ("from", Some(format!("the data directory of {node}, up to entry {}{term}", salvage.index))),
        ("closes", closes),
    ];
    let lone = "it ends before its cluster became a cell, so it is restored only with --leave-federation";
    fields.push(("note", salvage.lacks_federation.then(|| lone.to_owned())));
    fields.extend(salvage.may_lack.iter().map(|sentence| ("note", Some(sentence.clone()))));
    fields
}
