//! Delivers applied answers to the calls that wait for them on this node.
//!
//! A call is registered before its acquire is proposed, so that no answer can come too early.

use crate::log_answer::{LogAnswer, Refusal};
use kunci_core::reply::{AcquireReply, WaiterAnswer};
use kunci_types::{Attempt, ClusterTime, LogIndex};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

pub(crate) type AcquireAnswer = Result<LogAnswer<AcquireReply>, Refusal>;

/// The waiting calls of this node.
#[derive(Debug, Default)]
pub(crate) struct PendingCalls {
    calls: Mutex<HashMap<Attempt, oneshot::Sender<AcquireAnswer>>>,
}

impl PendingCalls {
    pub(crate) fn register(&self, attempt: Attempt) -> oneshot::Receiver<AcquireAnswer> {
        let (sender, receiver) = oneshot::channel();
        self.calls().insert(attempt, sender);
        receiver
    }

    pub(crate) fn remove(&self, attempt: Attempt) {
        self.calls().remove(&attempt);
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
            drop(call.send(Ok(LogAnswer::placed(index, now, reply))));
        }
    }

    /// Ends every waiting call: this node can't answer them any more, and another one can.
    pub(crate) fn end_all(&self) {
        for (_, call) in self.calls().drain() {
            drop(call.send(Err(Refusal::OutcomeUnknown)));
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.calls().len()
    }

    fn calls(&self) -> MutexGuard<'_, HashMap<Attempt, oneshot::Sender<AcquireAnswer>>> {
        // Each operation leaves the map consistent, so a poisoned lock is no reason to stop.
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
