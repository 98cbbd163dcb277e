//! Events of resources and their queues, for watchers, metrics and the audit log.
//!
//! An event carries all that they need of it. Its [`Requester`] has secrets, and never leaves the node.

use crate::closure::ClosureView;
use crate::request_key::RequestKey;
use kunci_types::{
    ClientAddress, ClosureId, ClusterTime, EventName, FencingToken, LeaseEnd, LeaseId, LockMode, Owner,
    Reason, ResourceName, ResourceScope, Revision, WaitEnd,
};

/// One ownership or queue event; each has a revision of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its number.
    pub revision: Revision,
    /// When it took effect.
    pub at: ClusterTime,
    /// The step of its entry that caused it, as in [`Placed`](crate::reply::Placed).
    pub place: u32,
    /// What happened.
    pub kind: EventKind,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// Something happened to one resource. A request for several makes one such event for each, in order of name.
    Resource {
        /// The resource.
        resource: ResourceName,
        /// Whose request or lease it is about.
        owner: Owner,
        /// The mode of that request or lease.
        mode: LockMode,
        /// What happened to it.
        change: ResourceChange,
        /// The wait or the lease that ended with it.
        span: Option<Span>,
        /// Where the request came from.
        requester: Requester,
    },
    /// A closure was made or changed.
    Closed(ClosureView),
    /// Closed resources were opened.
    Opened {
        /// Which ones.
        scope: ResourceScope,
        /// The closure that ended; `None` for a resource that a release had kept closed.
        id: Option<ClosureId>,
    },
    /// The limits changed.
    PolicyChanged,
    /// Who may do what changed.
    AccessChanged,
    /// Revisions were raised; this event has the floor's number.
    RevisionRaised,
}

impl EventKind {
    /// Its name.
    pub fn name(&self) -> EventName {
        match self {
            Self::Resource { change, .. } => match change {
                ResourceChange::Queued => EventName::Queued,
                ResourceChange::Granted { .. } => EventName::Granted,
                ResourceChange::Released { .. } => EventName::Released,
                ResourceChange::Expired { .. } => EventName::Expired,
                ResourceChange::Forced { .. } => EventName::Forced,
                ResourceChange::Abandoned { .. } => EventName::Abandoned,
                ResourceChange::Transferred { .. } => EventName::Transferred,
                ResourceChange::TimedOut => EventName::TimedOut,
                ResourceChange::Cancelled => EventName::Cancelled,
                ResourceChange::Dropped => EventName::Dropped,
            },
            Self::Closed(_) => EventName::Closed,
            Self::Opened { .. } => EventName::Opened,
            Self::PolicyChanged => EventName::PolicyChanged,
            Self::RevisionRaised => EventName::RevisionRaised,
            Self::AccessChanged => EventName::AccessChanged,
        }
    }
}

/// What happened to one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResourceChange {
    /// A request joined the queue.
    Queued,
    /// A lease began.
    Granted {
        /// The lease's token: the revision of this event for its first resource.
        token: FencingToken,
        /// What the holder shows to a fence.
        fence_epoch: FencingToken,
        /// How long the lease lasts, in ms.
        ttl_ms: u64,
    },
    /// The holder ended the lease.
    Released {
        /// The lease's token.
        token: FencingToken,
        /// How long the resource stays closed from now, in ms.
        closed_ms: Option<u64>,
    },
    /// Time ended the lease.
    Expired {
        /// The lease's token.
        token: FencingToken,
    },
    /// An operator ended the lease.
    Forced {
        /// The lease's token.
        token: FencingToken,
        /// Why.
        reason: Reason,
    },
    /// The grant was never delivered, so the leader ended the lease.
    Abandoned {
        /// The lease's token.
        token: FencingToken,
    },
    /// The holder passed the lease on; the grant of the new one follows.
    Transferred {
        /// The old lease's token.
        token: FencingToken,
        /// The new holder.
        to: Owner,
    },
    /// A wait was over.
    TimedOut,
    /// A waiter was cancelled.
    Cancelled,
    /// A waiter's client stayed away for longer than the waiter grace.
    Dropped,
}

/// The duration of a wait or lease that has ended, in cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// In ms.
    pub ms: u64,
    /// What it was, and how it ended.
    pub of: SpanOf,
}

/// A wait or a lease, and how it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanOf {
    /// A wait in a queue.
    Wait(WaitEnd),
    /// A lease.
    Lease(LeaseEnd),
}

/// The request that an event is about, for the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requester {
    /// Its caller and request id.
    pub request: RequestKey,
    /// The id that its lease has, had, or would have had.
    pub lease_id: LeaseId,
    /// The address of the client in the request's newest call.
    pub address: Option<ClientAddress>,
}
