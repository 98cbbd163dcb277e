//! Events of resources and their queues, for watchers and the audit log.
//!
//! Never: a lease id or a request id, but for the marks, which never leave the node.

use crate::request::RequestKey;
use kunci_types::{
    ClientAddress, ClusterTime, EventName, FencingToken, LeaseId, Owner, Reason, ResourceName, Revision,
};

/// One ownership or queue event; each has a revision of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its number.
    pub revision: Revision,
    /// When it took effect.
    pub at: ClusterTime,
    /// What happened.
    pub kind: EventKind,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// Something happened to one resource.
    Resource {
        /// The resource.
        resource: ResourceName,
        /// Whose request or lease it is about.
        owner: Owner,
        /// What happened to it.
        change: ResourceChange,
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
                ResourceChange::TimedOut => EventName::TimedOut,
                ResourceChange::Cancelled => EventName::Cancelled,
                ResourceChange::Dropped => EventName::Dropped,
            },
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
    /// A lease began; its token is the event's revision.
    Granted {
        /// How long the lease lasts, in ms.
        ttl_ms: u64,
    },
    /// The holder ended the lease.
    Released {
        /// The lease's token.
        token: FencingToken,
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
    /// A wait was over.
    TimedOut,
    /// A waiter was cancelled.
    Cancelled,
    /// A waiter's client stayed away for longer than the waiter grace.
    Dropped,
}

/// Further facts about an event, for the audit log. They stay in the node: the lease id is a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditMark {
    /// The index of the event among those of the entry.
    pub event: usize,
    /// The step of the entry that caused it.
    pub place: u32,
    /// The request that the event is about.
    pub request: RequestKey,
    /// The lease that began or ended.
    pub lease_id: Option<LeaseId>,
    /// The address of the client in the request's newest call.
    pub address: Option<ClientAddress>,
}
