//! The files of a process: those of the system, or those of a simulated disk.
//!
//! These are the few file operations that a data directory needs. The owner of each file decides the order of
//! write, sync and rename.
//!
//! Only syncs take time. The system's files block their thread for it, so such work runs on other threads (`work`); on
//! a simulated disk the task waits, and simulated time passes.

mod priority;
#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod removal;
mod sync;
mod system;

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use system::SystemFiles;
use tokio::sync::oneshot;

pub use crate::host::files::{Access, FileLock, FileLockGuard, Files, OpenFile, Synced};

tokio::task_local! {
    /// The files that this task uses instead of its process's; set by [`using`].
    static IN_PLACE: Arc<dyn Files>;
}

/// The files of the caller's process. They stay the same files on any thread that the handle is given to.
pub fn current() -> Arc<dyn Files> {
    let in_place = IN_PLACE.try_with(Arc::clone).ok();
    let of_host = || crate::process::current::look(|process| process.host().files.clone()).flatten();
    in_place.or_else(of_host).unwrap_or_else(|| Arc::new(SystemFiles))
}

/// Runs `open` with `files` in place of the process's, for a process that has real clocks and must not touch a disk.
/// Tasks that `open` spawns don't inherit `files`, and have to be given a handle.
pub async fn using<T>(files: impl Files + 'static, open: impl Future<Output = T>) -> T {
    IN_PLACE.scope(Arc::new(files), open).await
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
        // A thread can't raise its priority again without privileges, so this one isn't from a pool.
        if let Err(error) = priority::lower_for_this_thread() {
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
