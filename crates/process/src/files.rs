//! The files of a process: those of the system, or those of a simulated disk.
//!
//! These are the few file operations that a data directory needs. The owner of each file decides the order of
//! write, sync and rename.
//!
//! Only syncs take time. The system's files block their thread for it, so such work runs on other threads (`work`); on
//! a simulated disk the task waits, and simulated time passes.

mod system;

use futures::future::BoxFuture;
use std::any::Any;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use system::SystemFiles;
use tokio::sync::oneshot;

tokio::task_local! {
    /// The files that this task uses instead of its process's; set by [`using`].
    static IN_PLACE: Arc<dyn Files>;
}

/// The files of the caller's process. They stay the same files on any thread that the handle is given to.
pub fn current() -> Arc<dyn Files> {
    let in_place = IN_PLACE.try_with(Arc::clone).ok();
    let of_host = || crate::current::look(|process| process.host().files.clone()).flatten();
    in_place.or_else(of_host).unwrap_or_else(|| Arc::new(SystemFiles))
}

/// Runs `open` with `files` in place of the process's, for a process that has real clocks and must not touch a disk.
/// Tasks that `open` spawns don't inherit `files`, and have to be given a handle.
pub async fn using<T>(files: impl Files + 'static, open: impl Future<Output = T>) -> T {
    IN_PLACE.scope(Arc::new(files), open).await
}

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
    fn is_folder(&self, path: &Path) -> bool;
    /// Creates a directory. Its parent must exist.
    ///
    /// # Errors
    /// The I/O error of the file system.
    fn make_folder(&self, path: &Path) -> io::Result<()>;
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
    fn sync_folder(&self, directory: &Path) -> Synced;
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
    /// are then cheaper, since the length stays the same.
    ///
    /// # Errors
    /// The I/O error of the file system.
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
    _held: Box<dyn Any + Send + Sync>,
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

/// Runs file operations without blocking other tasks: on another thread, if the syncs of `files` block.
///
/// # Errors
/// The errors of `work`, and an I/O error if it panicked.
pub async fn work<T: Send + 'static>(
    files: &Arc<dyn Files>,
    work: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    if !files.blocks() {
        return work.await;
    }
    crate::blocking(move || at_once(work)).await.map_err(io::Error::other)?
}

/// The nice value of background threads: on a busy machine they get about a tenth of what others get.
const BACKGROUND_NICE: i32 = 10;

/// As [`work`], for long work that no call waits for: other threads of the node, and of other programs, go first.
///
/// # Errors
/// The errors of `work`, and an I/O error if it panicked or no thread could be started.
pub async fn background_work<T: Send + 'static>(
    files: &Arc<dyn Files>,
    work: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    if !files.blocks() {
        return work.await;
    }
    let (done, outcome) = oneshot::channel();
    let run = move || {
        // A thread can't raise its priority again without privileges, so this one isn't from a pool. On Linux a
        // priority belongs to a thread, and 0 is the current one.
        if let Err(error) = rustix::process::setpriority_process(None, BACKGROUND_NICE) {
            tracing::debug!(%error, "could not let other threads go first");
        }
        // The caller may have stopped waiting.
        drop(done.send(at_once(work)));
    };
    std::thread::Builder::new().name("background".to_owned()).spawn(run)?;
    outcome.await.map_err(|_| io::Error::other("the work panicked; the reason is on stderr"))?
}

/// Runs `work` to its end on this thread. Use it only with the system's files, whose futures block instead of
/// waiting.
pub fn at_once<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    loop {
        if let Poll::Ready(done) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return done;
        }
        std::thread::yield_now();
    }
}
