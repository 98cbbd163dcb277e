//! The end of the part of the log that is certainly on disk.
//!
//! Owns: the file `DATA/log/synced`, which holds a position in the log that grows with each sync. Never: the content of
//! the log.
//!
//! After a power cut the synced part of the log is there, and any part of the rest. So the position tells why a record
//! is incomplete: after it, an unacknowledged write was lost; before it, the disk lost data that may have been
//! acknowledged.
//!
//! The position is written after the waiters of a sync were notified. It isn't synced itself, since that would double
//! the cost of every commit. So it may be one write old after the end of a process, and some seconds old after a power
//! cut, but it is never too large.

use crate::data_folder::{FolderError, doing, sync_folder};
use kunci_process::files::{Access, Files, OpenFile};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The place, and a checksum of it.
const BYTES: usize = 8 + 4;

/// Notes how far the log is on disk.
#[derive(Debug)]
pub(super) struct SyncedMark {
    file: Arc<dyn OpenFile>,
}

impl SyncedMark {
    /// The place that was noted last; `None` when none can be read, as in a folder that never had one.
    pub(super) fn read(disk: &dyn Files, folder: &Path) -> Result<Option<u64>, FolderError> {
        let path = path(folder);
        let bytes = match disk.read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(doing("read log mark", &path)(error)),
        };
        let place = bytes.first_chunk::<8>().map(|place| u64::from_be_bytes(*place));
        Ok(place.filter(|place| bytes == encoded(*place)))
    }

    /// Begins to note, in a log of which everything up to `synced` is on disk.
    pub(super) async fn begin(disk: &dyn Files, folder: &Path, synced: u64) -> Result<Self, FolderError> {
        let before = Self::read(disk, folder)?;
        let path = path(folder);
        let file = disk.open(&path, Access::Over).map_err(doing("open log mark", &path))?;
        if before != Some(synced) {
            file.write_at_start(&encoded(synced)).map_err(doing("write log mark", &path))?;
            file.sync_all().await.map_err(doing("sync log mark", &path))?;
        }
        if before.is_none() {
            sync_folder(disk, folder).await?;
        }
        Ok(Self { file })
    }

    /// Everything before this place is on disk. A failure is no loss: an older place is right too.
    pub(super) fn note(&self, synced: u64) {
        if let Err(error) = self.file.write_at_start(&encoded(synced)) {
            tracing::debug!(%error, "could not note how far the log is on disk");
        }
    }
}

fn path(folder: &Path) -> PathBuf {
    folder.join("synced")
}

fn encoded(place: u64) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[..8].copy_from_slice(&place.to_be_bytes());
    let checksum = crc32fast::hash(&bytes[..8]);
    bytes[8..].copy_from_slice(&checksum.to_be_bytes());
    bytes
}
