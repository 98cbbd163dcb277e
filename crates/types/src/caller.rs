//! The records that a cluster keeps of callers and access tokens.

use crate::access::{AccessNote, AccessTokenHash, AccessTokenId, CallerName, Identity, RoleName};
use crate::time::ClusterTime;
use alloc::vec::Vec;

/// A caller: a program or a person.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallerRecord {
    /// Its roles. It has the rights of all of them.
    pub roles: Vec<RoleName>,
    /// The certificate names that authenticate it.
    pub identities: Vec<Identity>,
    /// Its own limits.
    pub limits: CallerLimits,
    /// A note for people to read.
    pub note: Option<AccessNote>,
}

/// The limits of one caller. Where a limit is `None`, the one in the cluster's policy applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallerLimits {
    /// The most leases that it may hold.
    pub leases_max: Option<u64>,
    /// The most requests that it may have waiting.
    pub waiters_max: Option<u64>,
    /// The most acquires and reads per second; 0 is no limit.
    pub requests_per_second_max: Option<u64>,
}

/// An access token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessTokenRecord {
    /// The caller that it authenticates.
    pub caller: CallerName,
    /// The hash of its text.
    pub hash: AccessTokenHash,
    /// How the token was made.
    pub kind: AccessTokenKind,
    /// When it expires; `None` if it doesn't.
    pub ends_at: Option<ClusterTime>,
    /// A note for people to read.
    pub note: Option<AccessNote>,
}

/// How an access token was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessTokenKind {
    /// Made for a program or a person.
    Issued,
    /// Made by a login to the dashboard. It ends at the latest with the access token that was used to log in.
    Session {
        /// The access token that was used to log in.
        of: AccessTokenId,
    },
}
