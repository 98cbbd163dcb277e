//! Writes and reads backups: the state of a cluster at one instant, as a file from which a new cluster can start.
//!
//! A backup is a snapshot file with another header. It contains no members and no log; a restored cluster has its own.

mod first_state;
mod old_node;
mod restore;
mod salvage;

use crate::log_answer::LogAnswer;
use crate::storage::replay::caught;
use crate::storage::snapshot_store::format::{FileHeader, SnapshotReader, SnapshotWriter};
use bytes::Bytes;
use kunci_core::{DecodeError, FeatureLevel, LockTable, Restore, Snapshot};
use kunci_transport::ClusterId;
use kunci_types::{AccessMode, WallTime};
use serde::{Deserialize, Serialize};
use std::io::{self, Read, Write};
use std::mem;
use tokio::sync::mpsc;

pub use crate::storage::data_directory::directories_of_old_node;
pub use crate::storage::replay::is_panic_caught;
pub(crate) use first_state::{give_id, has_never_run};
pub use restore::{RestoreError, RestoreOptions, RestoredCluster, RulesSource};
pub(crate) use salvage::BLOCK_BITS;
pub use salvage::{OtherEvidence, Salvage, SalvageError};

/// A backup is sent in pieces of at least this size. Making one takes less than a millisecond.
const PIECE_BYTES: usize = 32 << 10;

/// Where a backup comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupHeader {
    /// The id of the cluster.
    pub cluster: String,
    /// The leader's wall clock at the instant of the state, in ms since 1970; `None` if it showed a time before that.
    pub saved_at_ms: Option<u64>,
    /// The version of the leader's program.
    pub version: String,
    /// Set if it was made from the data directory of a stopped node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salvage: Option<Salvage>,
}

impl FileHeader for BackupHeader {
    const MAGIC: &'static [u8; 8] = b"KUNCIBAK";
    const KIND: &'static str = "backup";
}

/// A backup that was read to its end, and found whole.
#[derive(Debug)]
pub struct Backup {
    /// Where it comes from.
    pub header: BackupHeader,
    /// The state of that cluster, without its ended requests.
    pub table: LockTable,
}

/// What a backup holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupContents {
    /// The cluster's revision: no token in the backup is larger.
    pub revision: u64,
    /// Resources that leases hold, counted once for each lease.
    pub leases: u64,
    /// Keys of Redis and etcd clients.
    pub keys: u64,
    /// Closures (maintenance blocks) in force.
    pub closures: usize,
    /// The number of callers in the access rules.
    pub callers: usize,
    /// Whether clients have to prove who they are.
    pub requires_access: bool,
}

/// Why a file can't be restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is truncated, altered, or not a backup.
    #[error("it is no whole backup: {0}; use another copy, or an earlier backup")]
    Damaged(String),
    /// A release with another format wrote it.
    #[error("another release of kunci wrote it: {0}; restore it with that release")]
    OtherRelease(String),
    /// The system can't read it.
    #[error("it can't be read: {0}")]
    Unreadable(io::Error),
}

impl From<io::Error> for BackupError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData => Self::Damaged(error.to_string()),
            io::ErrorKind::Unsupported => Self::OtherRelease(error.to_string()),
            _ => Self::Unreadable(error),
        }
    }
}

/// Sends the bytes of a backup of `frozen` to `to`, no faster than they are taken.
///
/// # Errors
/// When the receiver is gone.
pub async fn send_backup(
    cluster_id: ClusterId,
    frozen: &LogAnswer<Snapshot>,
    to: &mpsc::Sender<Bytes>,
) -> io::Result<()> {
    let send = async |piece: Vec<u8>| to.send(piece.into()).await.map_err(|_| io::ErrorKind::BrokenPipe);
    let header = BackupHeader {
        cluster: cluster_id.to_string(),
        saved_at_ms: kunci_process::wall_time().map(WallTime::as_ms),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        salvage: None,
    };
    let mut writer = SnapshotWriter::begin(Vec::new(), &header)?;
    for chunk in frozen.value.chunks() {
        writer.chunk(&chunk)?;
        if writer.target().len() >= PIECE_BYTES {
            send(mem::take(writer.target())).await?;
            // A fast reader never lets this task wait, and requests for locks share its thread.
            tokio::task::yield_now().await;
        }
    }
    Ok(send(writer.end()?).await?)
}

impl Backup {
    /// Reads a backup, and checks its checksums and every invariant of its state. Needs as much memory as a node with that state.
    ///
    /// # Errors
    /// When it couldn't be restored.
    pub fn read(from: impl Read) -> Result<Self, BackupError> {
        let mut reader = SnapshotReader::<_, BackupHeader>::begin(from)?;
        // Only a file that was made to pass the checksums can break an invariant, and the table panics at that.
        let table = caught(|| read_table(&mut reader))
            .map_err(|why| BackupError::Damaged(format!("its state breaks an invariant: {why}")))??;
        Ok(Self { header: reader.header().clone(), table })
    }

    /// The cluster id and the revision that a backup begins with; `None` if it begins otherwise. The rest isn't read or checked.
    pub fn read_origin(from: impl Read) -> Option<(String, u64)> {
        let mut reader = SnapshotReader::<_, BackupHeader>::begin(from).ok()?;
        let mut restore = Restore::default();
        restore.chunk(&reader.next_chunk().ok()??).ok()?;
        Some((reader.header().cluster.clone(), restore.revision()?.get()))
    }

    /// Writes the backup, without the ended requests.
    ///
    /// # Errors
    /// The error of `to`.
    pub fn write(&self, to: impl Write) -> io::Result<()> {
        let mut writer = SnapshotWriter::begin(to, &self.header)?;
        self.table.snapshot().without_outcomes().chunks().try_for_each(|chunk| writer.chunk(&chunk))?;
        writer.end()?.flush()
    }

    /// For the backup of a cell: its name, and the names of the other cells, whose locks it doesn't have.
    pub fn cell(&self) -> Option<(String, Vec<String>)> {
        let view = self.table.federation().filter(|view| !view.others().is_empty())?;
        let others = view.others().iter().map(|cell| view.name_of(cell).to_owned()).collect();
        Some((view.name_of(view.me).to_owned(), others))
    }

    /// What it holds.
    pub fn contents(&self) -> BackupContents {
        let table = &self.table;
        BackupContents {
            revision: table.revision().get(),
            leases: table.held_count(),
            keys: table.key_count(),
            closures: table.view().closures().len(),
            callers: table.access().callers().count(),
            requires_access: table.access().mode() == AccessMode::Required,
        }
    }
}

fn read_table(reader: &mut SnapshotReader<impl Read, BackupHeader>) -> Result<LockTable, BackupError> {
    let version = reader.header().version.clone();
    let other_release =
        |what: String| BackupError::OtherRelease(format!("version {version} wrote {what} of this version"));
    let undecoded = |error: DecodeError| match error {
        DecodeError::UnknownFormat { found, known, .. } => {
            other_release(format!("its state in format {found}, expected the format {known}"))
        }
        other => BackupError::Damaged(other.to_string()),
    };
    let mut restore = Restore::default();
    while let Some(chunk) = reader.next_chunk()? {
        restore.chunk(&chunk).map_err(undecoded)?;
    }
    let table = restore.finish().map_err(undecoded)?;
    let level = table.feature_level();
    if level > FeatureLevel::NEWEST {
        return Err(other_release(format!(
            "it at feature level {level}, above the level {}",
            FeatureLevel::NEWEST
        )));
    }
    Ok(table)
}

#[cfg(test)]
mod tests;
