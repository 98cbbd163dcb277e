//! The parts of a grant that stay the same for the whole lease: its resources, its id and its two tokens.

use crate::error::Error;
use crate::keeper::LeaseNames;
use kunci_api::{GrantBody, parse_lease_id};
use kunci_types::{FencingToken, LeaseId, LockSet};

/// What stays the same for as long as a lease lasts.
#[derive(Debug)]
pub(crate) struct GrantedLease {
    pub(crate) locks: LockSet,
    pub(crate) lease_id: LeaseId,
    /// The lease's own token, by which a server reports its end.
    pub(crate) grant_token: FencingToken,
    /// The token that the holder sends to a fence.
    pub(crate) epoch: FencingToken,
}

impl GrantedLease {
    pub(crate) fn read(locks: LockSet, grant: &GrantBody) -> Result<Self, Error> {
        let token = |number| FencingToken::presented(number).map_err(|_| Error::astray());
        Ok(Self {
            locks,
            lease_id: parse_lease_id(&grant.lease_id).map_err(|_| Error::astray())?,
            grant_token: token(grant.fencing_token)?,
            epoch: token(grant.fence_epoch.unwrap_or(grant.fencing_token))?,
        })
    }

    /// How requests name the lease. Any of its resources stands for all of them.
    pub(crate) fn names(&self) -> LeaseNames {
        LeaseNames { resource: self.locks.first().clone(), lease_id: self.lease_id }
    }
}
