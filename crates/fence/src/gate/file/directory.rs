//! The directory of a `FileGate`, with its files `tokens` (the largest fencing token of each resource) and `lock`.
//!
//! Only one process uses it at a time, only its owner has access, and a file is replaced as a whole.

use super::OpenError;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// A directory that this process has for itself until this is dropped.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    lock: File,
}

impl Directory {
    /// Locks the directory at `path` for this process. Makes it if it doesn't exist; otherwise takes other users'
    /// access away.
    pub(super) fn take(path: &Path) -> Result<Self, OpenError> {
        make(path)?;
        File::open(path)
            .and_then(|directory| close(&directory, 0o700))
            .map_err(doing("open directory", path))?;
        let lock_path = path.join("lock");
        let mut lock =
            open(OpenOptions::new().read(true).write(true).create(true).truncate(false), &lock_path)
                .map_err(doing("open lock file", &lock_path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let mut process = String::new();
                // The process id is only for the error message.
                let _ = lock.read_to_string(&mut process);
                let process = process.trim().to_owned();
                return Err(OpenError::InUse { directory: path.to_owned(), process });
            }
            Err(TryLockError::Error(source)) => return Err(doing("lock", &lock_path)(source)),
        }
        // The process id is only for people, so a full disk is no reason to stop.
        let _ = lock.set_len(0).and_then(|()| write!(lock, "{}", std::process::id()));
        Ok(Self { path: path.to_owned(), lock })
    }

    /// The path of the file `tokens`.
    pub(super) fn tokens(&self) -> PathBuf {
        self.path.join("tokens")
    }

    /// The bytes of the tokens' file; `None` when there is none.
    pub(super) fn read(&self) -> Result<Option<Vec<u8>>, OpenError> {
        match fs::read(self.tokens()) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(doing("read", &self.tokens())(source)),
        }
    }

    /// Opens the file `tokens` for appending.
    pub(super) fn open(&self) -> Result<TokensFile, OpenError> {
        let path = self.tokens();
        let file = open(OpenOptions::new().read(true).write(true), &path).map_err(doing("open", &path))?;
        Ok(TokensFile { file, path })
    }

    /// Writes and syncs a new file beside the current one.
    pub(super) fn prepare(&self, bytes: &[u8]) -> io::Result<Prepared> {
        let path = self.path.join("tokens.new");
        let new = open(OpenOptions::new().write(true).create(true).truncate(true), &path);
        let written = new.and_then(|mut file| {
            file.write_all(bytes)?;
            file.sync_all()?;
            Ok(file)
        });
        match written {
            Ok(file) => Ok(Prepared { file, path }),
            Err(error) => {
                // Remove the partial file, since the disk may be full.
                let _ = fs::remove_file(&path);
                Err(error)
            }
        }
    }

    /// Replaces the current file with a prepared one. After a crash the directory has one of the two.
    pub(super) fn put_in_place(&self, prepared: Prepared) -> io::Result<TokensFile> {
        fs::rename(&prepared.path, self.tokens())?;
        sync(&self.path)?;
        Ok(TokensFile { file: prepared.file, path: self.tokens() })
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Closing isn't enough: a child process that another thread has just started shares the open file until it runs
        // its program. If unlocking fails, closing the file still unlocks it later.
        let _ = self.lock.unlock();
    }
}

/// The open file `tokens`.
#[derive(Debug)]
pub(super) struct TokensFile {
    pub(super) file: File,
    path: PathBuf,
}

impl TokensFile {
    /// Fails unless the file still has its name, without which the next start wouldn't find its tokens.
    pub(super) fn check_is_in_place(&self) -> io::Result<()> {
        let open = self.file.metadata()?;
        if fs::metadata(&self.path).is_ok_and(|named| (named.dev(), named.ino()) == (open.dev(), open.ino()))
        {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} was moved, removed or replaced while it was in use",
            self.path.display()
        )))
    }
}

/// A complete, synced file without its final name.
#[derive(Debug)]
pub(super) struct Prepared {
    file: File,
    path: PathBuf,
}

/// Opens a file that is for its owner only from its first byte, whatever the umask says.
fn open(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    let file = options.mode(0o600).open(path)?;
    close(&file, 0o600)?;
    Ok(file)
}

/// Takes other users' access to an existing file away. A process that isn't the owner can't do this, and goes on
/// anyway.
fn close(file: &File, mode: u32) -> io::Result<()> {
    if file.metadata()?.permissions().mode() & 0o077 != 0 {
        let _ = file.set_permissions(Permissions::from_mode(mode));
    }
    Ok(())
}

/// Makes `directory` and all missing directories above it. When this returns, their names and those in `directory` are on
/// disk, even if an earlier process made them and was killed before it synced them.
fn make(directory: &Path) -> Result<(), OpenError> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(doing("make directory", directory))?;
    sync(directory).map_err(doing("sync directory", directory))?;
    let real = fs::canonicalize(directory).map_err(doing("find directory", directory))?;
    let named = std::path::absolute(directory).map_err(doing("find directory", directory))?;
    real.ancestors().skip(1).chain(named.ancestors().skip(1)).try_for_each(sync_shared)
}

/// Syncs a directory above the gate's. This needs the right to read that directory, and some file systems can't
/// sync directories; only a disk error is a reason to stop.
fn sync_shared(directory: &Path) -> Result<(), OpenError> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    match sync(directory) {
        Err(error)
            if !matches!(
                error.kind(),
                PermissionDenied | InvalidInput | Unsupported | ReadOnlyFilesystem
            ) =>
        {
            Err(doing("sync directory", directory)(error))
        }
        _ => Ok(()),
    }
}

/// Makes new and renamed names in `directory` durable.
fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

pub(super) fn doing(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> OpenError {
    move |source| OpenError::Io { doing: what, path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gate_is_for_its_owner_only_also_one_that_was_open_before() {
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let parent = kunci_harness::tempdir();
        let path = parent.path().join("gate");
        for _ in ["made", "opened again"] {
            let directory = Directory::take(&path).unwrap();
            let prepared = directory.prepare(b"tokens").unwrap();
            directory.put_in_place(prepared).unwrap();
            directory.open().unwrap();
            assert_eq!(
                (mode(&path), mode(&directory.tokens()), mode(&path.join("lock"))),
                (0o700, 0o600, 0o600)
            );
            drop(directory);
            for (path, open) in
                [(path.clone(), 0o755), (path.join("tokens"), 0o644), (path.join("lock"), 0o666)]
            {
                fs::set_permissions(path, Permissions::from_mode(open)).unwrap();
            }
        }
    }

    #[test]
    fn a_directory_is_free_once_dropped_whoever_still_shares_its_open_file() {
        let path = kunci_harness::tempdir();
        let directory = Directory::take(path.path()).unwrap();
        // A copy of the open file, as a forked child has it.
        let _of_a_child = directory.lock.try_clone().unwrap();
        assert!(matches!(Directory::take(path.path()), Err(OpenError::InUse { .. })));
        drop(directory);
        Directory::take(path.path()).unwrap();
    }
}
