//! Polls a woken task on the thread that woke it.
//!
//! Owns: which thread polls a task of a node. Never: what a task does, or a task of a simulated process.
//!
//! A lone operation passes through a dozen tasks, each of which wakes the next. Tokio wakes another worker as soon as two
//! of them are ready, and one for each wake-up from the log's writer; that costs more than the tasks' own work. So a
//! thread keeps a few of the tasks that it wakes, and polls them when its own work is done. It leaves all others to the
//! runtime, so that a busy node still uses all processors (decision 49).

mod task;

use crate::time::{now, since};
use futures::future::BoxFuture;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use task::{InlineTask, RuntimeTask};
use tokio::runtime::Handle;
use tokio::task::coop::has_budget_remaining;

/// A thread keeps this many woken tasks at most. More are worth another thread.
const KEPT_MAX: usize = 8;
/// A thread that has worked for this long begins no further kept task.
const WORK_MAX: Duration = Duration::from_micros(500);

static RUNTIME: OnceLock<Handle> = OnceLock::new();

thread_local! {
    static KEPT: RefCell<KeptTasks> = RefCell::default();
}

#[derive(Default)]
struct KeptTasks {
    /// Whether the thread will look at `tasks` when its work is done.
    is_keeping: bool,
    tasks: VecDeque<Arc<InlineTask>>,
}

/// From now on, a task that [`spawn`](crate::spawn) starts may be polled by the thread that wakes it.
///
/// It is for a program whose tasks all run on `runtime`, and which ends at a panic. A second call changes nothing.
pub fn poll_tasks_inline(runtime: &Handle) {
    RUNTIME.get_or_init(|| runtime.clone());
}

/// Calls `wake`, and then polls the tasks that it has woken, and those that they wake.
///
/// It is for a thread outside the runtime that has nothing else to do. It begins no poll after half a millisecond, and
/// leaves the remaining tasks to the runtime. In a task, or without [`poll_tasks_inline`], it only calls `wake`.
pub fn wake_inline(wake: impl FnOnce()) {
    match RUNTIME.get() {
        // `block_on` gives the tasks their runtime, and the budget that ends the poll of a task that always has work.
        Some(runtime) if Handle::try_current().is_err() => runtime.block_on(async { then_poll_woken(wake) }),
        Some(_) | None => wake(),
    }
}

/// The future to give to the runtime in place of `future`.
pub(crate) fn if_wanted<T: Send + 'static>(future: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    if RUNTIME.get().is_some() { Box::pin(RuntimeTask::new(future)) } else { future }
}

/// Keeps a woken task for this thread, if that will poll it soon. Returns whether it does.
fn keep(task: &Arc<InlineTask>) -> bool {
    let kept = KEPT.try_with(|kept| {
        let mut kept = kept.borrow_mut();
        let has_room = kept.is_keeping && kept.tasks.len() < KEPT_MAX;
        if has_room {
            kept.tasks.push_back(Arc::clone(task));
        }
        has_room
    });
    // A thread that is ending has no list any more.
    kept.unwrap_or(false)
}

/// Does `work`, and then polls the tasks that this thread keeps, in the order in which they were woken.
fn then_poll_woken(work: impl FnOnce()) {
    let began = now();
    KEPT.with_borrow_mut(|kept| kept.is_keeping = true);
    work();
    while let Some(task) = KEPT.with_borrow_mut(|kept| kept.tasks.pop_front()) {
        if has_budget_remaining() && since(began) < WORK_MAX {
            task.poll();
        } else {
            task.leave_to_runtime();
        }
    }
    KEPT.with_borrow_mut(|kept| kept.is_keeping = false);
}
