//! What a native session stores beyond a session of the etcd protocol.

use super::SessionEnding;
use kunci_types::{Owner, SecretHash};

/// The protocol that a session belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionKind {
    /// It has keys, and its id is its proof.
    Etcd,
    /// It has leases and waiters.
    Native(NativeSession),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NativeSession {
    pub(crate) secret: SecretHash,
    pub(crate) guard: Option<SecretHash>,
    pub(crate) owner: Owner,
    /// How many of its leases ended other than by the holder's own release.
    pub(crate) lost: u32,
    /// Set from its end until the last of its leases has been ended, which may take several entries. It is overdue meanwhile.
    pub(crate) ending: Option<SessionEnding>,
}
