//! An in-memory file system for the test server's replica. It makes no system call, so nothing is left behind however the
//! process ends.

use kunci_process::files::{Access, FileLock, FileLockGuard, Files, OpenFile, Synced};
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The room that is reported: enough that storage never counts as low.
const FREE_BYTES: u64 = 1 << 40;

/// The files of one replica. At first there is only the root directory.
#[derive(Debug, Default)]
pub(super) struct MemoryFiles {
    directories: Mutex<BTreeSet<PathBuf>>,
    files: Mutex<BTreeMap<PathBuf, Arc<MemoryFile>>>,
    /// Reports no free space, and still takes every write.
    is_low: bool,
}

#[cfg(test)]
impl MemoryFiles {
    pub(super) fn low() -> Self {
        Self { is_low: true, ..Self::default() }
    }
}

#[derive(Debug, Default)]
struct MemoryFile(Mutex<Vec<u8>>);

impl Files for MemoryFiles {
    fn blocks(&self) -> bool {
        false
    }

    fn exists(&self, path: &Path) -> bool {
        self.is_directory(path) || locked(&self.files).contains_key(path)
    }

    fn is_directory(&self, path: &Path) -> bool {
        path.parent().is_none() || locked(&self.directories).contains(path)
    }

    fn make_directory(&self, path: &Path) -> io::Result<()> {
        if self.exists(path) {
            return Err(ErrorKind::AlreadyExists.into());
        }
        locked(&self.directories).insert(path.to_owned());
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        if !self.is_directory(directory) {
            return Err(ErrorKind::NotFound.into());
        }
        let (directories, files) = (locked(&self.directories), locked(&self.files));
        Ok(directories
            .iter()
            .chain(files.keys())
            .filter(|path| path.parent() == Some(directory))
            .cloned()
            .collect())
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        Ok(locked(&locked(&self.files).get(path).ok_or(ErrorKind::NotFound)?.0).clone())
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>> {
        let mut files = locked(&self.files);
        match (access, files.get(path)) {
            (Access::Read | Access::Append, None) => return Err(ErrorKind::NotFound.into()),
            (Access::New, Some(_)) => return Err(ErrorKind::AlreadyExists.into()),
            (Access::Replace, Some(file)) => file.cut(0)?,
            _ => {}
        }
        Ok(Arc::<MemoryFile>::clone(files.entry(path.to_owned()).or_default()))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut files = locked(&self.files);
        let file = files.remove(from).ok_or(ErrorKind::NotFound)?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        locked(&self.files).remove(path).ok_or(ErrorKind::NotFound)?;
        Ok(())
    }

    fn sync_directory(&self, _: &Path) -> Synced {
        synced()
    }

    fn sync_way_to(&self, _: &Path) -> Synced {
        synced()
    }

    fn lock(&self, _: &Path) -> io::Result<FileLock> {
        // No other process can reach these files.
        Ok(FileLock::Held(FileLockGuard::new(())))
    }

    fn free_bytes(&self, _: &Path) -> io::Result<u64> {
        Ok(if self.is_low { 0 } else { FREE_BYTES })
    }
}

impl OpenFile for MemoryFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(locked(&self.0).len() as u64)
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        let offset = usize::try_from(offset).map_err(io::Error::other)?;
        locked(&self.0).get(offset..).unwrap_or_default().read(into)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        locked(&self.0).write_all(bytes)
    }

    /// Nothing is synced here, so padding would gain nothing.
    fn pad(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn write_at_start(&self, bytes: &[u8]) -> io::Result<()> {
        io::Cursor::new(&mut *locked(&self.0)).write_all(bytes)
    }

    fn write_again(&self, _: &[u8], _: u64) -> io::Result<()> {
        Ok(())
    }

    fn cut(&self, bytes: u64) -> io::Result<()> {
        locked(&self.0).resize(usize::try_from(bytes).map_err(io::Error::other)?, 0);
        Ok(())
    }

    fn sync_data(&self) -> Synced {
        synced()
    }

    fn sync_all(&self) -> Synced {
        synced()
    }
}

fn synced() -> Synced {
    Box::pin(ready(Ok(())))
}

fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each operation leaves the value consistent, so a poisoned lock is no reason to stop.
    value.lock().unwrap_or_else(PoisonError::into_inner)
}
