//! Implements the file operations with system calls.
//!
//! No other account may read new files, whatever the umask. A sync blocks its thread, and is done when it returns.

use super::sync;
use crate::host::files::{Access, FileLock, FileLockGuard, Files, OpenFile, Synced};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions, TryLockError};
use std::future::ready;
use std::io::{self, Read, Seek as _, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Only the owner has access: the files contain lease ids, with which a reader could release the locks of others.
const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// The permission bits of the group and of other users.
const OF_OTHERS: u32 = 0o077;

#[derive(Debug)]
pub(super) struct SystemFiles;

#[derive(Debug)]
struct SystemFile(File);

/// A file that this process has for itself until this is dropped.
#[derive(Debug)]
struct LockedFile(File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Closing isn't enough: a child process that another thread has just started shares the open file until it runs
        // its program. If this fails, closing releases the lock a little later.
        let _ = self.0.unlock();
    }
}

impl Files for SystemFiles {
    fn blocks(&self) -> bool {
        true
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    fn is_directory(&self, path: &Path) -> bool {
        path.is_dir()
    }

    fn make_directory(&self, path: &Path) -> io::Result<()> {
        DirBuilder::new().mode(DIRECTORY_MODE).create(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(directory)?.map(|item| item.map(|item| item.path())).collect()
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>> {
        let mut options = OpenOptions::new();
        options.mode(FILE_MODE);
        let options = match access {
            Access::Read => options.read(true),
            Access::Append => options.write(true),
            Access::New => options.write(true).create_new(true),
            Access::Replace => options.write(true).create(true).truncate(true),
            Access::Over => options.write(true).create(true).truncate(false),
        };
        let mut file = options.open(path)?;
        // `O_APPEND` would write after the zeros that `pad` added, instead of over them.
        if access == Access::Append {
            file.seek(SeekFrom::End(0))?;
        }
        Ok(Arc::new(SystemFile(file)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    #[cfg(any(not(target_os = "linux"), feature = "portable"))]
    fn remove(&self, path: &Path) -> io::Result<()> {
        // Without file leases nothing tells whether the file still has a reader, so it can't be freed in steps.
        fs::remove_file(path)
    }

    #[cfg(all(target_os = "linux", not(feature = "portable")))]
    fn remove(&self, path: &Path) -> io::Result<()> {
        super::removal::remove(path)
    }

    fn sync_directory(&self, directory: &Path) -> Synced {
        Box::pin(ready(sync_directory(directory)))
    }

    fn sync_way_to(&self, directory: &Path) -> Synced {
        Box::pin(ready(
            directories_above(directory).and_then(|above| above.iter().try_for_each(|one| sync_shared(one))),
        ))
    }

    fn lock(&self, path: &Path) -> io::Result<FileLock> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(FILE_MODE);
        let mut file = options.open(path)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let mut text = String::new();
                let read = file.read_to_string(&mut text);
                let process = text.trim().to_owned();
                return Ok(FileLock::Taken((read.is_ok() && !process.is_empty()).then_some(process)));
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        // The process id is only for the error message of a second process, so a full disk must not stop the node here.
        let note = file.set_len(0).and_then(|()| write!(file, "{}", std::process::id()));
        if let Err(error) = note {
            tracing::warn!(file = %path.display(), %error, "could not note the process id in the lock file");
        }
        // The system drops the lock when the process ends, however it ends.
        Ok(FileLock::Held(FileLockGuard::new(LockedFile(file))))
    }

    fn make_private(&self, path: &Path) -> io::Result<bool> {
        let mode = fs::metadata(path)?.permissions().mode();
        if mode & OF_OTHERS == 0 {
            return Ok(false);
        }
        fs::set_permissions(path, Permissions::from_mode(mode & !OF_OTHERS))?;
        Ok(true)
    }

    fn free_bytes(&self, directory: &Path) -> io::Result<u64> {
        let found = rustix::fs::statvfs(directory)?;
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    }
}

fn sync_directory(directory: &Path) -> io::Result<()> {
    sync::all(&File::open(directory)?)
}

/// The ancestors of `directory`, both by the path as given and by the path with symbolic links resolved.
fn directories_above(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let (named, real) = (std::path::absolute(directory)?, fs::canonicalize(directory)?);
    Ok(named.ancestors().skip(1).chain(real.ancestors().skip(1)).map(Path::to_owned).collect())
}

/// Syncs a directory above the data directory. This account may lack the permission, and some file systems can't sync
/// directories; only a failing disk is an error.
fn sync_shared(directory: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    match sync_directory(directory) {
        Err(error)
            if matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported | ReadOnlyFilesystem) =>
        {
            tracing::debug!(directory = %directory.display(), %error, "could not sync a directory above the data directory");
            Ok(())
        }
        synced => synced,
    }
}

impl OpenFile for SystemFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(into, offset)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        (&self.0).write_all(bytes)
    }

    fn pad(&self, bytes: u64) -> io::Result<()> {
        // `set_len` and `fallocate` would leave the file system work to do at the first write into each block.
        let length = self.bytes()?;
        let zeros = usize::try_from(bytes.saturating_sub(length)).map_err(io::Error::other)?;
        self.0.write_all_at(&vec![0; zeros], length)
    }

    fn write_at_start(&self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, 0)
    }

    fn write_again(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn cut(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)?;
        (&self.0).seek(SeekFrom::End(0)).map(drop)
    }

    fn sync_data(&self) -> Synced {
        Box::pin(ready(sync::data(&self.0)))
    }

    fn sync_all(&self) -> Synced {
        Box::pin(ready(sync::all(&self.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_go_over_the_padding_and_behind_a_cut() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "ab").unwrap();
        let file = SystemFiles.open(&path, Access::Append).unwrap();
        file.pad(5).and_then(|()| file.append(b"c")).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"abc\0\0");
        file.cut(1).and_then(|()| file.append(b"d")).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"ad");
    }

    #[test]
    fn a_locked_file_is_free_once_dropped_whoever_still_shares_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let Ok(FileLock::Held(hold)) = SystemFiles.lock(&path) else { panic!("it is free") };
        // A copy of the open file, as a forked child has it.
        let _of_a_child = hold._held.downcast_ref::<LockedFile>().unwrap().0.try_clone().unwrap();
        assert!(matches!(SystemFiles.lock(&path), Ok(FileLock::Taken(Some(_)))));
        drop(hold);
        assert!(matches!(SystemFiles.lock(&path), Ok(FileLock::Held(_))));
    }
}
