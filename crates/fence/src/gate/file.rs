//! A gate that keeps the largest fencing token of each resource on disk, and rejects smaller ones. A larger token is
//! admitted only after it was synced.

mod directory;
mod frame;
mod log;
#[cfg(test)]
mod tests;
mod writer;

use super::kept::{KeptTokens, Verdict};
use super::{AdmitError, Admitted, RESOURCES_MAX};
use directory::Directory;
use kunci_types::{FencingToken, ResourceName};
use log::Log;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{JoinHandle, Thread};
use tokio::sync::oneshot;
use writer::{Job, Shared};

/// Why a directory can't be opened as a gate.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A file operation failed.
    #[error("{doing} {}: {source}", path.display())]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another process uses the directory.
    #[error(
        "the gate in {} is in use by process {process}: end that one, or take another directory; two that compare alone \
         would each let in what the other has refused",
        directory.display()
    )]
    InUse {
        /// The directory.
        directory: PathBuf,
        /// Its process id; empty when it couldn't be read.
        process: String,
    },
    /// A part of the file that was synced has changed.
    #[error(
        "{} is damaged at byte {at}: {what}. Nothing was changed. If it can't be brought back as it was, move it away and \
         begin with a floor: the token of any lease that was just granted, so that everybody before it stays outside",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The offset, in bytes.
        at: usize,
        /// What was found and expected.
        what: &'static str,
    },
    /// A later version of kunci wrote the file.
    #[error("{} has version {found}, expected 1: open it with the kunci that wrote it, or a later one", path.display())]
    Later {
        /// The file.
        path: PathBuf,
        /// The version that was found.
        found: u32,
    },
}

/// A gate in a directory of its own. A larger token is admitted only after it was written to disk, so the gate
/// still knows it after a crash. Tokens that arrive at the same time share one sync. Equal and smaller tokens need
/// no disk.
///
/// Only one process can use a directory at a time. The number of resources is limited as for [`Gate`](super::Gate).
/// Dropping the gate waits for the disk.
///
/// # Example
/// ```
/// use kunci_fence::{FencingToken, FileGate, ResourceName};
///
/// # let directory = kunci_harness::tempdir();
/// # let directory = directory.path();
/// let orders = ResourceName::parse("orders/42").unwrap();
/// let token = |number| FencingToken::presented(number).unwrap();
///
/// let gate = FileGate::open(directory).unwrap();
/// gate.admit_blocking(&orders, token(7)).unwrap();
/// drop(gate);
///
/// let gate = FileGate::open(directory).unwrap();
/// assert!(gate.admit_blocking(&orders, token(6)).is_err());
/// ```
#[derive(Debug)]
pub struct FileGate {
    shared: Arc<Shared>,
    writer: Option<JoinHandle<()>>,
}

impl FileGate {
    /// Opens the gate in this directory, which is made if it isn't there. Reads the whole file. An unfinished
    /// record at its end, which a crash left, was never admitted and is dropped.
    ///
    /// # Errors
    /// - [`OpenError::InUse`] if another process uses the directory.
    /// - [`OpenError::Damaged`] if synced data has changed. Damage is never repaired silently.
    /// - [`OpenError::Later`] if a later version of kunci wrote the file.
    /// - [`OpenError::Io`] if a file operation fails.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::FileGate;
    /// # let directory = tempfile::tempdir()?;
    /// let gate = FileGate::open(directory.path())?;
    /// gate.check()?;
    /// assert!(FileGate::open(directory.path()).is_err(), "only one gate can have the directory");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn open(directory: &Path) -> Result<Self, OpenError> {
        Self::open_keeping(directory, RESOURCES_MAX)
    }

    /// As [`FileGate::open`], for at most this many resources.
    ///
    /// # Errors
    /// As [`FileGate::open`].
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::FileGate;
    /// # let directory = tempfile::tempdir()?;
    /// let gate = FileGate::open_keeping(directory.path(), 10_000)?;
    /// assert_eq!(gate.resources(), 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn open_keeping(directory: &Path, resources_max: usize) -> Result<Self, OpenError> {
        let mut kept = KeptTokens::new(resources_max);
        let log = Log::open(Directory::take(directory)?, &mut kept)?;
        Self::over(log, kept).map_err(directory::doing("start the writing thread for", directory))
    }

    fn over(log: Log, kept: KeptTokens) -> io::Result<Self> {
        let shared = Arc::new(Shared::new(kept));
        let of_writer = Arc::clone(&shared);
        let writer =
            std::thread::Builder::new().name("kunci-gate".to_owned()).spawn(move || of_writer.run(log))?;
        Ok(Self { shared, writer: Some(writer) })
    }

    /// Compares the token with the kept one, and keeps it if it is larger, in one step; returns once it is on disk.
    ///
    /// A future that is dropped may still have stored the token: then older tokens are rejected, as they will be
    /// anyway when the same token comes again.
    ///
    /// # Errors
    /// - [`AdmitError::Rejected`] if the token is smaller than the kept one.
    /// - [`AdmitError::Full`] if the resource is new and the gate is full.
    /// - [`AdmitError::Busy`] if too many tokens wait for the disk.
    /// - [`AdmitError::NotKept`] if the disk is full.
    /// - [`AdmitError::Stopped`] after any other disk failure.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{FencingToken, FileGate, ResourceName};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// # let directory = tempfile::tempdir()?;
    /// # let gate = FileGate::open(directory.path())?;
    /// gate.admit(&orders, token).await?;
    /// assert_eq!(gate.kept_of(&orders), Some(token));
    /// # Ok(()) }
    /// ```
    pub async fn admit(&self, resource: &ResourceName, token: FencingToken) -> Result<Admitted, AdmitError> {
        match self.begin(resource, token) {
            Begun::Now(answer) => answer,
            Begun::OnDisk(answer) => self.answered(answer.await),
        }
    }

    /// As [`FileGate::admit`], but blocks the thread.
    ///
    /// # Errors
    /// As [`FileGate::admit`].
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{Admitted, FencingToken, FileGate, ResourceName};
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// # let directory = tempfile::tempdir()?;
    /// # let gate = FileGate::open(directory.path())?;
    /// assert_eq!(gate.admit_blocking(&orders, token)?, Admitted::Newer);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn admit_blocking(
        &self,
        resource: &ResourceName,
        token: FencingToken,
    ) -> Result<Admitted, AdmitError> {
        match self.begin(resource, token) {
            Begun::Now(answer) => answer,
            Begun::OnDisk(answer) => self.answered(wait(answer)),
        }
    }

    /// The largest admitted token of a resource. Without one, the floor (the lower bound for all resources), if there is a floor.
    pub fn kept_of(&self, resource: &ResourceName) -> Option<FencingToken> {
        self.shared.state().kept.of(resource)
    }

    /// As [`Gate::raise_floor`](super::Gate::raise_floor); returns once the floor is on disk. It blocks the thread.
    ///
    /// # Errors
    /// [`AdmitError::Busy`], [`AdmitError::NotKept`] or [`AdmitError::Stopped`], as for [`FileGate::admit`].
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{FencingToken, FileGate, ResourceName};
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// # let directory = tempfile::tempdir()?;
    /// # let gate = FileGate::open(directory.path())?;
    /// gate.raise_floor(token)?;
    /// assert_eq!(gate.kept_of(&orders), Some(token));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn raise_floor(&self, floor: FencingToken) -> Result<usize, AdmitError> {
        let (answer, answered) = oneshot::channel();
        let mut state = self.shared.state();
        if state.kept.floor().is_some_and(|present| present >= floor) {
            return Ok(0);
        }
        self.shared.push(&mut state, Job::Floor { floor, answer })?;
        drop(state);
        self.answered(wait(answered))
    }

    /// How many resources are kept.
    pub fn resources(&self) -> usize {
        self.shared.state().kept.len()
    }

    /// Checks that the gate still admits tokens.
    ///
    /// # Errors
    /// [`AdmitError::Stopped`] if the gate has stopped after a disk failure.
    pub fn check(&self) -> Result<(), AdmitError> {
        self.shared.state().check()
    }

    fn begin(&self, resource: &ResourceName, token: FencingToken) -> Begun {
        let mut state = self.shared.state();
        match state.kept.weigh(resource, token) {
            Verdict::Older(rejected) => return Begun::Now(Err(rejected.into())),
            // A gate that has stopped admits nothing.
            Verdict::Equal => return Begun::Now(state.check().map(|()| Admitted::Equal)),
            Verdict::Newer => {}
        }
        let (answer, answered) = oneshot::channel();
        let job = Job::Admit { resource: resource.clone(), token, answer };
        match self.shared.push(&mut state, job) {
            Ok(()) => Begun::OnDisk(answered),
            Err(error) => Begun::Now(Err(error)),
        }
    }

    /// The writer thread's answer, or an error if there is none: the thread has then ended, and has logged the reason.
    fn answered<T>(
        &self,
        answer: Result<Result<T, AdmitError>, oneshot::error::RecvError>,
    ) -> Result<T, AdmitError> {
        answer.unwrap_or_else(|_| {
            self.check()?;
            Err(AdmitError::Stopped { why: "its thread has ended".to_owned() })
        })
    }
}

impl Drop for FileGate {
    fn drop(&mut self) {
        self.shared.close();
        if let Some(writer) = self.writer.take() {
            // If it panicked there is nothing left to wait for.
            let _ = writer.join();
        }
    }
}

/// The result of an admission: known at once, or sent later by the writer thread.
enum Begun {
    Now(Result<Admitted, AdmitError>),
    OnDisk(oneshot::Receiver<Result<Admitted, AdmitError>>),
}

/// Blocks until the answer arrives. It works on any thread, unlike tokio's `blocking_recv`, which panics inside a runtime.
fn wait<T>(answer: oneshot::Receiver<T>) -> Result<T, oneshot::error::RecvError> {
    struct Unpark(Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut answer = pin!(answer);
    loop {
        match answer.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(answer) => return answer,
            Poll::Pending => std::thread::park(),
        }
    }
}
