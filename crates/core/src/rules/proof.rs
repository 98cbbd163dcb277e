//! Checks a proof of ownership (a lease id, or owner and token) against the current leases.

use crate::records::command::Proof;
use crate::records::holding::Holding;
use crate::records::outcome::{OutcomeRecord, RequestEnd, hash_of_lease};
use crate::records::reply::{LeaseEnd, NotHolder};
use crate::state::store::OutcomeKey;
use crate::state::table::LockTable;
use kunci_types::{FencingToken, ResourceName};

impl LockTable {
    /// The token of the current lease of `resource` that `proof` identifies.
    ///
    /// # Errors
    /// How the proof's lease ended, or why the proof isn't accepted.
    pub fn proven(&self, resource: &ResourceName, proof: &Proof) -> Result<FencingToken, NotHolder> {
        self.prove(resource, proof).map(|lease| lease.token)
    }

    /// Finds the current lease of `resource` that `proof` identifies. If that lease has ended, the error says how.
    pub(crate) fn prove(&self, resource: &ResourceName, proof: &Proof) -> Result<&Holding, NotHolder> {
        let lease = match proof {
            Proof::LeaseId(lease_id) => self.store.lease_by_id(resource, *lease_id),
            Proof::OwnerToken { .. } if !self.head.policy.owner_token_proof => {
                return Err(NotHolder::ProofNotAllowed);
            }
            Proof::OwnerToken { caller, owner, token } => {
                let lease = self.store.lease(resource, *token);
                lease.filter(|lease| lease.terms.owner == *owner && lease.terms.request.is_of(caller))
            }
        };
        lease.ok_or_else(|| self.what_became_of(resource, proof))
    }

    fn what_became_of(&self, resource: &ResourceName, proof: &Proof) -> NotHolder {
        let (key, caller) = match proof {
            Proof::LeaseId(lease_id) => (OutcomeKey::Lease(hash_of_lease(*lease_id)), None),
            Proof::OwnerToken { caller, token, .. } => (OutcomeKey::Token(*token), Some(caller)),
        };
        let outcomes = self.store.outcomes(key).filter(|outcome| outcome.is_for(resource));
        let own = outcomes.filter(|outcome| caller.is_none_or(|caller| outcome.request.is_of(caller)));
        match own.max_by_key(OutcomeRecord::recency).map(|outcome| outcome.end) {
            Some(RequestEnd::Lease { how, .. }) => NotHolder::Ended(how),
            // The wait for a forced holder can outlast the retry window.
            None if self.forced_lease(resource, proof).is_some() => NotHolder::Ended(LeaseEnd::Forced),
            Some(
                RequestEnd::TimedOut | RequestEnd::Cancelled | RequestEnd::JobDone | RequestEnd::Session(_),
            )
            | None => NotHolder::UnknownLease,
        }
    }
}
