//! Names, writes and rotates the files of the audit log.
//!
//! When old files are deleted, selected lines of them are kept in one file, called the reduced file.

use super::name_index::FileId;
use super::ordinary::{OrdinaryRuns, RunsByFile};
use kunci_process::files;
use kunci_replica::ClusterId;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// The name of the file that records are appended to.
pub const CURRENT: &str = "audit.jsonl";
const PREFIX: &str = "audit-";
/// The most bytes written between two syncs. Syncing tens of megabytes at once can stall the replicated log on the same disk for
/// over 100 ms.
pub(super) const UNSYNCED_BYTES_MAX: u64 = 1 << 20;
/// Only the end of a file stays in the page cache. Reusing pages is much cheaper than getting new ones in a virtual machine.
#[cfg(target_os = "linux")]
const CACHED_BYTES: u64 = 4 << 20;
const SUFFIX: &str = ".jsonl";
/// The prefix, before the cluster id, of a directory with the files of another cluster.
const APART: &str = "audit-of-";
/// The mark in the name of a reduced file.
const REDUCED: &str = "reduced";

/// One file of an audit log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditFile {
    /// Its number; the current file sorts after all others.
    pub number: u64,
    /// Whether it is reduced: it has only selected lines of the files up to that number, which were deleted.
    pub is_reduced: bool,
    /// Where it is.
    pub path: PathBuf,
}

/// The files in a directory, oldest first.
///
/// # Errors
/// When the directory can't be read.
pub fn files_of(directory: &Path) -> io::Result<Vec<AuditFile>> {
    let mut places = rotated_files(directory)?;
    let current = directory.join(CURRENT);
    if current.exists() {
        places.push(AuditFile { number: u64::MAX, is_reduced: false, path: current });
    }
    Ok(places)
}

/// The files that were rotated, and before them the reduced one, if there is one.
pub(super) fn rotated_files(directory: &Path) -> io::Result<Vec<AuditFile>> {
    Ok(replaced_and_others(directory)?.1)
}

/// Removes the files that a reduced file has replaced.
pub(super) fn remove_replaced(directory: &Path) -> io::Result<()> {
    replaced_and_others(directory)?.0.iter().try_for_each(|place| files::current().remove(&place.path))
}

pub(super) fn reduced_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{PREFIX}{number:08}-{REDUCED}{SUFFIX}"))
}

/// Files are named `audit-<number>-<time of rotation>.jsonl`, and are ordered by number, since the clock may jump. Those before
/// the newest reduced file are replaced by it.
fn replaced_and_others(directory: &Path) -> io::Result<(Vec<AuditFile>, Vec<AuditFile>)> {
    let mut places = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let parts = name
            .strip_prefix(PREFIX)
            .and_then(|rest| rest.strip_suffix(SUFFIX))
            .and_then(|rest| rest.split_once('-'));
        if let Some((number, when)) = parts
            && let Ok(number) = number.parse()
        {
            places.push(AuditFile { number, is_reduced: when == REDUCED, path });
        }
    }
    places.sort();
    let others = places.split_off(places.iter().rposition(|place| place.is_reduced).unwrap_or(0));
    Ok((places, others))
}

/// The open file that records are appended to.
#[derive(Debug)]
pub(super) struct Current {
    directory: PathBuf,
    file: File,
    id: FileId,
    bytes: u64,
    unsynced: u64,
    runs: OrdinaryRuns,
}

impl Current {
    /// Opens the file for appending, or creates it. Its group may read it, whatever the node's umask: it contains no secret, and
    /// a log collector seldom runs under the node's account.
    pub(super) fn open(directory: &Path) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .read(true)
            .mode(0o640)
            .open(directory.join(CURRENT))?;
        // Syncs the names of this file and the one before it. Otherwise a power cut could lose both, even though their content
        // was synced.
        sync_names(directory);
        let metadata = file.metadata()?;
        let (id, bytes) = (FileId::of(&metadata), metadata.len());
        if bytes == 0 {
            file.set_permissions(Permissions::from_mode(0o640))?;
        }
        Ok(Self {
            directory: directory.to_owned(),
            file,
            id,
            bytes,
            unsynced: 0,
            runs: OrdinaryRuns::default(),
        })
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn id(&self) -> FileId {
        self.id
    }

    pub(super) fn file(&self) -> &File {
        &self.file
    }

    /// Cuts off what follows the last complete line.
    pub(super) fn cut(&mut self, bytes: u64) -> io::Result<()> {
        self.file.set_len(bytes)?;
        self.bytes = bytes;
        Ok(())
    }

    /// Writes as many of the bytes as the system accepts, and returns that number.
    pub(super) fn write_some(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = match self.file.write(bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            written => written?,
        };
        self.runs.note(self.bytes, bytes.get(..written).unwrap_or_default());
        self.bytes += written as u64;
        self.unsynced += written as u64;
        Ok(written)
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.unsynced = 0;
        self.file.sync_data()?;
        #[cfg(target_os = "linux")]
        if let Some(older) = std::num::NonZeroU64::new(self.bytes.saturating_sub(CACHED_BYTES)) {
            rustix::fs::fadvise(&self.file, 0, Some(older), rustix::fs::Advice::DontNeed).ok();
        }
        Ok(())
    }

    /// Syncs once enough bytes are unsynced, so that no single sync is large.
    pub(super) fn sync_in_time(&mut self) -> io::Result<()> {
        if self.unsynced < UNSYNCED_BYTES_MAX { Ok(()) } else { self.sync() }
    }

    /// Rotates the file and starts a new one. `runs` says where each file has only grants, releases and renewals; this file is
    /// added to it, and deleted files are removed.
    pub(super) fn put_aside(self, when: &str, runs: &mut RunsByFile) -> io::Result<Self> {
        // Records that count as written must outlive a power cut.
        self.file.sync_data()?;
        let number = rotated_files(&self.directory)?.last().map_or(1, |place| place.number.saturating_add(1));
        let path = self.directory.join(format!("{PREFIX}{number:08}-{}{SUFFIX}", when.replace(':', "")));
        fs::rename(self.directory.join(CURRENT), &path)?;
        runs.retain(|path, _| path.exists());
        runs.insert(path, self.runs);
        Self::open(&self.directory)
    }
}

/// Moves the files of another cluster into their own directory, since the log positions of two clusters can't be compared. The
/// files of an even earlier cluster are deleted.
pub(super) fn set_apart(directory: &Path, cluster_id: &str) -> io::Result<PathBuf> {
    let cluster_id: ClusterId = cluster_id.parse().map_err(io::Error::other)?;
    let apart = directory.join(format!("{APART}{cluster_id}"));
    for older in set_apart_before(directory)?.iter().filter(|older| **older != apart) {
        fs::remove_dir_all(older)?;
    }
    DirBuilder::new().recursive(true).mode(0o750).create(&apart)?;
    // The current file moves last: after a crash during the move, it still tells which cluster the files belong to.
    for place in files_of(directory)? {
        fs::rename(&place.path, apart.join(place.path.file_name().unwrap_or_default()))?;
    }
    sync_names(&apart);
    Ok(apart)
}

/// The directories that [`set_apart`] has made.
pub(super) fn set_apart_before(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let is_apart = |path: &PathBuf| {
        path.is_dir() && path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(APART))
    };
    Ok(paths.into_iter().filter(is_apart).collect())
}

/// Syncs a directory and its ancestors, as far as possible: some of them may be readable only by root.
pub(super) fn sync_names(directory: &Path) {
    let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    for above in directory.ancestors() {
        if let Err(error) = File::open(above).and_then(|above| above.sync_all()) {
            tracing::debug!(directory = %above.display(), %error, "could not sync a directory of the audit log");
        }
    }
}

/// Whether two directories are on the same disk; true when that can't be determined.
pub(super) fn on_one_disk(one: &Path, other: &Path) -> bool {
    match (fs::metadata(one), fs::metadata(other)) {
        (Ok(one), Ok(other)) => one.dev() == other.dev(),
        _ => true,
    }
}

/// Bytes that may still be written to the disk under a directory.
pub(super) fn free_bytes(directory: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(directory)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}
