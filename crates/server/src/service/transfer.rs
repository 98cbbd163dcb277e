//! Transfers: a holder passes its lease on to another owner.

use super::{CallKind, CallSource, Outcome, Refused, Service, Stamped, grant_body, refusal};
use kunci_api::{GrantBody, TransferArguments};
use kunci_core::command::{Command, Transfer};
use kunci_core::reply::{Reply, TransferReply};
use kunci_types::Caller;

impl Service {
    /// Ends a lease, and answers with the grant of the next one.
    ///
    /// # Errors
    /// When the lease isn't the caller's, the recipient can't have it, or the node can't commit the transfer. The error has the
    /// request id, since only a retry with it can learn the new lease's id.
    pub async fn transfer(&self, asked: TransferArguments, from: &CallSource) -> Outcome<GrantBody> {
        let TransferArguments { resource, lease_id, to_owner, to_caller, ttl, request_id } = asked;
        let drawn = self.draw()?;
        let request_id = request_id.unwrap_or_else(|| drawn.request_id());
        let with_id = |mut refused: Box<Refused>| {
            refused.problem.request_id = Some(request_id.to_string());
            refused
        };
        let admitted = self.admit_for(from, CallKind::Transfer, &resource).await.map_err(with_id)?;
        let transfer = Transfer {
            resource,
            lease_id,
            request_id: request_id.clone(),
            to_caller: to_caller.map_or_else(|| admitted.caller(&to_owner), Caller::Proven),
            to_owner,
            ttl,
            new_lease_id: drawn.lease_id,
        };
        let answered = self.propose(Command::Transfer(transfer), &admitted).await.map_err(with_id)?;
        let Reply::Transfer(reply) = &answered.value else { return Err(with_id(self.astray(&answered))) };
        let problem = match reply {
            TransferReply::Granted(grant) => {
                let body = grant_body(grant, &request_id, &answered);
                return Ok(Stamped { body, position: answered.position });
            }
            TransferReply::NotHolder(why) => refusal::not_holder(*why),
            TransferReply::Forbidden(resource) => refusal::recipient_forbidden(resource),
            TransferReply::Refused(refused) => refusal::acquire(refused, admitted.only_resource()),
        };
        Err(with_id(self.refused_at(problem, &answered)))
    }
}
