//! What a cluster knows of a caller, and of an access token.

use crate::access::{AccessNote, AccessTokenHash, AccessTokenId, CallerName, Identity, RoleName};
use crate::time::ClusterTime;
use alloc::vec::Vec;

/// A caller: a program or a person.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallerRecord {
    /// Its roles. Each allows what it allows by itself.
    pub roles: Vec<RoleName>,
    /// The names in certificates that prove it.
    pub identities: Vec<Identity>,
    /// Its own limits.
    pub limits: CallerLimits,
    /// What people noted.
    pub note: Option<AccessNote>,
}

/// The limits of one caller; where nothing is said, those of the policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallerLimits {
    /// Held leases.
    pub leases_max: Option<u64>,
    /// Waiters.
    pub waiters_max: Option<u64>,
    /// Acquires and reads in a second; 0 is no limit.
    pub requests_per_second_max: Option<u64>,
}

/// An access token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessTokenRecord {
    /// The caller that it proves.
    pub caller: CallerName,
    /// The hash of its text.
    pub hash: AccessTokenHash,
    /// Where it is from.
    pub kind: AccessTokenKind,
    /// When it ends.
    pub ends_at: Option<ClusterTime>,
    /// What people noted.
    pub note: Option<AccessNote>,
}

/// Where an access token is from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessTokenKind {
    /// Made for a program or a person.
    Issued,
    /// The session of a browser. It ends with the access token that the browser showed, at the latest.
    Session {
        /// That access token.
        of: AccessTokenId,
    },
}
