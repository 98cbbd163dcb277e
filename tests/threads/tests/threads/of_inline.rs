//! A task that the runtime and the threads that wake it poll by turns.

use crate::explore::{finds, holds};
use crate::inline::then_poll_woken;
use crate::races;
use crate::scheduled::switch;
use crate::task::RuntimeTask;
use shuttle::thread;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Sends from a new thread, which then polls the receiver's task if it has woken that.
fn send_inline(sender: mpsc::UnboundedSender<u32>, number: u32) -> thread::JoinHandle<()> {
    thread::spawn(move || then_poll_woken(|| sender.send(number).unwrap_or_default()))
}

async fn three_threads_wake_one_task() {
    let (sender, mut numbers) = mpsc::unbounded_channel();
    let task = RuntimeTask::new(Box::pin(async move {
        let mut sum = 0;
        while sum < 7 {
            sum += numbers.recv().await.unwrap();
            switch();
        }
        sum
    }));
    // A channel that closes would wake the task once more.
    let plain = sender.clone();

    let inline = [1, 2].map(|number| send_inline(sender.clone(), number));
    thread::spawn(move || plain.send(4).unwrap());

    assert_eq!(task.await, 7);
    inline.into_iter().for_each(|thread| thread.join().unwrap());
}

#[test]
fn each_wake_up_is_followed_by_a_poll_and_the_runtime_gets_the_output() {
    holds(three_threads_wake_one_task);
}

#[test]
fn a_wake_up_that_a_poll_swallows_is_found() {
    finds(&races::WAKE_UP_IN_POLL_LOST, "deadlock", three_threads_wake_one_task);
}

#[test]
fn a_lost_wake_up_of_the_runtime_is_found() {
    finds(&races::RUNTIME_NAMED_LATE, "deadlock", three_threads_wake_one_task);
}

#[test]
fn the_future_is_gone_when_the_runtime_has_dropped_its_task() {
    holds(async || {
        let ((sender, mut numbers), resource) = (mpsc::unbounded_channel(), Arc::new(()));
        let held = Arc::clone(&resource);
        let mut task = RuntimeTask::new(Box::pin(async move {
            let _held = held;
            while numbers.recv().await.is_some() {
                switch();
            }
        }));
        assert!(futures::poll!(&mut task).is_pending());
        let waking = send_inline(sender.clone(), 1);

        drop(task);

        assert_eq!(Arc::strong_count(&resource), 1);
        waking.join().unwrap();
    });
}
