//! The operations of a disk, real or simulated.

use futures::future::BoxFuture;
use std::any::Any;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

/// A future sync. Once it succeeds, everything written before its start is on disk.
pub type Synced = BoxFuture<'static, io::Result<()>>;

/// The files of one disk. When an operation returns, its effect is in the page cache; only the syncs make it
/// durable.
pub trait Files: fmt::Debug + Send + Sync {
    /// Whether a sync blocks the thread instead of letting the task wait.
    fn blocks(&self) -> bool;
    /// Whether anything has this name.
    fn exists(&self, path: &Path) -> bool;
    /// Whether there is a directory of this name.
    fn is_directory(&self, path: &Path) -> bool;
    /// Creates a directory. Its parent must exist.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn make_directory(&self, path: &Path) -> io::Result<()>;
    /// Lists the entries of a directory, in no order.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>>;
    /// All bytes of a file.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Opens a file.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>>;
    /// Renames a file, replacing any file that has the new name.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file. Handles that are open stay usable.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes new, changed and removed names of a directory durable.
    fn sync_directory(&self, directory: &Path) -> Synced;
    /// Makes the directory's own name durable, and those of all directories above it, even if another process made
    /// them.
    fn sync_way_to(&self, directory: &Path) -> Synced;
    /// Locks a file for this process alone, and creates it if it is missing.
    ///
    /// # Errors
    /// The I/O error of the file system. A lock that another process holds is no error, but [`FileLock::Taken`].
    fn lock(&self, path: &Path) -> io::Result<FileLock>;
    /// Removes all permissions of other accounts from a file or directory, and returns whether there were any. A
    /// disk without accounts has none.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn make_private(&self, path: &Path) -> io::Result<bool> {
        let _ = path;
        Ok(false)
    }
    /// Bytes that may still be written to the disk under a directory.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn free_bytes(&self, directory: &Path) -> io::Result<u64>;
}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reads an existing file.
    Read,
    /// Appends to an existing file, or truncates it.
    Append,
    /// Creates a new file; an error if it exists.
    New,
    /// Creates a file, or empties an existing one.
    Replace,
    /// Overwrites a file in place, and creates it if it is missing.
    Over,
}

/// One open file. It stays usable after it is removed.
pub trait OpenFile: fmt::Debug + Send + Sync {
    /// The length of the file in bytes.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn bytes(&self) -> io::Result<u64>;
    /// Reads from an offset, and returns the number of bytes read; 0 at the end.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Appends all of `bytes`, overwriting the zeros that [`Self::pad`] added.
    ///
    /// # Errors
    /// The I/O error of the file system. A part of the bytes may have been written.
    fn append(&self, bytes: &[u8]) -> io::Result<()>;
    /// Extends the file to `bytes`, with zeros that the next appends through this handle write over. Their syncs
    /// are then cheaper, since the file keeps its length and its blocks.
    ///
    /// # Errors
    /// The I/O error of the file system. A part of the zeros may have been written.
    fn pad(&self, bytes: u64) -> io::Result<()>;
    /// Overwrites the first few bytes of the file. After a crash the file has either the new or the old ones.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn write_at_start(&self, bytes: &[u8]) -> io::Result<()>;
    /// Rewrites bytes that the file already has at `offset`, so that the next sync writes them to the disk.
    ///
    /// # Errors
    /// The I/O error of the file system, or `Unsupported` if these files don't implement it.
    fn write_again(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let _ = (bytes, offset);
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Truncates the file to this length.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn cut(&self, bytes: u64) -> io::Result<()>;
    /// Makes content and length durable.
    fn sync_data(&self) -> Synced;
    /// Makes content, length and all other metadata durable.
    fn sync_all(&self) -> Synced;
}

/// The result of locking a file.
#[derive(Debug)]
pub enum FileLock {
    /// This process has it until this is dropped.
    Held(FileLockGuard),
    /// Another process holds the lock. The text is the process id that it wrote to the file.
    Taken(Option<String>),
}

/// Holds a lock until it is dropped.
pub struct FileLockGuard {
    pub(crate) _held: Box<dyn Any + Send + Sync>,
}

impl FileLockGuard {
    /// A lock that lives as long as `held`.
    pub fn new(held: impl Any + Send + Sync) -> Self {
        Self { _held: Box::new(held) }
    }
}

impl fmt::Debug for FileLockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hold")
    }
}
