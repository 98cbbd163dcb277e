//! Delivers applied answers to the calls that wait in a queue on this node.
//!
//! A call is registered while the entry that queues its acquire is applied, so that no answer can come too early.

use crate::log_answer::LogAnswer;
use kunci_core::command::Command;
use kunci_core::reply::{AcquireReply, Placed, Reply, WaiterAnswer};
use kunci_types::{Attempt, ClusterTime, LogIndex};
use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::sync::oneshot;

/// A map with room for this many calls isn't shrunk.
const ROOM_KEPT: usize = 4_096;

/// An answer is boxed, because a call has room for it during its whole wait.
type BoxedAnswer = Box<LogAnswer<AcquireReply>>;
type Calls = HashMap<Attempt, oneshot::Sender<BoxedAnswer>>;

/// The waiting calls of this node.
#[derive(Debug, Default)]
pub(crate) struct PendingCalls {
    calls: Mutex<Calls>,
}

/// A call that is registered until this is dropped.
pub(crate) struct WaitingCall {
    calls: Arc<PendingCalls>,
    attempt: Attempt,
    answer: AwaitedAnswer,
}

enum AwaitedAnswer {
    Pending(oneshot::Receiver<BoxedAnswer>),
    /// `None` if the call was ended without an answer, or the answer has been taken.
    Ended(Option<BoxedAnswer>),
}

impl PendingCalls {
    /// Registers the calls of the acquires that these replies have queued, and returns them in their order.
    pub(crate) fn register_queued(
        self: &Arc<Self>,
        commands: &[Command],
        replies: &[Placed<Reply>],
    ) -> Vec<WaitingCall> {
        let queued =
            commands.iter().zip(replies).filter_map(|(command, reply)| match (command, &reply.value) {
                (Command::Acquire(acquire), Reply::Acquire(AcquireReply::Queued)) => Some(acquire.attempt),
                _ => None,
            });
        queued.map(|attempt| self.register(attempt)).collect()
    }

    fn register(self: &Arc<Self>, attempt: Attempt) -> WaitingCall {
        let (sender, answer) = oneshot::channel();
        self.calls().insert(attempt, sender);
        WaitingCall { calls: Arc::clone(self), attempt, answer: AwaitedAnswer::Pending(answer) }
    }

    /// Gives answers to the calls that wait for them here.
    pub(crate) fn answer(&self, index: LogIndex, now: ClusterTime, answers: Vec<WaiterAnswer>) {
        if answers.is_empty() {
            return;
        }
        let mut calls = self.calls();
        for WaiterAnswer { attempt, reply } in answers {
            let Some(call) = calls.remove(&attempt) else { continue };
            // If the call has just been dropped, its cleanup learns the outcome itself (see `call`).
            drop(call.send(Box::new(LogAnswer::placed(index, now, reply))));
        }
    }

    /// Ends every waiting call: this node can't answer them any more, and another one can.
    pub(crate) fn end_all(&self) {
        self.calls().clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.calls().len()
    }

    fn calls(&self) -> MutexGuard<'_, Calls> {
        // Each operation leaves the map consistent, so a poisoned lock is no reason to stop.
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WaitingCall {
    /// Waits for the answer; `None` when the call was ended without one. Safe to drop while it waits.
    pub(crate) async fn answer(&mut self) -> Option<LogAnswer<AcquireReply>> {
        std::future::poll_fn(|cx| self.poll_ended(cx)).await;
        self.try_answer()
    }

    /// Ready once [`Self::answer`] needn't wait.
    pub(crate) fn poll_ended(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let AwaitedAnswer::Pending(answer) = &mut self.answer {
            self.answer = AwaitedAnswer::Ended(ready!(Pin::new(answer).poll(cx)).ok());
        }
        Poll::Ready(())
    }

    /// The answer, if it has come.
    pub(crate) fn try_answer(&mut self) -> Option<LogAnswer<AcquireReply>> {
        let answer = match &mut self.answer {
            AwaitedAnswer::Pending(answer) => answer.try_recv().ok(),
            AwaitedAnswer::Ended(answer) => answer.take(),
        };
        answer.map(|answer| *answer)
    }

    /// Ends the call, unless its answer has come.
    pub(crate) fn end(&self) {
        let mut calls = self.calls.calls();
        calls.remove(&self.attempt);
        if calls.capacity() > ROOM_KEPT.max(8 * calls.len()) {
            calls.shrink_to_fit();
        }
    }
}

impl Drop for WaitingCall {
    fn drop(&mut self) {
        self.end();
    }
}
