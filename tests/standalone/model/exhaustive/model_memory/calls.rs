//! Checks the responses to the calls of the model's clients.

use super::{CALLS_MAX, Promise, StepChecker};
use crate::exhaustive::Action;
use crate::exhaustive::model_words::index;
use kunci_core::reply::{AcquireRefusal, AcquireReply, AppliedEntry, CancelReply, DetachReply, Reply};

impl StepChecker<'_> {
    pub(super) fn calls(&mut self, applied: &AppliedEntry, reply: Option<&Reply>) {
        for answer in &applied.answers {
            let (request, call) = (index(answer.attempt.get() / 10), index(answer.attempt.get() % 10));
            let was_pending = std::mem::take(&mut self.memory.requests[request].pending[call]);
            self.expect(Promise::OneFinalAnswerForACall, was_pending);
            self.heard(request, &answer.reply.value);
        }
        match (self.action, reply) {
            (Action::TakeOver | Action::StepAndTakeOver, _) => self.memory.takeovers += 1,
            (Action::Close, _) => self.memory.has_closed = true,
            (Action::Try(request) | Action::Wait(request), Some(Reply::Acquire(reply))) => {
                // Whatever response the newest call gets, an older call of the same request has been answered by now.
                let known = self.memory.requests[request];
                self.expect(Promise::OneFinalAnswerForACall, !known.pending.contains(&true));
                match reply {
                    AcquireReply::Queued => {
                        self.memory.requests[request].pending[index(known.calls - 1)] = true;
                    }
                    _ => self.heard(request, reply),
                }
            }
            (Action::Cancel(request), Some(Reply::Cancel(CancelReply::Cancelled(_)))) => {
                self.memory.requests[request].never = true;
            }
            (Action::Detach { request, call }, Some(Reply::Detach(DetachReply::Detached { .. }))) => {
                self.memory.requests[request].pending[index(call)] = false;
            }
            _ => {}
        }
        // A waiter whose client didn't return to a new leader is detached without a response, because the former leader has
        // already ended the call. Its wait may even be over in the same entry.
        for (request, is_attached) in self.attached.into_iter().enumerate() {
            if self.memory.takeovers > 0 && !is_attached {
                self.memory.requests[request].pending = [false; CALLS_MAX];
            }
            let is_open = self.memory.requests[request].pending.contains(&true);
            self.expect(Promise::OneFinalAnswerForACall, is_open == is_attached);
        }
    }

    fn heard(&mut self, request: usize, reply: &AcquireReply) {
        let known = self.memory.requests[request];
        match reply {
            // A call may be granted, and then an abandon or a release in the same entry may end its lease.
            AcquireReply::Granted(grant) => {
                let reported = (grant.token.get(), grant.fence_epoch.get());
                self.expect(
                    Promise::OneGrantForARequest,
                    known.granted == Some(grant.lease_id.as_bytes()[1].into()),
                );
                self.expect(
                    Promise::EpochOfTheRun,
                    known.lease.is_none_or(|lease| (lease.token, lease.epoch) == reported),
                );
            }
            AcquireReply::Refused(AcquireRefusal::TimedOut(_) | AcquireRefusal::Cancelled(_)) => {
                self.memory.requests[request].never = true;
            }
            AcquireReply::Refused(_) => {}
            AcquireReply::Queued => self.expect(Promise::OneFinalAnswerForACall, false),
        }
    }
}
