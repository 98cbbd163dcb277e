//! Answers commands that would change nothing. They need only a linearizable read, and no log entry.
//!
//! Each answer equals the one that a log entry at the same instant would give.

use crate::records::command::{Acquire, Command};
use crate::records::key::{KeyRefusal, KeyReply, KeyRequest};
use crate::records::reply::{AcquireRefusal, AcquireReply, Reply};
use crate::records::request_key::RequestKey;
use crate::rules::key::decide::KeyDecision;
use crate::state::view::View;
use kunci_types::{Origin, Wait};

impl View<'_> {
    /// The reply to a blocked acquire that doesn't wait, or to a request about keys that changes nothing. `None` for every other
    /// command.
    ///
    /// Also `None` while anything is due. Only the log ends a lease or a key: after a takeover cluster time may be behind this
    /// view's, and a lease that was reported as ended would exist again.
    pub fn answer(&self, command: &Command, origin: &Origin) -> Option<Reply> {
        if let Command::Keys(asked) = command {
            let origin = Origin { caller: asked.caller.clone(), address: origin.address };
            return self.answer_keys(&asked.request, &origin).map(Reply::Keys);
        }
        let Command::Acquire(acquire @ Acquire { wait: Wait::Try, job: None, .. }) = command else {
            return None;
        };
        let refusal = self.refuse_try(acquire)?;
        Some(self.refusal_as_cell(command).unwrap_or(Reply::Acquire(AcquireReply::Refused(refusal))))
    }

    /// As [`Self::answer`], for a request about keys.
    pub fn answer_keys(&self, request: &KeyRequest, origin: &Origin) -> Option<Result<KeyReply, KeyRefusal>> {
        if self.is_anything_due() {
            return None;
        }
        match self.decide(request, origin) {
            Ok(KeyDecision::Unchanged(reply)) => Some(Ok(reply)),
            Ok(
                KeyDecision::Write(_)
                | KeyDecision::PutSession(_)
                | KeyDecision::EndSession(_)
                | KeyDecision::TimeOfDay(_),
            ) => None,
            Ok(KeyDecision::Tree(request)) => {
                Some(self.answer_tree(request, origin).transpose()?.map(KeyReply::Tree))
            }
            Err(refusal) => Some(Err(refusal)),
        }
    }

    fn refuse_try(&self, acquire: &Acquire) -> Option<AcquireRefusal> {
        let request = RequestKey::new(&acquire.caller, &acquire.request_id);
        let resource = self.first_blocked(&request, &acquire.locks)?;
        let is_refused_otherwise = self.check_policy(acquire).is_err()
            || self.other_mode(&acquire.locks).is_some()
            || acquire.session.is_some_and(|claim| self.check_session(&claim).is_err());
        if is_refused_otherwise || self.remembers(&request) || self.is_anything_due() {
            return None;
        }
        Some(AcquireRefusal::Blocked { resource: resource.clone(), by: self.obstacle(resource) })
    }

    /// Whether an entry at this instant would change something without a command.
    pub fn is_anything_due(&self) -> bool {
        self.next_change().is_some_and(|at| at <= self.now())
    }
}
