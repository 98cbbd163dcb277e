//! The files of a process: those of the system, or those of a simulated disk.
//!
//! Owns: the few file operations that a data folder needs, and whose files they reach. Never: the content of a file, or
//! the order of write, sync and rename; the owner of each file decides that.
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
    /// The files that [`using`] has put in place of the process's.
    static IN_PLACE: Arc<dyn Files>;
}

/// The files of the caller's process. They stay the same files on any thread that the handle is given to.
pub fn current() -> Arc<dyn Files> {
    let in_place = IN_PLACE.try_with(Arc::clone).ok();
    let of_host = || crate::current::look(|process| process.host().files.clone()).flatten();
    in_place.or_else(of_host).unwrap_or_else(|| Arc::new(SystemFiles))
}

/// Runs `open` with `files` in place of the process's, for a process that has real clocks and must not touch a disk. Tasks
/// that `open` starts have them only through a handle.
pub async fn using<T>(files: impl Files + 'static, open: impl Future<Output = T>) -> T {
    IN_PLACE.scope(Arc::new(files), open).await
}

/// A future sync. Once it succeeds, everything written before its start is on disk.
pub type Synced = BoxFuture<'static, io::Result<()>>;

/// The files of one disk. Every operation but the syncs is done when it returns, as far as the page cache.
pub trait Files: fmt::Debug + Send + Sync {
    /// Whether a sync blocks the thread instead of letting the task wait.
    fn blocks(&self) -> bool;
    /// Whether anything has this name.
    fn exists(&self, path: &Path) -> bool;
    /// Whether there is a folder of this name.
    fn is_folder(&self, path: &Path) -> bool;
    /// Makes a folder in one that is there.
    ///
    /// # Errors
    /// As the system's.
    fn make_folder(&self, path: &Path) -> io::Result<()>;
    /// What is in a folder, in no order.
    ///
    /// # Errors
    /// As the system's.
    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>>;
    /// All bytes of a file.
    ///
    /// # Errors
    /// As the system's.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Opens a file.
    ///
    /// # Errors
    /// As the system's.
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>>;
    /// Gives a file another name, in place of a file that has that name.
    ///
    /// # Errors
    /// As the system's.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Takes a file's name away. Who has it open keeps it.
    ///
    /// # Errors
    /// As the system's.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes new, changed and removed names of a folder durable.
    fn sync_folder(&self, folder: &Path) -> Synced;
    /// Makes the folder's own name durable, and those of all folders above it, even if another process made them.
    fn sync_way_to(&self, folder: &Path) -> Synced;
    /// Takes a file, made if it is missing, for this process alone.
    ///
    /// # Errors
    /// As the system's.
    fn lock(&self, path: &Path) -> io::Result<FileLock>;
    /// Takes the rights of every other account away from a file or folder, and says whether there were any. A disk
    /// without accounts has none.
    ///
    /// # Errors
    /// As the system's.
    fn make_private(&self, path: &Path) -> io::Result<bool> {
        let _ = path;
        Ok(false)
    }
    /// Bytes that may still be written to the disk under a folder.
    ///
    /// # Errors
    /// As the system's.
    fn free_bytes(&self, folder: &Path) -> io::Result<u64>;
}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// To read what is there.
    Read,
    /// To write behind what is there, or to cut it.
    Append,
    /// As a new file; an error if the name is taken.
    New,
    /// As an empty file, whatever was there.
    Replace,
    /// To write over what is there; made if it is missing.
    Over,
}

/// One open file. It stays usable when its name is taken away.
pub trait OpenFile: fmt::Debug + Send + Sync {
    /// How long it is.
    ///
    /// # Errors
    /// As the system's.
    fn bytes(&self) -> io::Result<u64>;
    /// Reads from an offset; says how much it was, 0 at the end.
    ///
    /// # Errors
    /// As the system's.
    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all of it behind what is there, but over the zeros of [`Self::pad`].
    ///
    /// # Errors
    /// As the system's; a part of it may be there then.
    fn append(&self, bytes: &[u8]) -> io::Result<()>;
    /// Makes it longer, with zeros that the next appends through this handle write over. Their syncs are then cheaper,
    /// since the length stays the same.
    ///
    /// # Errors
    /// As the system's.
    fn pad(&self, bytes: u64) -> io::Result<()>;
    /// Writes over its first bytes, which are few: after a crash there are these or those before.
    ///
    /// # Errors
    /// As the system's.
    fn write_at_start(&self, bytes: &[u8]) -> io::Result<()>;
    /// Writes bytes that it has at `offset` once more, so that the next sync takes them to the disk.
    ///
    /// # Errors
    /// As the system's; `Unsupported` if these files don't implement it.
    fn write_again(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let _ = (bytes, offset);
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Cuts it to a length.
    ///
    /// # Errors
    /// As the system's.
    fn cut(&self, bytes: u64) -> io::Result<()>;
    /// Makes content and length durable.
    fn sync_data(&self) -> Synced;
    /// Makes content, length and what else the system keeps of a file durable.
    fn sync_all(&self) -> Synced;
}

/// The result of locking a file.
#[derive(Debug)]
pub enum FileLock {
    /// This process has it until this is dropped.
    Held(FileLockGuard),
    /// Another process has it, and left its id there.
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

/// Does work with files without holding up other tasks.
///
/// # Errors
/// Those of the work, and when it panicked.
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
/// Those of the work, and when it panicked or got no thread.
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
        // Nobody may be there any more.
        drop(done.send(at_once(work)));
    };
    std::thread::Builder::new().name("background".to_owned()).spawn(run)?;
    outcome.await.map_err(|_| io::Error::other("the work panicked; the reason is on stderr"))?
}

/// Does work with the system's files, which never lets anybody wait: it blocks the thread instead.
pub fn at_once<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    loop {
        if let Poll::Ready(done) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return done;
        }
        std::thread::yield_now();
    }
}
