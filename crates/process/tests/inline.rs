//! Which thread polls a woken task in a program that has called `poll_tasks_inline`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use kunci_process::{poll_tasks_inline, sleep, spawn, wake_inline};
use std::sync::{LazyLock, mpsc};
use std::thread::{self, ThreadId};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, coop};

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    poll_tasks_inline(runtime.handle());
    runtime
});

/// Starts a task, and returns when that has been polled once.
fn waiting<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let (begins, has_begun) = mpsc::channel();
    let entered = RUNTIME.enter();
    let task = spawn(async move {
        begins.send(()).unwrap();
        task.await
    });
    drop(entered);
    has_begun.recv().unwrap();
    thread::sleep(Duration::from_millis(1));
    task
}

/// A task that waits for `woken`, and says which thread polls it then.
fn thread_after(woken: oneshot::Receiver<()>) -> JoinHandle<ThreadId> {
    waiting(async move {
        woken.await.unwrap();
        thread::current().id()
    })
}

fn has_run_here(task: JoinHandle<ThreadId>) -> bool {
    RUNTIME.block_on(task).unwrap() == thread::current().id()
}

/// A thread that the system interrupts leaves its tasks to the runtime, so one round may show nothing.
fn in_some_round(round: impl Fn() -> bool) {
    assert!((0..1_000).any(|_| round()), "not so in any round");
}

#[test]
fn a_chain_of_tasks_runs_on_the_thread_that_woke_the_first() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    in_some_round(|| {
        let ((wake, woken), (pass_on, passed_on)) = (oneshot::channel(), oneshot::channel());
        let last = thread_after(passed_on);
        waiting(async move { woken.await.map(|()| pass_on.send(())) });

        wake_inline(|| wake.send(()).unwrap());

        has_run_here(last)
    });
}

#[test]
fn the_runtime_gets_the_tasks_that_are_too_many() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    in_some_round(|| {
        let (wakes, woken): (Vec<_>, Vec<_>) = (0..12).map(|_| oneshot::channel()).unzip();
        let tasks: Vec<_> = woken.into_iter().map(thread_after).collect();

        wake_inline(|| wakes.into_iter().for_each(|wake| wake.send(()).unwrap()));

        let here = tasks.into_iter().map(has_run_here).filter(|is_here| *is_here).count();
        assert!(here <= 8, "{here} tasks ran here");
        here > 0
    });
}

#[test]
fn the_runtime_gets_the_tasks_of_a_thread_that_has_worked_for_long() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    let (wake, woken) = oneshot::channel();
    let task = thread_after(woken);

    wake_inline(|| {
        wake.send(()).unwrap();
        thread::sleep(Duration::from_millis(1));
    });

    assert!(!has_run_here(task));
}

#[test]
fn a_task_that_always_has_work_lets_go_of_the_thread() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    in_some_round(|| {
        let ((wake, woken), (stop, is_stopped)) = (oneshot::channel(), watch::channel(false));
        let task = waiting(async move {
            let () = woken.await.unwrap();
            let first = thread::current().id();
            while !*is_stopped.borrow() {
                coop::consume_budget().await;
            }
            first
        });

        wake_inline(|| wake.send(()).unwrap());
        stop.send_replace(true);

        has_run_here(task)
    });
}

#[test]
fn a_task_has_its_runtime_on_any_thread() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    in_some_round(|| {
        let (wake, woken) = oneshot::channel();
        let task = waiting(async move {
            let () = woken.await.unwrap();
            let first = thread::current().id();
            spawn(sleep(Duration::from_millis(1))).await.unwrap();
            first
        });

        wake_inline(|| wake.send(()).unwrap());

        has_run_here(task)
    });
}

#[test]
fn an_aborted_task_is_dropped() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    let (wake, woken) = oneshot::channel();
    let task = thread_after(woken);

    task.abort();

    assert!(RUNTIME.block_on(task).unwrap_err().is_cancelled());
    assert!(wake.is_closed());
}
