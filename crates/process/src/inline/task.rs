//! A task that any thread can poll.
//!
//! Owns: that each wake-up is followed by a poll, that one thread polls at a time, and that the future is gone when the
//! runtime's task is. Never: chooses the thread.

use crate::inline::{keep, then_poll_woken};
use futures::future::BoxFuture;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

/// A future, and whether it has to be polled. It is its own waker.
pub(super) struct InlineTask {
    state: Mutex<TaskState>,
    /// Locked during a poll. `None` once its [`RuntimeTask`] is dropped.
    future: Mutex<Option<BoxFuture<'static, ()>>>,
}

struct TaskState {
    phase: TaskPhase,
    /// Wakes the [`RuntimeTask`]. `None` while the runtime owes that a poll.
    runtime: Option<Waker>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TaskPhase {
    Waiting,
    /// A thread keeps it, or the runtime will poll it.
    Woken,
    Polled,
    /// The thread that polls it will see to the next poll.
    WokenWhilePolled,
    Ended,
}

impl InlineTask {
    /// Polls the future, unless another thread has done so since it was woken.
    pub(super) fn poll(self: &Arc<Self>) {
        let mut state = lock(&self.state);
        if state.phase != TaskPhase::Woken {
            return;
        }
        state.phase = TaskPhase::Polled;
        drop(state);

        let waker = Waker::from(Arc::clone(self));
        let has_ended = lock(&self.future)
            .as_mut()
            .is_none_or(|future| future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());

        let mut state = lock(&self.state);
        if has_ended {
            state.phase = TaskPhase::Ended;
            drop(state);
            self.leave_to_runtime();
        } else if state.phase == TaskPhase::WokenWhilePolled {
            state.phase = TaskPhase::Woken;
            drop(state);
            self.schedule();
        } else {
            state.phase = TaskPhase::Waiting;
        }
    }

    /// Lets a worker of the runtime poll it.
    pub(super) fn leave_to_runtime(&self) {
        let runtime = lock(&self.state).runtime.take();
        if let Some(runtime) = runtime {
            runtime.wake();
        }
    }

    fn schedule(self: &Arc<Self>) {
        if !keep(self) {
            self.leave_to_runtime();
        }
    }
}

impl Wake for InlineTask {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut state = lock(&self.state);
        match state.phase {
            TaskPhase::Waiting => {
                state.phase = TaskPhase::Woken;
                drop(state);
                self.schedule();
            }
            TaskPhase::Polled => state.phase = TaskPhase::WokenWhilePolled,
            TaskPhase::Woken | TaskPhase::WokenWhilePolled | TaskPhase::Ended => {}
        }
    }
}

/// The runtime's task for an [`InlineTask`]: it polls that when no other thread does, and gives its output.
pub(super) struct RuntimeTask<T> {
    task: Arc<InlineTask>,
    output: Arc<Mutex<Option<T>>>,
}

impl<T: Send + 'static> RuntimeTask<T> {
    pub(super) fn new(future: BoxFuture<'static, T>) -> Self {
        let output = Arc::new(Mutex::new(None));
        let place = Arc::clone(&output);
        let future = Box::pin(async move {
            let output = future.await;
            *lock(&place) = Some(output);
        });
        let state = Mutex::new(TaskState { phase: TaskPhase::Woken, runtime: None });
        let task = Arc::new(InlineTask { state, future: Mutex::new(Some(future)) });
        task.schedule();
        Self { task, output }
    }
}

impl<T> Future for RuntimeTask<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        // First, so that the runtime learns of every wake-up that this poll doesn't see.
        lock(&self.task.state).runtime = Some(context.waker().clone());
        then_poll_woken(|| self.task.poll());
        lock(&self.output).take().map_or(Poll::Pending, Poll::Ready)
    }
}

impl<T> Drop for RuntimeTask<T> {
    fn drop(&mut self) {
        // This waits for a poll on another thread. The future is dropped without the lock, since its destructor may wait
        // for a thread that wants to poll it.
        let future = lock(&self.task.future).take();
        drop(future);
    }
}

/// A panic ends the program, so nobody goes on with a broken value.
fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
