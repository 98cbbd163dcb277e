//! Replacements for `std`, `tokio` and `kunci_process` that let the scheduler switch threads in the product's files.
//!
//! It may switch at each operation of a lock, an atomic, a `Notify` or a `watch`, and before a `oneshot` is sent. Locks and
//! atomics are shuttle's; the rest is tokio's own code, with a switch before each call. A timeout never ends, so a lost wake-up
//! shows as a deadlock.

use ::std::ops::{Deref, DerefMut};

/// Lets the scheduler choose who goes on.
pub(crate) fn switch() {
    // Unlike `yield_now`, this doesn't ask the scheduler to prefer another thread.
    shuttle::thread::sleep(::std::time::Duration::ZERO);
}

/// A value with a [`switch`] before each call of its methods.
///
/// All threads of a test run on one real thread. So code that reaches a switch while it has borrowed the value of a `watch` can
/// block the test for good.
#[derive(Debug, Default)]
pub(crate) struct Switching<T>(T);

impl<T> Deref for Switching<T> {
    type Target = T;

    fn deref(&self) -> &T {
        switch();
        &self.0
    }
}

impl<T> DerefMut for Switching<T> {
    fn deref_mut(&mut self) -> &mut T {
        switch();
        &mut self.0
    }
}

pub(crate) mod std {
    pub(crate) use ::std::*;

    pub(crate) mod thread {
        pub(crate) use shuttle::thread::{Builder, JoinHandle, Thread, park};

        pub(crate) fn sleep(_: std::time::Duration) {
            shuttle::thread::yield_now();
        }
    }

    pub(crate) mod sync {
        pub(crate) use ::std::sync::*;
        pub(crate) use shuttle::sync::{
            Condvar, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard, atomic,
        };
    }
}

pub(crate) mod tokio {
    pub(crate) use ::tokio::*;

    pub(crate) mod task {
        pub(crate) async fn yield_now() {
            crate::scheduled::switch();
        }
    }

    pub(crate) mod runtime {
        pub(crate) struct Handle;

        impl Handle {
            /// No task can be started any more once a test has failed.
            pub(crate) fn try_current() -> Result<Self, ()> {
                if std::thread::panicking() { Err(()) } else { Ok(Self) }
            }
        }
    }

    pub(crate) mod sync {
        use crate::scheduled::Switching;
        pub(crate) use ::tokio::sync::*;

        pub(crate) type Notify = Switching<::tokio::sync::Notify>;

        impl Notify {
            pub(crate) fn new() -> Self {
                Self::default()
            }
        }

        pub(crate) mod watch {
            use crate::scheduled::Switching;
            use ::tokio::sync::watch;

            pub(crate) type Sender<T> = Switching<watch::Sender<T>>;
            pub(crate) type Receiver<T> = Switching<watch::Receiver<T>>;

            pub(crate) fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
                let (sender, receiver) = watch::channel(value);
                (Switching(sender), Switching(receiver))
            }

            impl<T> Sender<T> {
                pub(crate) fn new(value: T) -> Self {
                    Self(watch::Sender::new(value))
                }

                pub(crate) fn subscribe(&self) -> Receiver<T> {
                    Switching(watch::Sender::subscribe(self))
                }
            }
        }

        pub(crate) mod oneshot {
            use crate::scheduled::{Switching, switch};
            use ::tokio::sync::oneshot;
            pub(crate) use ::tokio::sync::oneshot::Receiver;

            pub(crate) type Sender<T> = Switching<oneshot::Sender<T>>;

            pub(crate) fn channel<T>() -> (Sender<T>, Receiver<T>) {
                let (sender, receiver) = oneshot::channel();
                (Switching(sender), receiver)
            }

            impl<T> Sender<T> {
                pub(crate) fn send(self, value: T) -> Result<(), T> {
                    switch();
                    self.0.send(value)
                }
            }
        }
    }
}

pub(crate) mod kunci_process {
    pub(crate) use crate::task_thread::TaskThread;
    pub(crate) use ::kunci_process::*;
    use ::tokio::time::Instant;
    use shuttle::future::JoinHandle;
    use std::cell::RefCell;
    use std::sync::LazyLock;
    use std::time::Duration;

    thread_local! {
        /// The tasks that the product's code has started in this run.
        static TASKS: RefCell<Vec<JoinHandle<()>>> = const { RefCell::new(Vec::new()) };
    }

    /// Work with files. Only the log's writer has any here.
    pub(crate) mod files {
        pub(crate) use crate::disk::{Files, OpenFile};
        pub(crate) use ::kunci_process::files::{Access, at_once};
        pub(crate) use background_work as work;

        pub(crate) async fn background_work<T>(_: &(), work: impl Future<Output = T>) -> T {
            work.await
        }
    }

    pub(crate) async fn blocking<T>(work: impl FnOnce() -> T) -> std::io::Result<T> {
        Ok(work())
    }

    /// Stands for the handle of a task, which the product's code drops.
    pub(crate) struct Spawned;

    pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> Spawned {
        let task = shuttle::future::spawn(task);
        TASKS.with_borrow_mut(|tasks| tasks.push(task));
        Spawned
    }

    /// Waits for the end of every task of [`spawn`].
    pub(crate) async fn all_tasks_ended() {
        while let Some(task) = TASKS.with_borrow_mut(Vec::pop) {
            task.await.unwrap();
        }
    }

    /// Each step of the scheduler takes a millisecond.
    pub(crate) fn raw_now() -> Duration {
        Duration::from_millis(shuttle::current::context_switches() as u64)
    }

    pub(crate) fn now() -> Instant {
        static START: LazyLock<Instant> = LazyLock::new(::kunci_process::now);
        *START + raw_now()
    }

    pub(crate) fn since(earlier: Instant) -> Duration {
        now() - earlier
    }

    pub(crate) async fn sleep(_: Duration) {
        shuttle::future::yield_now().await;
    }

    pub(crate) async fn timeout<T>(_: Duration, work: impl Future<Output = T>) -> Result<T, Elapsed> {
        Ok(work.await)
    }
}
