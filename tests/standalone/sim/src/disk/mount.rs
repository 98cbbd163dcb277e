//! The product's file operations on a simulated disk, for one process of a node.
//!
//! They have no effect once the process is dead, so its destructors can't change the disk.

use super::content::{self, Content};
use super::{DataPart, Disk, SimDiskState};
use kunci_process::files::{Access, FileLock, FileLockGuard, Files, OpenFile, Synced};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::sleep;

/// A mount of a disk. A clone is another handle to the same.
#[derive(Clone)]
pub(super) struct Mount {
    disk: Disk,
    number: u64,
}

/// An open file of a mount.
struct MountedFile {
    mount: Mount,
    part: DataPart,
    content: Arc<Mutex<Content>>,
}

/// The data that a sync has to write: all that existed when it was requested.
enum SyncTarget {
    Content(Arc<Mutex<Content>>, usize),
    Names(PathBuf, usize),
}

impl Mount {
    /// The bytes that still fit on the disk.
    fn free(&self) -> io::Result<u64> {
        let state = self.state()?;
        Ok(state.room.map_or(u64::MAX, |room| room.saturating_sub(state.names.bytes())))
    }

    pub(super) fn new(disk: Disk, number: u64) -> Self {
        Self { disk, number }
    }

    fn state(&self) -> io::Result<MutexGuard<'_, SimDiskState>> {
        let state = self.disk.state();
        if state.mount == self.number {
            return Ok(state);
        }
        Err(io::Error::other("this process has lost its disk"))
    }

    fn sync(&self, part: DataPart, wanted: impl FnOnce(&SimDiskState) -> SyncTarget) -> Synced {
        let begun = self.state().map(|mut state| {
            let (least, most) = state.sync_us;
            (wanted(&state), Duration::from_micros(state.random.between(least, most)))
        });
        let mount = self.clone();
        Box::pin(async move {
            let (wanted, takes) = begun?;
            let takes = (takes.as_micros() + 500) / 1_000;
            if takes > 0 {
                sleep(Duration::from_millis(u64::try_from(takes).unwrap_or(u64::MAX))).await;
            }
            // The sender lives as long as the disk.
            drop(mount.disk.shared.hangs.subscribe().wait_for(|hangs| !hangs).await);
            mount.end_sync(part, wanted)
        })
    }

    fn end_sync(&self, part: DataPart, wanted: SyncTarget) -> io::Result<()> {
        let mut state = self.state()?;
        state.counts.syncs += 1;
        if state.fails {
            state.counts.failed_syncs += u64::from(part != DataPart::Snapshots);
            // After a failed sync, some file systems drop the data, and others keep it in memory only.
            if let SyncTarget::Content(content, _) = wanted {
                if state.random.hits_ppm(500_000) {
                    content::lock(&content).forget_unsynced();
                } else {
                    content::lock(&content).mark_unsynced_clean();
                }
            }
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        match wanted {
            SyncTarget::Content(content, length) => content::lock(&content).sync(length),
            SyncTarget::Names(directory, count) => state.names.sync(&directory, count),
        }
        #[cfg(kunci_inject)]
        state.note_log();
        Ok(())
    }

    /// Begins a read, which fails at the disk's current rate of read errors.
    fn begin_read(&self, part: DataPart) -> io::Result<()> {
        let state = &mut *self.state()?;
        if state.failing_reads_ppm > 0 && state.random.hits_ppm(state.failing_reads_ppm) {
            state.counts.failed_reads += 1;
            state.counts.failed_log_reads += u64::from(part == DataPart::Log);
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        Ok(())
    }

    fn opened(&self, path: &Path, content: Arc<Mutex<Content>>) -> Arc<dyn OpenFile> {
        Arc::new(MountedFile { mount: self.clone(), part: DataPart::of(path), content })
    }

    fn unlock(&self) {
        if let Ok(mut state) = self.state() {
            state.locked = None;
        }
    }
}

impl fmt::Debug for Mount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "mount {} of a simulated disk", self.number)
    }
}

impl Files for Mount {
    fn blocks(&self) -> bool {
        false
    }

    fn exists(&self, path: &Path) -> bool {
        self.state().is_ok_and(|state| state.names.exists(path))
    }

    fn is_directory(&self, path: &Path) -> bool {
        self.state().is_ok_and(|state| state.names.is_directory(path))
    }

    fn make_directory(&self, path: &Path) -> io::Result<()> {
        self.state()?.names.make_directory(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        self.state()?.names.list(directory)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.state()?.names.file(path)?;
        self.begin_read(DataPart::of(path))?;
        let content = content::lock(&file);
        let mut bytes = vec![0; content.length()];
        content.read_at(&mut bytes, 0);
        Ok(bytes)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>> {
        let mut state = self.state()?;
        let content = match access {
            Access::Read => state.names.file(path)?,
            Access::Append => state.names.file(path).inspect(|file| content::lock(file).keep_padding())?,
            Access::New => {
                let is_next = DataPart::of(path) == DataPart::Log && state.log_files().next().is_some();
                state.counts.log_files_begun += u64::from(is_next);
                state.names.make_file(path)?
            }
            Access::Over if state.names.exists(path) => state.names.file(path)?,
            Access::Replace if state.names.exists(path) => {
                let file = state.names.file(path)?;
                content::lock(&file).cut(0);
                file
            }
            Access::Replace | Access::Over => state.names.make_file(path)?,
        };
        drop(state);
        Ok(self.opened(path, content))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.state()?.names.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state()?;
        // Only removing the oldest of several log files is a purge. An unfinished file that is removed is the newest.
        let mut log_files = state.log_files();
        let is_purged = log_files.next().is_some_and(|oldest| oldest == path) && log_files.next().is_some();
        drop(log_files);
        state.counts.log_files_purged += u64::from(is_purged);
        state.names.remove(path)
    }

    fn sync_directory(&self, directory: &Path) -> Synced {
        let part = DataPart::of(&directory.join("any"));
        self.sync(part, |state| SyncTarget::Names(directory.to_owned(), state.names.changes_of(directory)))
    }

    fn sync_way_to(&self, directory: &Path) -> Synced {
        // The directory above a data directory is the root, which is always there.
        self.sync_directory(directory.parent().unwrap_or(Path::new("")))
    }

    fn lock(&self, path: &Path) -> io::Result<FileLock> {
        let mut state = self.state()?;
        if state.locked.is_some() {
            return Ok(FileLock::Taken(None));
        }
        if !state.names.exists(path) {
            state.names.make_file(path)?;
        }
        state.locked = Some((path.to_owned(), self.number));
        drop(state);
        Ok(FileLock::Held(FileLockGuard::new(Unlock(self.clone()))))
    }

    fn free_bytes(&self, _directory: &Path) -> io::Result<u64> {
        self.free()
    }
}

/// Releases the file lock when it is dropped.
struct Unlock(Mount);

impl Drop for Unlock {
    fn drop(&mut self) {
        self.0.unlock();
    }
}

impl fmt::Debug for MountedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a file of {:?}", self.mount)
    }
}

impl OpenFile for MountedFile {
    fn bytes(&self) -> io::Result<u64> {
        drop(self.mount.state()?);
        Ok(content::lock(&self.content).length() as u64)
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        self.mount.begin_read(self.part)?;
        Ok(content::lock(&self.content).read_at(into, usize::try_from(offset).unwrap_or(usize::MAX)))
    }

    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let free = self.mount.free()?;
        let mut state = self.mount.state()?;
        let mut content = content::lock(&self.content);
        // The padding is already allocated to the file, so overwriting it needs no free space.
        let padding = content.length() - content.bytes().len();
        let fits = usize::try_from(free).unwrap_or(usize::MAX).saturating_add(padding).min(bytes.len());
        content.append(&bytes[..fits]);
        drop(content);
        let is_full = fits < bytes.len();
        state.counts.full_writes += u64::from(is_full);
        drop(state);
        self.mount.disk.note_write(self.part);
        if is_full { Err(io::Error::from_raw_os_error(libc::ENOSPC)) } else { Ok(()) }
    }

    fn pad(&self, bytes: u64) -> io::Result<()> {
        let free = self.mount.free()?;
        let mut state = self.mount.state()?;
        let mut content = content::lock(&self.content);
        let fits = bytes.min(free.saturating_add(content.length() as u64));
        content.pad(usize::try_from(fits).map_err(io::Error::other)?);
        let is_full = fits < bytes;
        state.counts.full_writes += u64::from(is_full);
        if is_full { Err(io::Error::from_raw_os_error(libc::ENOSPC)) } else { Ok(()) }
    }

    fn write_at_start(&self, bytes: &[u8]) -> io::Result<()> {
        drop(self.mount.state()?);
        content::lock(&self.content).write_at_start(bytes);
        Ok(())
    }

    fn write_again(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        drop(self.mount.state()?);
        content::lock(&self.content).write_again(bytes, usize::try_from(offset).map_err(io::Error::other)?);
        Ok(())
    }

    fn cut(&self, bytes: u64) -> io::Result<()> {
        drop(self.mount.state()?);
        content::lock(&self.content).cut(usize::try_from(bytes).unwrap_or(usize::MAX));
        Ok(())
    }

    fn sync_data(&self) -> Synced {
        let content = Arc::clone(&self.content);
        let part = self.part;
        self.mount.sync(part, move |state| {
            let content_now = content::lock(&content);
            let is_skipped = part == DataPart::Log && crate::bugs::skips_sync(state.counts.syncs);
            let length = if is_skipped { content_now.synced() } else { content_now.bytes().len() };
            drop(content_now);
            SyncTarget::Content(content, length)
        })
    }

    fn sync_all(&self) -> Synced {
        self.sync_data()
    }
}
