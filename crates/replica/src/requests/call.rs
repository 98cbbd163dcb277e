//! An open acquire call, which may wait in the queue and may end before its answer.
//!
//! When a call ends early, its waiter is detached, and an undelivered grant is abandoned after the waiter grace. A delivered
//! grant is never abandoned.
//!
//! A detached waiter is skipped, but keeps its place in the queue for the waiter grace, in which its client may call again. To
//! abandon a grant is to end its lease early, because no client has seen it.

use crate::leadership::term::LeaderPhase;
use crate::log_answer::{LogAnswer, Refusal};
use crate::replica::Replica;
use crate::state_machine::pending_calls::AcquireAnswer;
use kunci_core::RequestKey;
use kunci_core::command::{Abandon, Acquire, Command, Departure, Detach};
use kunci_core::reply::{AcquireReply, DetachReply, Grant, Reply};
use kunci_process::{sleep, timeout};
use kunci_types::{Attempt, Origin, Wait};
use std::time::Duration;
use tokio::sync::oneshot;

/// An acquire without a wait is refused if it sat in this node for longer than this before it could be proposed.
const TRY_WITHIN: Duration = Duration::from_secs(2);
/// The time until a command is proposed again after the node was overloaded.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// An acquire whose answer wasn't delivered yet. Dropping it means that the client is gone.
pub struct AcquireCall {
    parts: Option<CallState>,
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The request's answer; never [`AcquireReply::Queued`].
    Final(LogAnswer<AcquireReply>),
    /// The request still waits, at this place from 1. The waiter is detached: the client has the waiter grace to
    /// call again with the same request id.
    StillQueued(LogAnswer<u64>),
}

struct CallState {
    replica: Replica,
    request: RequestKey,
    attempt: Attempt,
    stage: CallStage,
    answer: oneshot::Receiver<AcquireAnswer>,
}

enum CallStage {
    /// The reply of the acquire itself is outstanding.
    Proposed(oneshot::Receiver<Result<LogAnswer<Reply>, Refusal>>),
    /// The request is in the queue.
    Queued,
    /// The request was granted to this call.
    Granted,
    /// The call needs no further step.
    Over,
}

impl Replica {
    /// Opens a call: proposes the acquire and registers for its answer.
    ///
    /// # Errors
    /// When nothing was proposed.
    pub async fn acquire(&self, acquire: Acquire) -> Result<AcquireCall, Refusal> {
        self.acquire_from(acquire, Origin::UNKNOWN).await
    }

    /// As [`Replica::acquire`], with the origin of the acquire for the audit log.
    ///
    /// # Errors
    /// As [`Replica::acquire`].
    pub async fn acquire_from(&self, acquire: Acquire, origin: Origin) -> Result<AcquireCall, Refusal> {
        let request = RequestKey::new(&acquire.caller, &acquire.request_id);
        let attempt = acquire.attempt;
        let patience = match acquire.wait {
            Wait::Try => TRY_WITHIN,
            Wait::UpToMs(ms) => Duration::from_millis(ms),
        };
        // The policy refuses waits that are too long; here they only must not overflow.
        let too_late = kunci_process::now().checked_add(patience);
        // Registered before the acquire is proposed, so that no answer is missed.
        let answer = self.pending_calls().register(attempt);
        let reply = match self.submit(Command::Acquire(acquire), origin, too_late) {
            Ok(reply) => reply,
            Err(refusal) => {
                self.pending_calls().remove(attempt);
                return Err(refusal);
            }
        };
        let stage = CallStage::Proposed(reply);
        Ok(AcquireCall { parts: Some(CallState { replica: self.clone(), request, attempt, stage, answer }) })
    }
}

impl AcquireCall {
    /// Waits for the reply of the acquire: the answer, or `None` when the request is queued.
    ///
    /// Safe to drop while it waits, as [`AcquireCall::answer`].
    ///
    /// # Errors
    /// As [`AcquireCall::answer`].
    pub async fn decided(&mut self) -> Result<Option<CallOutcome>, Refusal> {
        let parts = self.parts.as_mut().ok_or(Refusal::OutcomeUnknown)?;
        let CallStage::Proposed(reply) = &mut parts.stage else { return Ok(None) };
        let reply = reply.await.unwrap_or(Err(Refusal::OutcomeUnknown));
        parts.after_reply(reply)
    }

    /// Waits for the answer, in the queue for at most `hold`.
    ///
    /// Safe to drop while it waits, together with the call: this means that the client is gone.
    ///
    /// # Errors
    /// When this node can't know the outcome. A retry with the same request id tells it.
    pub async fn answer(&mut self, hold: Duration) -> Result<CallOutcome, Refusal> {
        if let Some(outcome) = self.decided().await? {
            return Ok(outcome);
        }
        let parts = self.parts.as_mut().ok_or(Refusal::OutcomeUnknown)?;
        match timeout(hold, &mut parts.answer).await {
            Ok(Ok(Ok(answer))) => parts.finish(Ok(answer)),
            Ok(Ok(Err(_)) | Err(_)) => parts.end_with_term().await,
            Err(_) => parts.send_away().await,
        }
    }

    /// Notes that the answer was written to the client's connection: from now on its grant is never abandoned.
    pub fn delivered(mut self) {
        if let Some(mut parts) = self.parts.take() {
            parts.stage = CallStage::Over;
            parts.replica.pending_calls().remove(parts.attempt);
        }
    }
}

impl Drop for AcquireCall {
    fn drop(&mut self) {
        let Some(parts) = self.parts.take() else { return };
        match (&parts.stage, tokio::runtime::Handle::try_current()) {
            (CallStage::Over, _) | (_, Err(_)) => parts.replica.pending_calls().remove(parts.attempt),
            (CallStage::Proposed(_) | CallStage::Queued | CallStage::Granted, Ok(_)) => {
                drop(kunci_process::spawn(parts.gone()));
            }
        }
    }
}

impl CallState {
    fn after_reply(
        &mut self,
        reply: Result<LogAnswer<Reply>, Refusal>,
    ) -> Result<Option<CallOutcome>, Refusal> {
        let answered = reply.inspect_err(|_| self.stage = CallStage::Over)?;
        match answered.value.clone() {
            Reply::Acquire(AcquireReply::Queued) => {
                self.stage = CallStage::Queued;
                Ok(None)
            }
            Reply::Acquire(decided) => self.finish(Ok(answered.map(|_| decided))).map(Some),
            _ => Err(Refusal::OutcomeUnknown),
        }
    }

    fn finish(&mut self, answer: AcquireAnswer) -> Result<CallOutcome, Refusal> {
        self.stage = match &answer {
            Ok(LogAnswer { value: AcquireReply::Granted(_), .. }) => CallStage::Granted,
            Ok(_) | Err(_) => CallStage::Over,
        };
        answer.map(CallOutcome::Final)
    }

    /// Ends the call because the leader's term has ended. Normally the next leader's takeover detaches the waiter. But if this
    /// node leads again, the acquire may have been applied after that takeover, so the waiter is detached here.
    async fn end_with_term(&mut self) -> Result<CallOutcome, Refusal> {
        if matches!(
            self.replica.parts.leadership.term.phase(),
            LeaderPhase::Serving | LeaderPhase::HandingOver
        ) && let Ok(detached) = self.detach(Departure::Answered).await
            && let Reply::Detach(DetachReply::Granted(grant)) = detached.value.clone()
        {
            return self.finish_granted(detached.map(|_| grant));
        }
        self.finish(Err(Refusal::OutcomeUnknown))
    }

    /// The call has reached its maximum duration: the waiter is detached, and the client is asked to call again.
    async fn send_away(&mut self) -> Result<CallOutcome, Refusal> {
        let detached = self.detach(Departure::Answered).await;
        match detached {
            Ok(LogAnswer { value: Reply::Detach(DetachReply::Detached { position }), .. }) => {
                self.stage = CallStage::Over;
                detached.map(|answered| CallOutcome::StillQueued(answered.map(|_| position)))
            }
            Ok(LogAnswer { value: Reply::Detach(DetachReply::Granted(grant)), .. }) => {
                self.finish_granted(detached?.map(|_| grant))
            }
            // The request ended in another way before, and its answer is here or arrives soon.
            Ok(_) => {
                let answer = timeout(TRY_WITHIN, &mut self.answer).await;
                self.finish(answer.ok().and_then(Result::ok).unwrap_or(Err(Refusal::OutcomeUnknown)))
            }
            // The detach failed, but the request itself was proposed before, so its outcome is unknown.
            Err(_) => {
                self.stage = CallStage::Over;
                Err(Refusal::OutcomeUnknown)
            }
        }
    }

    /// The lock was granted before the detach. The grant's own answer has the right place in the log, if this node has it.
    fn finish_granted(&mut self, at_detach: LogAnswer<Grant>) -> Result<CallOutcome, Refusal> {
        let at_grant = self.answer.try_recv().ok().and_then(Result::ok);
        self.finish(Ok(at_grant.unwrap_or_else(|| at_detach.map(AcquireReply::Granted))))
    }

    async fn detach(&self, departure: Departure) -> Result<LogAnswer<Reply>, Refusal> {
        let detach = Detach { request: self.request.clone(), attempt: self.attempt, departure };
        self.propose_surely(Command::Detach(detach)).await
    }

    /// Proposes a command, and again while the node is overloaded or handing leadership over, so that no waiter or
    /// grant of an ended call is forgotten. Once this node doesn't lead any more, the next leader takes care of them.
    async fn propose_surely(&self, command: Command) -> Result<LogAnswer<Reply>, Refusal> {
        loop {
            let decided = self.replica.propose(command.clone()).await;
            let stays = || self.replica.parts.leadership.term.phase() != LeaderPhase::NotLeading;
            match decided {
                Err(Refusal::Overloaded) => sleep(AGAIN_AFTER).await,
                Err(Refusal::NoLeader) if stays() => sleep(AGAIN_AFTER).await,
                decided => return decided,
            }
        }
    }

    /// Cleans up after a client that is gone without its answer.
    async fn gone(mut self) {
        if let CallStage::Proposed(reply) = &mut self.stage {
            let reply = reply.await.unwrap_or(Err(Refusal::OutcomeUnknown));
            // The reply isn't needed any more, only the stage that follows from it.
            drop(self.after_reply(reply));
        }
        if let CallStage::Queued = self.stage {
            self.leave_queue().await;
        }
        self.replica.pending_calls().remove(self.attempt);
        if let CallStage::Granted = self.stage {
            self.abandon().await;
        }
    }

    async fn leave_queue(&mut self) {
        let granted = match self.detach(Departure::Lost).await {
            Ok(LogAnswer { value: Reply::Detach(DetachReply::Granted(_)), .. }) => true,
            // If this node doesn't lead any more, the next leader detaches the waiters that don't call again.
            Ok(_) | Err(_) => false,
        };
        self.stage = if granted { CallStage::Granted } else { CallStage::Over };
    }

    /// Abandons an undelivered grant after the waiter grace. The lock table refuses this if the client has called again
    /// meanwhile, or in a later term.
    async fn abandon(self) {
        let grace_ms = self.replica.waiter_grace_ms();
        sleep(Duration::from_millis(grace_ms)).await;
        let abandon = Abandon { request: self.request.clone(), attempt: self.attempt };
        drop(self.propose_surely(Command::Abandon(abandon)).await);
    }
}
