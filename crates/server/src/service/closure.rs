//! The calls for closures: maintenance blocks, which stop new grants of a resource or a prefix.
//!
//! A caller sees a closure only if it may read something that the closure covers.

use super::read::stamped;
use super::view::closure_body;
use super::{AdmittedCall, CallKind, CallSource, Outcome, Service, refusal};
use kunci_api::wire::{CloseArguments, ClosedBody, ClosuresBody, Code, OpenedBody, Problem};
use kunci_core::access::{AccessNeed, AccessState, AccessVerdict};
use kunci_core::command::{CloseResources, Command, OpenResources};
use kunci_core::reply::{CloseReply, OpenReply, Reply};
use kunci_core::view::View;
use kunci_types::{AccessRight, ClosureId, Credentials, ResourceName, ResourceScope};

impl Service {
    /// Makes a closure, or replaces its reason and end.
    ///
    /// # Errors
    /// When the id names another closure, there are too many, or the node can't commit the command.
    pub(crate) async fn close(
        &self,
        id: ClosureId,
        asked: CloseArguments,
        from: &CallSource,
    ) -> Outcome<ClosedBody> {
        let CloseArguments { scope, reason, close_for } = asked;
        let admitted = self.admit(from, CallKind::Close, scope.clone()).await?;
        let close = CloseResources { id, scope, reason, close_for };
        let answered = self.propose(Command::Close(close), &admitted).await?;
        let Reply::Close(reply) = &answered.value else { return Err(self.astray(&answered)) };
        let problem = match reply {
            CloseReply::Closed(closure) => {
                tracing::info!(id = %closure.id, scope = %closure.scope, reason = %closure.reason, "resources were closed");
                let closure = closure_body(closure);
                return Ok(stamped(&answered, |revision| ClosedBody { closed: true, closure, revision }));
            }
            CloseReply::IdTaken => refusal::closure_id_taken(),
            CloseReply::TooMany { max } => refusal::too_many_closures(*max),
            CloseReply::OutOfPolicy(out) => refusal::out_of_policy(*out),
        };
        Err(self.refused_at(problem, &answered))
    }

    /// Ends a closure. One that isn't in force is no error, so that the call can be repeated.
    ///
    /// # Errors
    /// When the caller lacks the right for a part of what is closed, or the node can't commit the command.
    pub(crate) async fn open_closure(&self, id: ClosureId, from: &CallSource) -> Outcome<OpenedBody> {
        // The right is needed for the closure's scope, which takes a read to find. A caller that has the right nowhere is refused
        // before that.
        let anywhere =
            own_scopes(&self.replica.access().borrow().state, &from.credentials, AccessRight::Force).pop();
        let mut admitted =
            self.admit(from, CallKind::Open, anywhere.unwrap_or_else(ResourceScope::everything)).await?;
        let find = |table: &View<'_>| table.closures().into_iter().find(|closure| closure.id == id);
        let found = self.read(&admitted, find).await?;
        let Some(closure) = found.value else {
            return Ok(stamped(&found, |revision| OpenedBody {
                opened: true,
                already: true,
                job: false,
                revision,
            }));
        };
        if let Err(mut refused) = self.admit_also(&mut admitted, CallKind::Open, closure.scope.clone()).await
        {
            // The usual text names the scope, which this caller may not be allowed to read.
            if refused.problem.code == Code::Forbidden {
                refused.problem.detail =
                    "no rule of the caller has the right `force` for all that this closure closes".to_owned();
            }
            return Err(refused);
        }
        if self.replica.local_view(|table| table.is_closure_of_import(&id)).value {
            let detail = "the closure belongs to an unfinished import: repeat `kunci import` to finish it, or add --abort";
            return Err(self.refuse(Problem::new(Code::ChangeInProgress, detail)));
        }
        self.open(OpenResources::Closure { id, scope: closure.scope }, &admitted).await
    }

    /// Opens a resource that its last holders asked to keep closed when they released it, and lets its job run again.
    ///
    /// # Errors
    /// When the access rules don't allow it, or the node can't commit the command.
    pub(crate) async fn open_resource(
        &self,
        resource: ResourceName,
        from: &CallSource,
    ) -> Outcome<OpenedBody> {
        let admitted = self.admit_for(from, CallKind::Open, &resource).await?;
        let is_job = |table: &View<'_>| table.status(&resource).is_done || table.job(&resource, 0).is_some();
        let is_job = self.replica.local_view(|table| is_job(&table.view())).value;
        let mut opened = self.open(OpenResources::Resource(resource), &admitted).await?;
        opened.body.job = is_job && !opened.body.already;
        Ok(opened)
    }

    async fn open(&self, open: OpenResources, admitted: &AdmittedCall) -> Outcome<OpenedBody> {
        let answered = self.propose(Command::Open(open), admitted).await?;
        let Reply::Open(reply) = answered.value else { return Err(self.astray(&answered)) };
        let already = reply == OpenReply::NotClosed;
        Ok(stamped(&answered, |revision| OpenedBody { opened: true, already, job: false, revision }))
    }

    /// The closures that close something which the caller may read.
    ///
    /// # Errors
    /// When this node can't prove that it leads.
    pub(crate) async fn closures(&self, from: &CallSource) -> Outcome<ClosuresBody> {
        let admitted = self.admit(from, CallKind::ListClosures, ResourceScope::everything()).await?;
        let answered = self.read(&admitted, |table| (table.closures(), table.access().clone())).await?;
        let (all, access) = &answered.value;
        let own = own_scopes(access, &from.credentials, AccessRight::Read);
        let caller = access.prove(&from.credentials);
        let shown = all.iter().filter(|closure| {
            let part = own.iter().find(|scope| scope.overlaps(&closure.scope)).unwrap_or(&closure.scope);
            let need = AccessNeed::Rule(AccessRight::Read, part.clone());
            !matches!(access.verdict(caller.as_ref(), &from.credentials, &need), AccessVerdict::Refused(_))
        });
        let closures = shown.map(closure_body).collect();
        Ok(stamped(&answered, |revision| ClosuresBody { closures, revision }))
    }
}

/// The scopes in which the caller with the credentials `shown` has this right.
fn own_scopes(access: &AccessState, shown: &Credentials, right: AccessRight) -> Vec<ResourceScope> {
    access.prove(shown).map(|caller| access.scopes_of(&caller.name, right)).unwrap_or_default()
}
