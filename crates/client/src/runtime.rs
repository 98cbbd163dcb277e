//! The runtime of a client's tasks and timers: by default the library's own, which the program can neither block nor pause.
//!
//! All clients of a process share its one thread, which starts with the first client.

use std::future::{pending, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::{Mutex, PoisonError};
use std::thread;
use tokio::runtime::{Builder, EnterGuard, Handle};

/// The library's runtime, once it is started.
static OWN: Mutex<Option<Handle>> = Mutex::new(None);

#[derive(Clone, Debug)]
pub(crate) enum ClientRuntime {
    Own(Handle),
    /// Tasks run on the runtime in which the client was built, and each call uses the timers of its caller.
    Callers,
}

impl ClientRuntime {
    /// The library's runtime. If its thread can't be started, the next call tries again.
    pub(crate) fn own() -> io::Result<Self> {
        let mut own = OWN.lock().unwrap_or_else(PoisonError::into_inner);
        let handle = match &*own {
            Some(handle) => handle,
            None => own.insert(start(thread::Builder::new())?),
        };
        Ok(Self::Own(handle.clone()))
    }

    /// Until the guard is dropped, new tasks, sockets and timers belong to this runtime, and the time is that of its clock.
    pub(crate) fn enter(&self) -> Option<EnterGuard<'_>> {
        match self {
            Self::Own(handle) => Some(handle.enter()),
            Self::Callers => None,
        }
    }

    /// Polls `work` on the caller's task, but inside this runtime.
    pub(crate) async fn inside<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            let _inside = self.enter();
            work.as_mut().poll(context)
        })
        .await
    }
}

fn start(thread: thread::Builder) -> io::Result<Handle> {
    // The runtime is built on its thread, because it couldn't be dropped in the caller's async code after a failure.
    let (sender, built) = std::sync::mpsc::channel();
    thread.name("kunci-client".to_owned()).spawn(move || {
        match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                drop(sender.send(Ok(runtime.handle().clone())));
                runtime.block_on(pending::<()>());
            }
            Err(error) => drop(sender.send(Err(error))),
        }
    })?;
    built.recv().map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_thread_that_cannot_be_started_is_an_error() {
        assert!(start(thread::Builder::new().stack_size(usize::MAX / 2)).is_err());
    }
}
