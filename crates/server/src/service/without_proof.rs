//! Calls for clients such as Terraform, which keep nothing of their grant and know at most their own request id.

use super::view::listed;
use super::{CallKind, CallSource, Outcome, Service, Stamped, not_released, refusal};
use kunci_api::wire::{Cancelled, ListedBody, ReleaseBody};
use kunci_core::RequestKey;
use kunci_core::access::AccessVerdict;
use kunci_core::command::{Cancel, Command, Proof, Release};
use kunci_core::reply::{CancelReply, LeaseEnd, NotHolder, Reply};
use kunci_core::view::{ListedResource, View};
use kunci_types::{FencingToken, ResourceName, ResourceScope};

impl Service {
    /// Releases a lease that the caller knows only by its request id. It first cancels the request, which returns the grant, and
    /// keeps a late copy of the request from being granted afterwards.
    ///
    /// # Errors
    /// When the request has no lease and hasn't released one either, or the node can't commit the commands.
    pub(crate) async fn release_request(
        &self,
        resource: ResourceName,
        Cancelled { owner, request_id }: Cancelled,
        from: &CallSource,
    ) -> Outcome<ReleaseBody> {
        let admitted = self.admit_for(from, CallKind::Release, &resource).await?;
        let caller = admitted.caller(&owner);
        let request = RequestKey::new(&caller, &request_id);
        let forced = self.replica.local_view(|table| table.forced_lease_id(&resource, &request)).value;
        let release = |lease_id| {
            let (resource, proof) = (resource.clone(), Proof::LeaseId(lease_id));
            Command::Release(Release { resource, proof, close_for: None, session: None, report: None })
        };
        if let Some(lease_id) = forced {
            // This lets the lock pass on.
            return self.released(&self.propose(release(lease_id), &admitted).await?);
        }
        let cancel = Cancel { resource: resource.clone(), caller, request_id };
        let answered = self.propose(Command::Cancel(cancel), &admitted).await?;
        let Reply::Cancel(reply) = answered.value.clone() else { return Err(self.astray(&answered)) };
        let problem = match reply {
            CancelReply::Granted(grant) => {
                return self.released(&self.propose(release(grant.lease_id), &admitted).await?);
            }
            CancelReply::LeaseEnded { how: LeaseEnd::Released, .. } => {
                let revision = Some(answered.revision.get());
                let body = ReleaseBody { released: true, already: true, revision };
                return Ok(Stamped { body, position: answered.position });
            }
            CancelReply::LeaseEnded { how, token } => refusal::lease_ended(how, Some(token)),
            CancelReply::Cancelled(_) | CancelReply::RequestIdReused => {
                refusal::not_holder(NotHolder::UnknownLease)
            }
            CancelReply::OverLimit(limit) => refusal::over_limit(limit),
        };
        Err(self.refused_at(not_released(problem), &answered))
    }

    /// The status of a resource, for an operator who means to end its lease and doesn't know the token. It comes with the
    /// token of a holder that is forced already, and may still work.
    ///
    /// # Errors
    /// When the caller may not end it, or this node can't prove that it leads.
    pub(crate) async fn status_to_force(
        &self,
        resource: ResourceName,
        from: &CallSource,
    ) -> Outcome<(ListedBody, Option<FencingToken>)> {
        let admitted = self.admit_for(from, CallKind::ForceRelease, &resource).await?;
        let read = |table: &View<'_>| (table.status(&resource), table.forced_holders(&resource));
        let answered = self.read_of(&admitted, &resource, read).await?;
        let (status, forced) = answered.value;
        let body = (listed(ListedResource { resource, status }), forced.first().map(|holder| holder.token));
        Ok(Stamped { body, position: answered.position })
    }

    /// The status of a resource, if the caller may read it. The caller hasn't asked for this, so it isn't recorded as denied.
    pub(crate) async fn status_if_allowed(
        &self,
        resource: ResourceName,
        from: &CallSource,
    ) -> Option<ListedBody> {
        let need = CallKind::Status.need(ResourceScope::Resource(resource.clone()));
        let caller = self.proven_here(&from.credentials);
        let verdict = self.replica.access().borrow().state.verdict(caller.as_ref(), &from.credentials, &need);
        if !matches!(verdict, AccessVerdict::Allowed) {
            return None;
        }
        Some(self.status(resource, from).await.ok()?.body.status)
    }
}
