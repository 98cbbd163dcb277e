//! Tests how a `TaskThread` and its standby pass the tasks to each other around blocking calls.

use crate::explore::{finds, holds};
use crate::races;
use crate::scheduled::tokio::sync::oneshot;
use crate::task_thread::TaskThread;
use shuttle::future::{block_on, yield_now};

/// Runs a part of a scenario as a task of a new `TaskThread`.
pub(crate) async fn on_task_thread<T: Send + 'static>(part: impl Future<Output = T> + Send + 'static) -> T {
    TaskThread::start("tasks").unwrap().run(Box::pin(part)).await
}

/// Makes a call as soon as one is accepted, and waits until it has begun. The call ends when the result is sent.
async fn hanging_call() -> oneshot::Sender<()> {
    loop {
        let ((began, has_begun), (end, may_end)) = (oneshot::channel(), oneshot::channel());
        let call = move || {
            began.send(()).unwrap();
            block_on(may_end).unwrap();
        };
        if TaskThread::block_when_idle(call) {
            has_begun.await.unwrap();
            return end;
        }
        yield_now().await;
    }
}

/// Only the task ends each call, so the threads must swap their roles and swap them back.
async fn calls_hang() {
    on_task_thread(async {
        for _ in 0..2 {
            let end = hanging_call().await;
            assert!(!TaskThread::block_when_idle(|| ()), "no thread is left for the tasks");
            end.send(()).unwrap();
        }
    })
    .await;
}

#[test]
fn tasks_go_on_during_each_call_that_hangs() {
    holds(calls_hang);
}

#[test]
fn a_standby_that_sleeps_through_a_call_is_found() {
    finds(&races::STANDBY_SLEEPS_LATE, "deadlock", calls_hang);
}

#[test]
fn a_call_that_would_block_the_second_thread_too_is_found() {
    finds(&races::SECOND_CALL_ACCEPTED, "no thread is left", calls_hang);
}

/// Each call may end just when the standby takes the tasks.
async fn calls_end_at_any_time() {
    on_task_thread(async {
        for _ in 0..3 {
            let (made, was_made) = oneshot::channel();
            let is_accepted = TaskThread::block_when_idle(move || made.send(()).unwrap());
            assert_eq!(was_made.await.is_ok(), is_accepted, "whether the call was made");
        }
    })
    .await;
}

#[test]
fn exactly_the_accepted_calls_are_made_and_one_thread_has_the_tasks() {
    holds(calls_end_at_any_time);
}

#[test]
fn a_standby_that_takes_the_tasks_after_the_call_has_ended_is_found() {
    finds(&races::TAKES_OVER_LATE, "both threads run the tasks", calls_end_at_any_time);
}
