//! Transfer: a lease ends and another owner gets a new one in the same step, so the resource is never free in between.
//!
//! Invariants:
//!
//! 1. No waiter is answered between the end of the old lease and the beginning of the new one.
//! 2. The new lease has a larger token than the old one.
//! 3. The new lease has the old one's mode, the transfer's new lease id, and no session.
//! 4. A transfer never extends a lease past the old one's total-hold limit.

use crate::broken::has_injected_bug;
use crate::records::command::{Proof, Transfer};
use crate::records::fingerprint::RetryFingerprint;
use crate::records::holding::Holding;
use crate::records::reply::{AcquireRefusal, Grant, Obstacle, Repeated, TransferReply};
use crate::records::request::LeaseTerms;
use crate::records::request_key::RequestKey;
use crate::records::state_bytes;
use crate::rules::effects::Effects;
use crate::rules::grant::{LeaseBeginning, LeaseEnding};
use crate::state::table::LockTable;
use kunci_types::{
    AccessMode, AccessRight, Caller, ClientAddress, ClientNetwork, ResourceName, ResourceScope,
};
use triomphe::Arc;

impl LockTable {
    pub(super) fn transfer(
        &mut self,
        effects: &mut Effects,
        transfer: &Transfer,
        address: Option<ClientAddress>,
    ) -> TransferReply {
        let request = RequestKey::of_transfer(&transfer.to_caller, &transfer.request_id, transfer.lease_id);
        let arguments = transfer.fingerprint();
        if let Some(reply) = self.transfer_again(&request, arguments, &transfer.resource) {
            return reply;
        }
        let old = match self.prove(&transfer.resource, &Proof::LeaseId(transfer.lease_id)) {
            Ok(old) => old.clone(),
            Err(not_holder) => return TransferReply::NotHolder(not_holder),
        };
        let terms = LeaseTerms {
            request,
            arguments,
            owner: transfer.to_owner.clone(),
            ttl: transfer.ttl.unwrap_or(self.ttl_of_lease(&old)),
            session: None,
            lease_id: transfer.new_lease_id,
            source: address.map(ClientNetwork::of),
            address,
            ..(*old.terms).clone()
        };
        #[cfg(kunci_inject)]
        let terms = crate::injected::records::transferred(terms, transfer.lease_id);
        if let Some(refusal) = self.refuse_transfer(transfer, &old, &terms) {
            return refusal;
        }
        let answers = effects.answers.len();
        self.end_lease(effects, &old, LeaseEnding::Transferred(&transfer.to_owner));
        let grant = self.begin_lease(effects, Arc::new(terms), LeaseBeginning::Transferred(&old));
        assert!(effects.answers.len() == answers, "a waiter is answered in the middle of a transfer");
        self.check_transferred(transfer, &old, &grant);
        self.check_resource(&transfer.resource);
        TransferReply::Granted(grant)
    }

    /// Asserts the invariants of the lease that has replaced `old`.
    fn check_transferred(&self, transfer: &Transfer, old: &Holding, new: &Grant) {
        let token = old.token;
        // This depends on the stored token, and not only on the code of a transfer.
        debug_assert!(
            new.token > token || has_injected_bug(),
            "the transfer of token {token} grants no larger token"
        );
        assert!(
            new.mode == old.terms.locks.mode() && new.session.is_none(),
            "the transfer of token {token} grants another kind of lease"
        );
        assert!(
            new.lease_id == transfer.new_lease_id || has_injected_bug(),
            "the transfer of token {token} grants a wrong lease id"
        );
        // The failover grace may have taken the old lease past its limit already.
        let limit = self.hold_limit_of(old).max(old.until);
        assert!(
            new.remaining_ms <= limit.ms_since(self.now()),
            "the transfer of token {token} extends it past its hold limit"
        );
    }

    /// The reply to a retry of a transfer that has already taken effect.
    fn transfer_again(
        &mut self,
        request: &RequestKey,
        arguments: RetryFingerprint,
        resource: &ResourceName,
    ) -> Option<TransferReply> {
        if let Some(record) = self.store.request(request) {
            let terms = record.terms();
            if terms.arguments == arguments && terms.locks.resources().contains(resource) {
                return Some(TransferReply::Granted(self.grant_again(request)));
            }
        } else {
            let outcome = self.store.outcome(request)?;
            if outcome.arguments == Some(arguments) && outcome.is_for(resource) {
                return Some(TransferReply::Refused(outcome.end.refusal(Repeated::Yes)));
            }
        }
        Some(TransferReply::Refused(AcquireRefusal::RequestIdReused))
    }

    fn refuse_transfer(
        &self,
        transfer: &Transfer,
        old: &Holding,
        terms: &LeaseTerms,
    ) -> Option<TransferReply> {
        let (to, resources) = (&transfer.to_caller, terms.locks.resources());
        if let Some(Err(out_of_policy)) = transfer.ttl.map(|ttl| self.head.policy.check_ttl(ttl)) {
            return Some(TransferReply::Refused(AcquireRefusal::OutOfPolicy(out_of_policy)));
        }
        for resource in resources {
            if let Some(closure) = self.head.closures.over(resource) {
                let by = Obstacle::Closed(closure.seen_at(self.now()));
                return Some(TransferReply::Refused(AcquireRefusal::Blocked {
                    resource: resource.clone(),
                    by,
                }));
            }
        }
        // Only the table knows all resources of the lease, so it checks the access rules itself. A node may require
        // authentication in any access mode, so a recipient other than the authenticated sender always needs the right.
        let is_to_other = !old.terms.request.is_of(to);
        let needs_right =
            self.access.mode() == AccessMode::Required || (is_to_other && to.proven().is_some());
        if let Some(resource) = resources.iter().find(|resource| needs_right && !self.may_lock(to, resource))
        {
            return Some(TransferReply::Forbidden(resource.clone()));
        }
        let of_caller =
            if is_to_other { self.check_room_for_transfer(to.proven(), resources) } else { Ok(()) };
        let limit =
            of_caller.and_then(|()| self.check_bytes_of(terms, state_bytes::of_lease(terms))).err()?;
        Some(TransferReply::Refused(AcquireRefusal::OverLimit(limit)))
    }

    fn may_lock(&self, caller: &Caller, resource: &ResourceName) -> bool {
        let scope = ResourceScope::Resource(resource.clone());
        caller
            .proven()
            .is_some_and(|caller| self.access.rule_for(caller, AccessRight::Lock, &scope).is_some())
    }
}
