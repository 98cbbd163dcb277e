//! What follows from the reply to an acquire: a grant that has to reach its client, or a wait in the queue.
//!
//! When a call ends early, its waiter is detached, and an undelivered grant is abandoned after the waiter grace. A delivered
//! grant is never abandoned.
//!
//! A detached waiter is skipped, but keeps its place in the queue for the waiter grace, in which its client may call again. To
//! abandon a grant is to end its lease early, because no client has seen it.

use crate::leadership::term::LeaderPhase;
use crate::log_answer::{LogAnswer, Refusal};
use crate::replica::Replica;
use crate::state_machine::pending_calls::WaitingCall;
use kunci_core::RequestKey;
use kunci_core::command::{Abandon, Command, Departure, Detach};
use kunci_core::reply::{AcquireReply, DetachReply, Grant, Reply};
use kunci_process::{sleep, timeout};
use kunci_types::Attempt;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// How long a call waits for its answer once it knows that its request has ended.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The time until a command is proposed again after the node was overloaded.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// What became of a command.
pub enum Decision {
    /// An acquire was granted.
    Granted(LogAnswer<Grant>, UndeliveredGrant),
    /// An acquire waits in the queue.
    Queued(QueuedCall),
    /// An acquire still waits, at this place from 1, and its call has ended. The waiter is detached: the client has the waiter
    /// grace to call again with the same request id.
    StillQueued(LogAnswer<u64>),
    /// The reply to a refused acquire, or to another command.
    Replied(LogAnswer<Reply>),
    /// Nothing was proposed, or this node can't know the outcome.
    Undecided(Refusal),
}

/// A grant that hasn't reached its client's connection. Dropping it means that the client is gone.
pub struct UndeliveredGrant(Option<CallId>);

/// The open call of an acquire that waits in the queue. Dropping it means that the client is gone.
pub struct QueuedCall(Option<Box<QueuedState>>);

struct QueuedState {
    id: CallId,
    /// Without it the call ends as at the end of a term.
    waiting: Option<WaitingCall>,
}

/// One call of an acquire.
#[derive(Clone)]
pub(crate) struct CallId {
    pub(crate) replica: Arc<Replica>,
    pub(crate) request: RequestKey,
    pub(crate) attempt: Attempt,
}

impl UndeliveredGrant {
    /// Notes that the answer was written to the client's connection: from now on the grant is never abandoned.
    pub fn delivered(mut self) {
        self.0 = None;
    }
}

impl Drop for UndeliveredGrant {
    fn drop(&mut self) {
        if let Some(id) = self.0.take() {
            clean_up(id.abandon());
        }
    }
}

impl QueuedCall {
    /// Ready once the request has its answer, or this node can't give it any more. [`Self::answer`] then gives the decision.
    pub fn poll_ended(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let waiting = self.0.as_mut().and_then(|state| state.waiting.as_mut());
        waiting.map_or(Poll::Ready(()), |waiting| waiting.poll_ended(cx))
    }

    /// Waits for the answer for at most `hold`. The result is never [`Decision::Queued`].
    pub async fn answer(mut self, hold: Duration) -> Decision {
        let Some(state) = &mut self.0 else { return Decision::Undecided(Refusal::OutcomeUnknown) };
        let decision = match timeout(hold, state.answered()).await {
            Ok(Some(decision)) => decision,
            // These are boxed, so that a call needs no room for them while it waits.
            Ok(None) => Box::pin(state.end_with_term()).await,
            Err(_) => Box::pin(state.send_away()).await,
        };
        self.0 = None;
        decision
    }
}

impl Drop for QueuedCall {
    fn drop(&mut self) {
        if let Some(state) = self.0.take() {
            clean_up(state.leave_queue());
        }
    }
}

fn clean_up(work: impl Future<Output = ()> + Send + 'static) {
    if tokio::runtime::Handle::try_current().is_ok() {
        drop(kunci_process::spawn(work));
    }
}

impl QueuedState {
    /// Waits for the request's final answer; `None` when this node can't give it any more.
    async fn answered(&mut self) -> Option<Decision> {
        let answer = self.waiting.as_mut()?.answer().await?;
        Some(self.id.clone().decision(answer.map(Reply::Acquire), || None))
    }

    /// Ends the call because the leader's term has ended. Normally the next leader's takeover detaches the waiter. But if this
    /// node leads again, the acquire may have been applied after that takeover, so the waiter is detached here.
    async fn end_with_term(&self) -> Decision {
        if matches!(self.id.phase(), LeaderPhase::Serving | LeaderPhase::HandingOver)
            && let Ok(detached) = self.id.detach(Departure::Answered).await
            && let Reply::Detach(DetachReply::Granted(grant)) = detached.value.clone()
        {
            return self.id.clone().granted(detached.map(|_| grant));
        }
        Decision::Undecided(Refusal::OutcomeUnknown)
    }

    /// The call has reached its maximum duration: the waiter is detached, and the client is asked to call again.
    async fn send_away(&mut self) -> Decision {
        // If the detach fails, the request's outcome is unknown, since the request itself was proposed.
        let unknown = Decision::Undecided(Refusal::OutcomeUnknown);
        let Ok(detached) = self.id.detach(Departure::Answered).await else { return unknown };
        match detached.value.clone() {
            Reply::Detach(DetachReply::Detached { position }) => {
                Decision::StillQueued(detached.map(|_| position))
            }
            // The grant's own answer has the right place in the log, if this node has it.
            Reply::Detach(DetachReply::Granted(grant)) => {
                match self.waiting.as_mut().and_then(WaitingCall::try_answer) {
                    Some(answer) => self.id.clone().decision(answer.map(Reply::Acquire), || None),
                    None => self.id.clone().granted(detached.map(|_| grant)),
                }
            }
            // The request ended in another way before, and its answer is here or arrives soon.
            _ => timeout(ANSWER_WITHIN, self.answered()).await.ok().flatten().unwrap_or(unknown),
        }
    }

    /// Cleans up after a client that is gone. If this node doesn't lead any more, the next leader detaches the waiters that
    /// don't call again.
    async fn leave_queue(self) {
        let is_granted = matches!(
            self.id.detach(Departure::Lost).await,
            Ok(LogAnswer { value: Reply::Detach(DetachReply::Granted(_)), .. })
        );
        drop(self.waiting);
        if is_granted {
            self.id.abandon().await;
        }
    }
}

impl CallId {
    /// The decision for a reply to this call. `waiting` is asked only if the acquire was queued.
    pub(crate) fn decision(
        self,
        answer: LogAnswer<Reply>,
        waiting: impl FnOnce() -> Option<WaitingCall>,
    ) -> Decision {
        match answer.value {
            Reply::Acquire(AcquireReply::Granted(ref grant)) => {
                let grant = grant.clone();
                self.granted(answer.map(|_| grant))
            }
            Reply::Acquire(AcquireReply::Queued) => {
                Decision::Queued(QueuedCall(Some(Box::new(QueuedState { id: self, waiting: waiting() }))))
            }
            _ => Decision::Replied(answer),
        }
    }

    fn granted(self, grant: LogAnswer<Grant>) -> Decision {
        Decision::Granted(grant, UndeliveredGrant(Some(self)))
    }

    fn phase(&self) -> LeaderPhase {
        self.replica.parts.leadership.term.phase()
    }

    async fn detach(&self, departure: Departure) -> Result<LogAnswer<Reply>, Refusal> {
        let detach = || Detach { request: self.request.clone(), attempt: self.attempt, departure };
        self.propose_surely(|| Command::Detach(detach())).await
    }

    /// Abandons an undelivered grant after the waiter grace. The lock table refuses this if the client has called again
    /// meanwhile, or in a later term.
    async fn abandon(self) {
        let grace_ms = self.replica.parts.machine.view(|state| state.table.policy().waiter_grace_ms);
        sleep(Duration::from_millis(grace_ms)).await;
        let abandon = || Abandon { request: self.request.clone(), attempt: self.attempt };
        drop(self.propose_surely(|| Command::Abandon(abandon())).await);
    }

    /// Proposes a command, and again while the node is overloaded or handing leadership over, so that no waiter or
    /// grant of an ended call is forgotten. Once this node doesn't lead any more, the next leader takes care of them.
    async fn propose_surely(&self, command: impl Fn() -> Command) -> Result<LogAnswer<Reply>, Refusal> {
        loop {
            // All waiters may leave at once, and those for which the log has no room yet must stay small.
            match Box::pin(self.replica.propose(command())).await {
                Err(Refusal::Overloaded) => {}
                Err(Refusal::NoLeader) if self.phase() != LeaderPhase::NotLeading => {}
                decided => return decided,
            }
            sleep(AGAIN_AFTER).await;
        }
    }
}
