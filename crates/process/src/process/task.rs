//! Starts tasks that belong to a process. A task of a killed or paused process isn't polled.

use crate::process::current::{self, Scope};
use crate::process::{Parked, Process};
use futures::future::BoxFuture;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::task::{AbortHandle, JoinError, JoinHandle, JoinSet};

/// Starts a task that belongs to the caller's process. Outside a simulation this is `tokio::spawn`.
#[track_caller]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    spawn_as(current::current(), Box::pin(future))
}

/// Starts a task of the set that belongs to the caller's process. It is to `JoinSet::spawn` what [`spawn`] is to `tokio::spawn`.
#[track_caller]
pub fn spawn_into<F>(set: &mut JoinSet<F::Output>, future: F) -> AbortHandle
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    let process = current::current();
    let key = process.as_ref().map_or(0, Process::admit);
    let abort = set.spawn(ProcessTask::new(process.clone(), key, Box::pin(future)));
    if let Some(process) = process {
        process.started(key, abort.clone());
    }
    abort
}

#[track_caller]
pub(crate) fn spawn_as<T: Send + 'static>(
    process: Option<Process>,
    future: BoxFuture<'static, T>,
) -> JoinHandle<T> {
    let key = process.as_ref().map_or(0, Process::admit);
    let handle = tokio::spawn(ProcessTask::new(process.clone(), key, future));
    if let Some(process) = process {
        process.started(key, handle.abort_handle());
    }
    handle
}

/// Runs blocking work on another thread. In a simulated process it runs at once on this thread, since work takes no
/// simulated time.
///
/// # Errors
/// [`JoinError`] if the work panicked, or the runtime shut down before it began.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    match current::look(|_| ()) {
        Some(()) => Ok(work()),
        None => tokio::task::spawn_blocking(Box::new(work) as Box<dyn FnOnce() -> T + Send>).await,
    }
}

/// A future that is polled only while its process runs, and as a part of it.
struct ProcessTask<T> {
    /// In a box, so that tokio's code for a task is compiled once for each type of result, and not for each future.
    future: Option<BoxFuture<'static, T>>,
    /// `None` is the real process.
    process: Option<Process>,
    key: u64,
    parked: Option<Parked>,
}

impl<T: Send + 'static> ProcessTask<T> {
    fn new(process: Option<Process>, key: u64, future: BoxFuture<'static, T>) -> Self {
        Self { future: Some(future), process, key, parked: None }
    }
}

impl<T> Future for ProcessTask<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let this = self.get_mut();
        let Some(future) = &mut this.future else { return Poll::Pending };
        let Some(process) = &this.process else { return future.as_mut().poll(context) };
        if !process.lets_run(&mut this.parked, context.waker()) {
            return Poll::Pending;
        }
        let scope = Scope::enter(&mut this.process);
        let polled = future.as_mut().poll(context);
        drop(scope);
        // A process that was killed during the poll reports no result.
        if this.process.as_ref().is_some_and(Process::is_killed) { Poll::Pending } else { polled }
    }
}

impl<T> Drop for ProcessTask<T> {
    fn drop(&mut self) {
        if self.process.is_none() {
            return;
        }
        // Destructors may start tasks and read clocks, so they need the process too.
        let scope = Scope::enter(&mut self.process);
        self.future = None;
        drop(scope);
        if let Some(process) = self.process.take() {
            process.ended(self.key);
        }
    }
}
