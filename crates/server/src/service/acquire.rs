//! An acquire in progress: it is proposed, waits for its answer, and is marked as delivered.

use super::{AdmittedCall, CallKind, CallSource, Outcome, Refused, Service, Stamped, grant_body, refusal};
use crate::trace;
use kunci_api::{AcquireArguments, Applied, Code, GrantBody, Problem, QueuedBody};
use kunci_core::command::{Acquire, RequestIdFrom};
use kunci_core::reply::AcquireReply;
use kunci_replica::{AcquireCall, CallOutcome};
use kunci_types::RequestId;
use std::time::Duration;

/// An acquire whose answer hasn't been sent yet. Dropping it says that the client has disconnected: the queue skips its waiter,
/// and the cluster ends an undelivered grant after the waiter grace.
pub struct OpenCall {
    service: Service,
    call: AcquireCall,
    request_id: RequestId,
    admitted: AdmittedCall,
}

/// The result of an acquire that wasn't refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcquireAnswer {
    /// The resource is the caller's.
    Granted(GrantBody),
    /// The request still waits; the caller is asked to call again.
    Queued(QueuedBody),
}

impl Service {
    /// Opens a call: proposes the acquire and registers for its answer. An acquire without a request id gets `drawn_id`, if
    /// another node has generated one for it, or else a new one.
    ///
    /// # Errors
    /// When nothing was proposed.
    pub async fn acquire(
        &self,
        asked: AcquireArguments,
        drawn_id: Option<RequestId>,
        from: &CallSource,
    ) -> Result<OpenCall, Box<Refused>> {
        let AcquireArguments { locks, owner, request_id, ttl, wait, lock_delay, metadata } = asked;
        let drawn = self.draw()?;
        let request_id_from =
            if request_id.is_some() { RequestIdFrom::Client } else { RequestIdFrom::Server };
        let request_id = request_id.or(drawn_id).unwrap_or_else(|| drawn.request_id());
        let admitted = match self.admit_for_all(from, CallKind::Acquire, &locks).await {
            Ok(admitted) => admitted,
            Err(refused) => {
                let Refused { problem, position } = *refused;
                return Err(Box::new(Refused { problem: not_acquired(problem, &request_id), position }));
            }
        };
        let acquire = Acquire {
            locks,
            caller: admitted.caller(&owner),
            owner,
            request_id: request_id.clone(),
            request_id_from,
            ttl,
            wait,
            lock_delay,
            metadata,
            lease_id: drawn.lease_id,
            attempt: drawn.attempt,
        };
        match self.replica.acquire_from(acquire, admitted.origin()).await {
            Ok(call) => Ok(OpenCall { service: self.clone(), call, request_id, admitted }),
            Err(refusal) => Err(self.refuse(not_acquired(refusal::undecided(refusal), &request_id))),
        }
    }
}

impl OpenCall {
    /// Waits until the request's log entry is applied. Returns its answer, or `None` when it is now queued. Cancel-safe.
    ///
    /// # Errors
    /// As [`Self::answer`].
    pub async fn decided(&mut self) -> Result<Option<Stamped<AcquireAnswer>>, Box<Refused>> {
        // The trace gets no log position here: only the answer has one, and a queued acquire has no answer yet.
        match trace::commit(self.call.decided(), |_| None).await {
            Ok(None) => Ok(None),
            Ok(Some(outcome)) => self.answer_of(outcome).map(Some),
            Err(refusal) => Err(self.unknown(refusal::undecided(refusal))),
        }
    }

    /// Waits for the answer, in the queue for at most `hold`. May be dropped while it waits.
    ///
    /// # Errors
    /// When the acquire is refused, or the node can't tell its outcome.
    pub async fn answer(&mut self, hold: Duration) -> Outcome<AcquireAnswer> {
        if let Some(answered) = self.decided().await? {
            return Ok(answered);
        }
        let lost = Box::pin(self.service.no_longer_admitted(&self.admitted));
        let answered = tokio::select! {
            biased;
            answered = trace::wait(self.call.answer(hold)) => answered,
            // The caller has lost its right. The call is dropped with this error, and its waiter then counts as disconnected.
            refused = lost => {
                let Refused { problem, position } = *refused;
                return Err(Box::new(Refused { problem: not_acquired(problem, &self.request_id), position }));
            }
        };
        match answered {
            Ok(outcome) => self.answer_of(outcome),
            Err(refusal) => Err(self.unknown(refusal::undecided(refusal))),
        }
    }

    fn answer_of(&self, outcome: CallOutcome) -> Outcome<AcquireAnswer> {
        let answered = match outcome {
            CallOutcome::Final(answered) => answered,
            CallOutcome::StillQueued(answered) => {
                debug_assert!(answered.value > 0, "a waiter that is sent away has a place in its queue");
                let queued = QueuedBody {
                    acquired: false,
                    queued: true,
                    position: answered.value,
                    request_id: self.request_id.to_string(),
                    revision: answered.revision.get(),
                };
                return Ok(Stamped { body: AcquireAnswer::Queued(queued), position: answered.position });
            }
        };
        match &answered.value {
            AcquireReply::Granted(grant) => {
                debug_assert!(
                    grant.token.revision() <= answered.revision,
                    "S2: a token is newer than its answer"
                );
                let body = grant_body(grant, &self.request_id, &answered);
                Ok(Stamped { body: AcquireAnswer::Granted(body), position: answered.position })
            }
            AcquireReply::Refused(refused) => {
                let problem = refusal::acquire(refused, self.admitted.only_resource());
                let problem = not_acquired(problem, &self.request_id);
                Err(self.service.refused_at(problem, &answered))
            }
            AcquireReply::Queued => Err(self.service.astray(&answered)),
        }
    }

    /// The error for a call that ends before its answer. A retry with the same request id learns the outcome.
    pub fn ended_early(&self) -> Box<Refused> {
        self.unknown(Problem::new(
            Code::OutcomeUnknown,
            "this node is stopping: ask again with the same request id, also at another node",
        ))
    }

    /// Says that the answer was handed to the client's connection: from now on its grant is never taken back.
    pub fn delivered(self) {
        self.call.delivered();
    }

    fn unknown(&self, problem: Problem) -> Box<Refused> {
        self.service.refuse(not_acquired(problem, &self.request_id))
    }
}

fn not_acquired(problem: Problem, request_id: &RequestId) -> Problem {
    let acquired = (problem.applied == Applied::No).then_some(false);
    Problem { acquired, request_id: Some(request_id.to_string()), ..problem }
}
