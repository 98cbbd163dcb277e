//! Turns the decisions about acquires, releases, cancels and transfers into answers, and lets a queued acquire wait for its own.

use super::{AdmittedCall, CallKind, Outcome, Refused, Service, Stamped, not_released, refusal};
use crate::{calendar, trace, wall_clock};
use kunci_api::wire::native::GrantLine;
use kunci_api::wire::{
    Applied, CancelBody, Code, GrantBody, Problem, QueuedBody, ReleaseBody, SessionGrant, with_lease_id_text,
};
use kunci_core::reply::{AcquireReply, CancelReply, Grant, ReleaseReply, Repeated, Reply, TransferReply};
use kunci_replica::{AccessInForce, Decision, LogAnswer, QueuedCall, Refusal, UndeliveredGrant};
use kunci_types::{LockSet, RequestId, ResourceName};
use std::task::{Context, Poll};
use std::time::Duration;

/// The result of a [`Change`](super::Change).
#[expect(
    clippy::large_enum_variant,
    reason = "a grant is the usual result, and a box would cost it an allocation"
)]
pub enum Changed {
    /// An acquire or a transfer was granted, or the grant of a request came before its cancel.
    Granted(GrantedLease),
    /// An acquire waits in the queue.
    Queued(Box<WaitingAcquire>),
    /// An acquire still waits, and its client is asked to call again.
    StillQueued(Stamped<QueuedBody>),
    /// A lease was released.
    Released(Stamped<ReleaseBody>),
    /// The request with this id was cancelled.
    Cancelled(RequestId, Stamped<CancelBody>),
    /// The change was refused, or its outcome isn't known. The error of an acquire or a transfer has the request id, since only a
    /// retry with it can learn of the lease.
    Refused(Box<Refused>),
}

/// A grant whose answer hasn't been sent yet.
pub struct GrantedLease {
    pub answer: LogAnswer<Grant>,
    /// The request that was granted.
    pub request_id: RequestId,
    /// Only an acquire has this. Unless it is marked as delivered, the cluster ends the lease after the waiter grace.
    pub delivery: Option<UndeliveredGrant>,
    /// The further fields of a grant in a session.
    pub session: Option<SessionGrant>,
}

/// An acquire that waits in the queue. Dropping it says that the client has disconnected, so the queue skips its waiter.
pub struct WaitingAcquire {
    call: QueuedCall,
    admitted: AdmittedCall,
    locks: LockSet,
    /// The request that waits.
    pub request_id: RequestId,
}

/// What the answer to a submitted change needs.
pub(super) enum Submission {
    Acquire(LockSet, RequestId),
    Release,
    Cancel(RequestId),
    Transfer(ResourceName, RequestId),
}

impl Service {
    /// Waits for the answer to a queued acquire, for at most `hold` or until `stop`. The result is never [`Changed::Queued`].
    pub async fn wait(
        &self,
        waiting: WaitingAcquire,
        hold: Duration,
        stop: impl Future<Output = ()>,
    ) -> Changed {
        let WaitingAcquire { call, admitted, locks, request_id } = waiting;
        let refused = tokio::select! {
            biased;
            decision = trace::wait(call.answer(hold)) => {
                return self.answer_change(Submission::Acquire(locks, request_id), Some(decision), &admitted);
            }
            refused = self.no_longer_admitted(&admitted) => refused,
            () = stop => return Changed::Refused(self.ended_early(&request_id)),
        };
        Submission::Acquire(locks, request_id).refused(refused)
    }

    /// The error for an acquire whose call ends before its answer. A retry with the same request id learns the outcome.
    pub fn ended_early(&self, request_id: &RequestId) -> Box<Refused> {
        let detail = "this node is stopping: ask again with the same request id, also at another node";
        let problem = Problem::new(Code::OutcomeUnknown, detail);
        self.refuse(Problem { request_id: Some(request_id.to_string()), ..problem })
    }

    pub(super) fn answer_change(
        &self,
        submission: Submission,
        decision: Option<Decision>,
        admitted: &AdmittedCall,
    ) -> Changed {
        match (decision.unwrap_or(Decision::Undecided(Refusal::OutcomeUnknown)), submission) {
            (Decision::Granted(answer, delivery), Submission::Acquire(_, request_id)) => {
                debug_assert!(
                    answer.value.token.revision() <= answer.revision,
                    "S2: a token is newer than its answer"
                );
                self.granted(answer, request_id, Some(delivery))
            }
            (Decision::Queued(call), Submission::Acquire(locks, request_id)) => {
                let admitted = admitted.about(CallKind::Acquire, locks.resources());
                Changed::Queued(Box::new(WaitingAcquire { call, admitted, locks, request_id }))
            }
            (Decision::StillQueued(answer), Submission::Acquire(_, request_id)) => {
                debug_assert!(answer.value > 0, "a waiter that is sent away has a place in its queue");
                let (position, revision) = (answer.value, answer.revision.get());
                let body = QueuedBody {
                    acquired: false,
                    queued: true,
                    position,
                    request_id: request_id.into(),
                    revision,
                };
                Changed::StillQueued(Stamped { body, position: answer.position })
            }
            (Decision::Replied(answer), submission) => {
                self.replied(&submission, &answer).unwrap_or_else(|refused| submission.refused(refused))
            }
            (Decision::Undecided(refusal), submission) => submission.refused(self.undecided(refusal)),
            (Decision::Granted(..) | Decision::Queued(_) | Decision::StillQueued(_), submission) => {
                submission.refused(self.undecided(Refusal::OutcomeUnknown))
            }
        }
    }

    fn granted(
        &self,
        answer: LogAnswer<Grant>,
        request_id: RequestId,
        delivery: Option<UndeliveredGrant>,
    ) -> Changed {
        let session = answer.value.session.map(|session| self.session_grant(session));
        Changed::Granted(GrantedLease { answer, request_id, delivery, session })
    }

    fn replied(&self, submission: &Submission, answer: &LogAnswer<Reply>) -> Result<Changed, Box<Refused>> {
        let granted = |grant: &Grant, request_id: &RequestId| {
            Ok(self.granted(answer.clone().map(|_| grant.clone()), request_id.clone(), None))
        };
        let problem = match (submission, &answer.value) {
            (_, Reply::Misplaced(name, why)) => self.misplaced(name, *why),
            (Submission::Acquire(locks, _), Reply::Acquire(AcquireReply::Refused(refused))) => {
                refusal::acquire(refused, (!locks.is_several()).then(|| locks.first()))
            }
            (Submission::Release, _) => return self.released(answer).map(Changed::Released),
            (Submission::Cancel(request_id), Reply::Cancel(reply)) => match reply {
                CancelReply::Cancelled(repeated) => {
                    let (repeated, revision) = (*repeated == Repeated::Yes, Some(answer.revision.get()));
                    let body = CancelBody { cancelled: true, repeated, revision };
                    return Ok(Changed::Cancelled(
                        request_id.clone(),
                        Stamped { body, position: answer.position },
                    ));
                }
                CancelReply::Granted(grant) => return granted(grant, request_id),
                CancelReply::LeaseEnded { how, token } => refusal::lease_ended(*how, Some(*token)),
                CancelReply::RequestIdReused => refusal::request_id_reused(),
                CancelReply::OverLimit(limit) => refusal::over_limit(*limit),
            },
            (Submission::Transfer(resource, request_id), Reply::Transfer(reply)) => match reply {
                TransferReply::Granted(grant) => return granted(grant, request_id),
                TransferReply::NotHolder(why) => refusal::not_holder(*why),
                TransferReply::Forbidden(resource) => refusal::recipient_forbidden(resource),
                TransferReply::Refused(refused) => refusal::acquire(refused, Some(resource)),
            },
            _ => return Err(self.astray(answer)),
        };
        Err(self.refused_at(problem, answer))
    }

    pub(super) fn released(&self, answer: &LogAnswer<Reply>) -> Outcome<ReleaseBody> {
        let problem = match &answer.value {
            Reply::Release(ReleaseReply::Released(repeated)) => {
                let (already, revision) = (*repeated == Repeated::Yes, Some(answer.revision.get()));
                return Ok(Stamped {
                    body: ReleaseBody { released: true, already, revision },
                    position: answer.position,
                });
            }
            Reply::Release(ReleaseReply::OutOfPolicy(out)) => refusal::out_of_policy(*out),
            Reply::Release(ReleaseReply::NotHolder(why)) => refusal::not_holder(*why),
            _ => return Err(self.astray(answer)),
        };
        Err(self.refused_at(not_released(problem), answer))
    }
}

impl WaitingAcquire {
    /// Ready once the queue has no more reason to keep [`Service::wait`] waiting.
    pub(crate) fn poll_ended(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.call.poll_ended(cx)
    }

    /// Whether its caller may still wait under these rules.
    pub(crate) fn is_admitted(&self, access: &AccessInForce) -> bool {
        self.admitted.refusal(access).is_none()
    }
}

impl Submission {
    /// Adds to an error what the client of this kind of change needs.
    pub(super) fn refused(self, mut refused: Box<Refused>) -> Changed {
        let problem = &mut refused.problem;
        if let Self::Acquire(..) = self {
            problem.acquired = (problem.applied == Applied::No).then_some(false);
        }
        if let Self::Acquire(_, request_id) | Self::Transfer(_, request_id) = self {
            problem.request_id = Some(request_id.into());
        }
        Changed::Refused(refused)
    }
}

impl GrantedLease {
    /// Calls `with` with the fields of the native protocol's line.
    pub(crate) fn with_line<T>(&self, with: impl FnOnce(GrantLine<'_, ResourceName>) -> T) -> T {
        let grant = &self.answer.value;
        let joint = (!grant.mode.is_exclusive()).then_some(grant);
        let scheduled_at = grant.scheduled.map(calendar::text_of);
        with_lease_id_text(&grant.lease_id, |lease_id| {
            with(GrantLine {
                fencing_token: grant.token.get(),
                lease_id,
                remaining_ms: grant.remaining_ms,
                request_id: self.request_id.as_str(),
                mode: joint.map(|grant| grant.mode.name().as_str()),
                fence_epoch: joint.map(|grant| grant.fence_epoch.get()),
                repeated: grant.repeated == Repeated::Yes,
                scheduled_at: scheduled_at.as_deref(),
                resources: grant.chosen.as_deref().unwrap_or_default(),
            })
        })
    }

    /// The body of the HTTP response.
    pub(crate) fn body(&self) -> GrantBody {
        self.with_line(|line| GrantBody {
            acquired: true,
            lease_id: line.lease_id.to_owned(),
            fencing_token: line.fencing_token,
            resources: line.resources.iter().map(ToString::to_string).collect(),
            mode: line.mode.map(str::to_owned),
            fence_epoch: line.fence_epoch,
            scheduled_at: line.scheduled_at.map(str::to_owned),
            expires_at: Some(wall_clock::in_ms(line.remaining_ms)),
            remaining_ms: line.remaining_ms,
            request_id: line.request_id.to_owned(),
            repeated: line.repeated,
            revision: Some(self.answer.revision.get()),
            lost_count: self.session.map(|session| session.lost_count),
            end_age_ms: self.session.map(|session| session.end_age_ms),
        })
    }
}
