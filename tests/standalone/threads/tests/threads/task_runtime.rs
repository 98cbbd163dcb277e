//! Replacements for `std` and `tokio` in `task_thread.rs`, which needs more than `scheduled` has: threads that never end,
//! their local values, a timeout that does end, and a runtime that passes from thread to thread.

use ::std::cell::RefCell;
use shuttle::thread::LocalKey;

/// Declares a value of which each of shuttle's threads has its own.
macro_rules! scheduled_local {
    (static $name:ident: $kind:ty = const { $value:expr };) => {
        shuttle::thread_local!(static $name: $kind = $value);
    };
}
pub(crate) use scheduled_local;

/// The methods of std's `LocalKey` that shuttle's lacks.
pub(crate) trait LocalCell<T> {
    fn set(&'static self, value: T);
    fn with_borrow<R>(&'static self, look: impl FnOnce(&T) -> R) -> R;
}

impl<T> LocalCell<T> for LocalKey<RefCell<T>> {
    fn set(&'static self, value: T) {
        self.with(|cell| cell.replace(value));
    }

    fn with_borrow<R>(&'static self, look: impl FnOnce(&T) -> R) -> R {
        self.with(|cell| look(&cell.borrow()))
    }
}

pub(crate) mod std {
    pub(crate) use ::std::*;

    pub(crate) mod thread {
        pub(crate) struct Builder;

        impl Builder {
            pub(crate) fn new() -> Self {
                Self
            }

            pub(crate) fn name(self, _: String) -> Self {
                self
            }

            /// A run waits for the end of each thread, but not for that of a task without a handle.
            pub(crate) fn spawn(self, run: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
                drop(shuttle::future::spawn(async { run() }));
                Ok(())
            }
        }
    }

    pub(crate) mod sync {
        pub(crate) use ::std::sync::*;
        use std::ops::{Deref, DerefMut};
        use std::time::Duration;

        #[derive(Default)]
        pub(crate) struct Mutex<T>(shuttle::sync::Mutex<T>);

        /// Unlike shuttle's guard, it lets [`Condvar::wait_timeout`] lock again.
        pub(crate) struct MutexGuard<'a, T>(shuttle::sync::MutexGuard<'a, T>, &'a Mutex<T>);

        pub(crate) struct Condvar(shuttle::sync::Condvar);

        impl<T> Mutex<T> {
            pub(crate) fn lock(&self) -> LockResult<MutexGuard<'_, T>> {
                Ok(MutexGuard(self.0.lock().unwrap(), self))
            }
        }

        impl<T> Deref for MutexGuard<'_, T> {
            type Target = T;

            fn deref(&self) -> &T {
                &self.0
            }
        }

        impl<T> DerefMut for MutexGuard<'_, T> {
            fn deref_mut(&mut self) -> &mut T {
                &mut self.0
            }
        }

        impl Condvar {
            pub(crate) fn new() -> Self {
                Self(shuttle::sync::Condvar::new())
            }

            pub(crate) fn notify_one(&self) {
                self.0.notify_one();
            }

            pub(crate) fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> LockResult<MutexGuard<'a, T>> {
                Ok(MutexGuard(self.0.wait(guard.0).unwrap(), guard.1))
            }

            /// The time is over whenever the scheduler lets this thread go on.
            pub(crate) fn wait_timeout<'a, T>(
                &self,
                guard: MutexGuard<'a, T>,
                _: Duration,
            ) -> LockResult<(MutexGuard<'a, T>, ())> {
                drop(guard.0);
                Ok((guard.1.lock().unwrap(), ()))
            }
        }
    }
}

pub(crate) mod tokio {
    pub(crate) use crate::scheduled::tokio::sync;

    pub(crate) mod runtime {
        use futures::future::BoxFuture;
        use futures::task::AtomicWaker;
        use std::future::poll_fn;
        use std::pin::pin;
        use std::sync::atomic::{AtomicBool, Ordering};
        use std::sync::{Arc, Mutex};
        use std::task::{Context, Poll, Wake, Waker};
        use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

        type Task = BoxFuture<'static, ()>;
        pub(crate) type Handle = UnboundedSender<Task>;

        pub(crate) struct Builder;

        impl Builder {
            pub(crate) fn new_current_thread() -> Self {
                Self
            }

            pub(crate) fn thread_name(self, _: &str) -> Self {
                self
            }

            pub(crate) fn enable_all(self) -> Self {
                self
            }

            pub(crate) fn build(self) -> std::io::Result<Runtime> {
                let (handle, spawned) = unbounded_channel();
                Ok(Runtime {
                    handle,
                    tasks: Mutex::new(Tasks { spawned, running: Vec::new() }),
                    wake_up: Arc::default(),
                })
            }
        }

        /// As in tokio's runtime for one thread, the tasks run only within `block_on`, on the thread that has called it.
        pub(crate) struct Runtime {
            handle: Handle,
            tasks: Mutex<Tasks>,
            wake_up: Arc<WakeUp>,
        }

        struct Tasks {
            spawned: UnboundedReceiver<Task>,
            running: Vec<Task>,
        }

        /// Wakes whichever thread has the tasks now.
        #[derive(Default)]
        struct WakeUp {
            is_due: AtomicBool,
            thread: AtomicWaker,
        }

        impl Wake for WakeUp {
            fn wake(self: Arc<Self>) {
                self.is_due.store(true, Ordering::SeqCst);
                self.thread.wake();
            }
        }

        impl Runtime {
            pub(crate) fn handle(&self) -> &Handle {
                &self.handle
            }

            pub(crate) fn block_on(&self, future: impl Future<Output = ()>) {
                // Tokio would let the second thread wait, and then none would stand by.
                let Ok(mut tasks) = self.tasks.try_lock() else { panic!("both threads run the tasks") };
                let (mut future, waker) = (pin!(future), Waker::from(Arc::clone(&self.wake_up)));
                let mut context = Context::from_waker(&waker);
                shuttle::future::block_on(poll_fn(|thread| {
                    while future.as_mut().poll(&mut context).is_pending() {
                        while let Poll::Ready(Some(task)) = tasks.spawned.poll_recv(&mut context) {
                            tasks.running.push(task);
                        }
                        tasks.running.retain_mut(|task| task.as_mut().poll(&mut context).is_pending());
                        if !self.wake_up.is_due.swap(false, Ordering::SeqCst) {
                            self.wake_up.thread.register(thread.waker());
                            return Poll::Pending;
                        }
                    }
                    Poll::Ready(())
                }));
            }
        }
    }

    pub(crate) mod task {
        use super::runtime::Handle;
        use futures::future::{BoxFuture, try_join_all};
        pub(crate) use shuttle::future::yield_now;
        use tokio::sync::oneshot;

        pub(crate) struct JoinSet<T>(Vec<oneshot::Receiver<T>>);

        impl<T: Send + 'static> JoinSet<T> {
            pub(crate) fn new() -> Self {
                Self(Vec::new())
            }

            pub(crate) fn spawn_on(&mut self, task: BoxFuture<'static, T>, runtime: &Handle) {
                let (ended, output) = oneshot::channel();
                runtime.send(Box::pin(async { drop(ended.send(task.await)) })).unwrap();
                self.0.push(output);
            }

            pub(crate) async fn join_all(self) -> Vec<T> {
                try_join_all(self.0).await.unwrap()
            }
        }
    }
}
