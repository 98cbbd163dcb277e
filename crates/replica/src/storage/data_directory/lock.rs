//! The lock file that allows only one process per data directory, and the files through which no change outlasts that lock.
//!
//! The system releases the lock when the process ends, however it ends, so a file that a killed process left behind blocks
//! nobody.

use crate::storage::directory_error::{DirectoryError, doing};
use kunci_process::files::{Access, FileLock, FileLockGuard, Files, OpenFile, Synced};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

/// The lock on a data directory, held as long as this or a clone lives.
#[derive(Clone, Debug)]
pub struct DirectoryLock(Arc<FileLockGuard>);

/// Files or a file of a locked directory. Each change holds the lock while it lasts, and fails once the lock has ended. So a task
/// or a thread that outlives its node can't damage what the next process has opened.
#[derive(Debug)]
pub(super) struct WhileLocked<T: ?Sized> {
    inner: Arc<T>,
    lock: Weak<FileLockGuard>,
}

impl DirectoryLock {
    /// Takes the lock, or says which process has it.
    pub(crate) fn take(files: &dyn Files, directory: &Path) -> Result<Self, DirectoryError> {
        let path = directory.join("lock");
        match files.lock(&path).map_err(doing("lock", &path))? {
            FileLock::Held(hold) => Ok(Self(Arc::new(hold))),
            FileLock::Taken(process) => {
                Err(DirectoryError::InUse { directory: directory.to_owned(), process })
            }
        }
    }

    /// The same files, of which nothing can be changed after the end of this lock.
    pub(super) fn guard(&self, files: &Arc<dyn Files>) -> WhileLocked<dyn Files> {
        WhileLocked { inner: Arc::clone(files), lock: Arc::downgrade(&self.0) }
    }
}

impl<T: ?Sized> WhileLocked<T> {
    fn change<R>(&self, change: impl FnOnce(&T) -> io::Result<R>) -> io::Result<R> {
        let ended = || io::Error::other("the node has stopped, and has given up its data directory");
        let _held = self.lock.upgrade().ok_or_else(ended)?;
        change(&self.inner)
    }
}

impl Files for WhileLocked<dyn Files> {
    fn blocks(&self) -> bool {
        self.inner.blocks()
    }

    fn exists(&self, path: &Path) -> bool {
        self.inner.exists(path)
    }

    fn is_directory(&self, path: &Path) -> bool {
        self.inner.is_directory(path)
    }

    fn make_directory(&self, path: &Path) -> io::Result<()> {
        self.change(|files| files.make_directory(path))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        self.inner.list(directory)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.inner.read(path)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>> {
        if access == Access::Read {
            return self.inner.open(path, access);
        }
        let inner = self.change(|files| files.open(path, access))?;
        Ok(Arc::new(WhileLocked { inner, lock: Weak::clone(&self.lock) }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(|files| files.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change(|files| files.remove(path))
    }

    fn sync_directory(&self, directory: &Path) -> Synced {
        self.inner.sync_directory(directory)
    }

    fn sync_way_to(&self, directory: &Path) -> Synced {
        self.inner.sync_way_to(directory)
    }

    fn lock(&self, path: &Path) -> io::Result<FileLock> {
        self.change(|files| files.lock(path))
    }

    fn make_private(&self, path: &Path) -> io::Result<bool> {
        self.change(|files| files.make_private(path))
    }

    fn free_bytes(&self, directory: &Path) -> io::Result<u64> {
        self.inner.free_bytes(directory)
    }
}

impl OpenFile for WhileLocked<dyn OpenFile> {
    fn bytes(&self) -> io::Result<u64> {
        self.inner.bytes()
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(into, offset)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        self.change(|file| file.append(bytes))
    }

    fn pad(&self, bytes: u64) -> io::Result<()> {
        self.change(|file| file.pad(bytes))
    }

    fn write_at_start(&self, bytes: &[u8]) -> io::Result<()> {
        self.change(|file| file.write_at_start(bytes))
    }

    fn write_again(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.change(|file| file.write_again(bytes, offset))
    }

    fn cut(&self, bytes: u64) -> io::Result<()> {
        self.change(|file| file.cut(bytes))
    }

    fn sync_data(&self) -> Synced {
        self.inner.sync_data()
    }

    fn sync_all(&self) -> Synced {
        self.inner.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use crate::raft_types::SnapshotMeta;
    use crate::storage::data_directory::{DataDirectory, Expected};
    use crate::storage::log_store::LogOptions;
    use kunci_types::NodeId;

    #[tokio::test]
    async fn a_snapshot_store_that_outlives_the_lock_changes_nothing_in_the_directory() {
        let data = tempfile::tempdir().unwrap();
        let directory = DataDirectory::open(data.path(), Expected::default()).await.unwrap();
        let snapshots = directory.open_stores(&LogOptions::default()).await.unwrap().snapshots;
        let mut receiver = snapshots.receive().unwrap();
        receiver.take(0, b"first").unwrap();

        drop(directory);

        receiver.take(5, b"late").unwrap_err();
        snapshots.write(SnapshotMeta::default(), NodeId::new(1), [b"late"]).await.unwrap_err();
        drop(receiver);
        let files = std::fs::read_dir(data.path().join("snapshots")).unwrap();
        assert_eq!(files.map(|file| file.unwrap().metadata().unwrap().len()).collect::<Vec<_>>(), [5]);
    }
}
