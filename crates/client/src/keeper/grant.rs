//! The parts of a grant that stay the same for the whole lease: its resources, its id and its two tokens.

use crate::error::Error;
use crate::lease::renewer::jitter;
use crate::lease::state::Loss;
use crate::session::Session;
use kunci_api::wire::{GrantBody, parse_lease_id};
use kunci_types::{FencingToken, LeaseId, LockSet, ResourceName};
use std::sync::Arc;

/// What stays the same for as long as a lease lasts.
#[derive(Debug)]
pub(crate) struct GrantedLease {
    pub(crate) locks: LockSet,
    pub(crate) lease_id: LeaseId,
    /// The lease's own token, by which a server reports its end.
    pub(crate) grant_token: FencingToken,
    /// The token that the holder sends to a fence.
    pub(crate) epoch: FencingToken,
    pub(crate) session: Option<Arc<Session>>,
    /// The scheduled time of a job's run.
    pub(crate) scheduled_at: Option<Box<str>>,
}

impl GrantedLease {
    pub(crate) fn read(locks: LockSet, grant: &GrantBody) -> Result<Self, Error> {
        let token = |number| FencingToken::presented(number).map_err(|_| Error::unexpected_response());
        let locks = match locks.pool() {
            Some(_) => {
                chosen(grant).filter(|chosen| locks.allows(chosen)).ok_or_else(Error::unexpected_response)?
            }
            None => locks,
        };
        Ok(Self {
            locks,
            lease_id: parse_lease_id(&grant.lease_id).map_err(|_| Error::unexpected_response())?,
            grant_token: token(grant.fencing_token)?,
            epoch: token(grant.fence_epoch.unwrap_or(grant.fencing_token))?,
            session: None,
            scheduled_at: grant.scheduled_at.as_deref().map(Box::from),
        })
    }

    /// No two leases of a cluster have the same token, so their renewals are spread over time.
    pub(crate) fn jitter(&self) -> u32 {
        jitter(self.grant_token.get())
    }

    /// How requests name the lease. Any of its resources stands for all of them.
    pub(crate) fn names(&self) -> LeaseNames {
        LeaseNames {
            resource: self.locks.first().clone(),
            lease_id: self.lease_id,
            session: self.session.clone(),
        }
    }
}

/// The resources that a grant has got of a pool.
pub(crate) fn chosen(grant: &GrantBody) -> Option<LockSet> {
    LockSet::chosen(grant.resources.iter().map(|name| ResourceName::parse(name).ok()).collect::<Option<_>>()?)
        .ok()
}

/// What identifies a lease in a request.
#[derive(Clone, Debug)]
pub(crate) struct LeaseNames {
    pub(crate) resource: ResourceName,
    pub(crate) lease_id: LeaseId,
    pub(crate) session: Option<Arc<Session>>,
}

impl LeaseNames {
    /// The lease's session, unless a server has said that the lease is over. Ending that session would release the lease.
    pub(crate) fn session_unless_ended(&self, loss: Option<Loss>) -> Option<&Session> {
        self.session.as_deref().filter(|_| !matches!(loss, Some(Loss::Ended(_))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_types::LockMode;

    #[test]
    fn leases_that_are_granted_together_are_renewed_apart() {
        for step in [1, 2, 3, 10, 1_001] {
            let mut tenths = [0; 10];
            for number in 1..=1_000 {
                let token = FencingToken::presented(number * step).unwrap();
                let locks = LockSet::one(ResourceName::parse("r").unwrap(), LockMode::Shared);
                let (lease_id, epoch) = (LeaseId::from_bytes([0; 16]), FencingToken::presented(1).unwrap());
                let lease = GrantedLease {
                    locks,
                    lease_id,
                    grant_token: token,
                    epoch,
                    session: None,
                    scheduled_at: None,
                };
                tenths[lease.jitter() as usize * 10 / 1_001] += 1;
            }
            assert!(tenths.iter().all(|count| (80..=120).contains(count)), "{tenths:?} in steps of {step}");
        }
    }
}
