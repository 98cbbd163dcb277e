//! The record of a session of any protocol.

use crate::records::countdown::Countdown;
use kunci_types::{ClusterTime, Origin, Owner, Reason, SecretHash, SessionEnd, SessionId, Ttl};

/// A session. The indexes know its keys, or its leases and waiters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionRecord {
    pub(crate) id: SessionId,
    pub(crate) countdown: Countdown,
    pub(crate) began_at: ClusterTime,
    pub(crate) origin: Origin,
    pub(crate) kind: SessionKind,
}

impl SessionRecord {
    pub(crate) fn native(&self) -> Option<&NativeSession> {
        match &self.kind {
            SessionKind::Native(native) => Some(native),
            SessionKind::Etcd | SessionKind::Tree(_) => None,
        }
    }

    pub(crate) fn of_tree(&self) -> Option<TreeSession> {
        if let SessionKind::Tree(own) = self.kind { Some(own) } else { None }
    }
}

/// The protocol that a session belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionKind {
    /// It has keys, and its id is its proof.
    Etcd,
    /// It has leases and waiters.
    Native(NativeSession),
    /// It has the keys of a ZooKeeper client's ephemeral znodes.
    Tree(TreeSession),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TreeSession {
    pub(crate) password: SecretHash,
    /// The number of its last connection.
    pub(crate) connection: u64,
    /// The timeout that its client was told.
    pub(crate) timeout: Ttl,
    /// When it was last extended by a request that passed the access rules.
    pub(crate) proven_at: ClusterTime,
}

impl TreeSession {
    /// A tenth longer than its timeout, because a node extends it only that often, however many requests its client sends.
    pub(crate) fn ttl(self) -> Ttl {
        Ttl::from_ms(self.timeout.as_ms() + self.timeout.as_ms().div_ceil(10))
    }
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

/// How a session ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionEnding {
    /// By its holder.
    Released,
    /// By its TTL.
    Expired,
    /// By an operator. With a time, its locks stay closed until then, because its holder may still work.
    Forced(Reason, Option<ClusterTime>),
    /// By its guardian.
    Exited,
}

impl SessionEnding {
    pub const fn name(&self) -> SessionEnd {
        match self {
            Self::Released => SessionEnd::Released,
            Self::Expired => SessionEnd::Expired,
            Self::Forced(..) => SessionEnd::Forced,
            Self::Exited => SessionEnd::Exited,
        }
    }
}
