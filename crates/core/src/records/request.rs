//! The record of a request that waits or holds: what makes a retried acquire act once.

use crate::records::fingerprint::RetryFingerprint;
use crate::records::job::JobStart;
use crate::records::request_key::RequestKey;
use alloc::boxed::Box;
use kunci_types::{
    Attempt, ClientAddress, ClientNetwork, ClusterTime, FencingToken, LeaseId, LockDelay, LockSet, Metadata,
    Owner, ResourceName, Revision, SessionId, Ttl,
};
use triomphe::Arc;

/// A request that hasn't ended.
#[derive(Clone, Debug)]
pub(crate) enum RequestRecord {
    /// Boxed, so that the millions of granted requests don't take the space of a waiter.
    Waiting(Box<Waiter>),
    /// Granted, and the lease is current.
    Granted { terms: Arc<LeaseTerms>, token: FencingToken },
}

impl RequestRecord {
    pub(crate) fn terms(&self) -> &Arc<LeaseTerms> {
        match self {
            Self::Waiting(waiter) => &waiter.terms,
            Self::Granted { terms, .. } => terms,
        }
    }

    pub(crate) fn waiter(&self) -> Option<&Waiter> {
        match self {
            Self::Waiting(waiter) => Some(waiter),
            Self::Granted { .. } => None,
        }
    }
}

/// What a request asked for, and who asked. The request's record and its lease share one copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaseTerms {
    pub(crate) request: RequestKey,
    pub(crate) arguments: RetryFingerprint,
    pub(crate) locks: LockSet,
    pub(crate) owner: Owner,
    /// The TTL of the grant; a renewal may choose another.
    pub(crate) ttl: Ttl,
    /// The native session that the wait and the lease end with.
    pub(crate) session: Option<SessionId>,
    pub(crate) lock_delay: LockDelay,
    pub(crate) metadata: Option<Metadata>,
    pub(crate) lease_id: LeaseId,
    /// The client's network in the request's first call. The wait and the outcome count against that network's limits.
    pub(crate) source: Option<ClientNetwork>,
    /// The client's address in the request's newest call. The lease counts against the limits of that address's network.
    pub(crate) address: Option<ClientAddress>,
}

impl LeaseTerms {
    /// The resources for which it counts against the limits of leases and waiters. A pool's first members stand for those that it
    /// will get.
    pub(crate) fn counted_resources(&self) -> &[ResourceName] {
        &self.locks.resources()[..self.locks.count()]
    }
}

/// A waiter: everything that its grant will need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Waiter {
    pub(crate) terms: Arc<LeaseTerms>,
    /// The revision at which it joined: its place in each of its queues.
    pub(crate) place: Revision,
    pub(crate) since: ClusterTime,
    /// When the wait times out. A retry doesn't change it.
    pub(crate) until: ClusterTime,
    pub(crate) attachment: Attachment,
    pub(crate) returnable: Returnable,
    pub(crate) role: WaiterRole,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WaiterRole {
    Plain,
    /// The start of a job. Its lease is a run, and it leaves when the job is done.
    Standby {
        /// Feature level 9 doesn't keep it.
        start: Option<alloc::sync::Arc<JobStart>>,
        /// The time of day at which it gives up, unless cluster time ends its wait first. In ms since 1970.
        ends_ms: Option<u64>,
    },
}

impl WaiterRole {
    pub(crate) const fn is_standby(&self) -> bool {
        matches!(self, Self::Standby { .. })
    }

    pub(crate) const fn start(&self) -> Option<&alloc::sync::Arc<JobStart>> {
        if let Self::Standby { start, .. } = self { start.as_ref() } else { None }
    }

    pub(crate) const fn day_end_ms(&self) -> Option<u64> {
        if let Self::Standby { ends_ms, .. } = self { *ends_ms } else { None }
    }
}

/// Whether a client that lost its call can come back with the request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Returnable {
    Yes,
    /// The server generated the request id, and the client hasn't received it.
    No,
}

/// Whether a call of the request is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attachment {
    /// A call is open. `term` is the number of leader changes when it was opened. After another leader change, the client has a
    /// short time to call again before the waiter is detached.
    Attached { attempt: Attempt, term: u64 },
    /// No call is open; dropped at `until`.
    Detached { until: ClusterTime },
}

/// The attempt of [`Attachment::MOVED`]. Nobody waits for its answer.
pub(crate) const NO_CALL: Attempt = Attempt::new(u64::MAX);

impl Attachment {
    /// A move has ended the call. As after a leader change, the client has a short time to call again.
    pub(crate) const MOVED: Self = Self::Attached { attempt: NO_CALL, term: 0 };
}

impl Waiter {
    /// When the waiter must be checked next: its wait ends then, or it is dropped.
    pub(crate) fn due(&self) -> ClusterTime {
        match self.attachment {
            Attachment::Attached { .. } => self.until,
            #[cfg(kunci_inject)]
            Attachment::Detached { .. } if crate::injected::is(crate::injected::Bug::WaitersStay) => {
                self.until
            }
            Attachment::Detached { until } => until.min(self.until),
        }
    }

    /// The open call, if there is one.
    pub(crate) fn attempt(&self) -> Option<Attempt> {
        match self.attachment {
            Attachment::Attached { attempt, .. } => Some(attempt),
            Attachment::Detached { .. } => None,
        }
    }
}
