//! Events of resources and their queues, for watchers, metrics and the audit log.
//!
//! An event carries everything that these consumers need. Its [`Requester`] contains secrets, and never leaves the node.

use crate::records::cell::{CellEvent, CellStep, Shard};
use crate::records::closure::ClosureView;
use crate::records::job::RunOutcome;
use crate::records::key::record::KeyRecord;
use crate::records::key::{KeyEvent, KeySelection, KeyView};
use crate::records::request_key::RequestKey;
use crate::records::znode::ZnodeChange;
use crate::records::znode::acl::ChangeAcls;
use kunci_types::{
    CallerName, ClientAddress, ClosureId, ClusterTime, EventName, FencingToken, LeaseEnd, LeaseId, LockMode,
    Owner, Reason, ResourceName, ResourceScope, Revision, SessionId, WaitEnd,
};
use triomphe::Arc;

/// One ownership or queue event; each has a revision of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its number.
    pub revision: Revision,
    /// When it took effect.
    pub at: ClusterTime,
    /// The index of the command or timed change within its entry that caused it, as in [`Placed`](crate::records::reply::Placed).
    pub place: u32,
    /// What happened.
    pub kind: EventKind,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// Something happened to one resource. A request for several makes one such event for each, in order of name.
    Resource {
        resource: ResourceName,
        /// Whose request or lease it is about.
        owner: Owner,
        /// The mode of that request or lease.
        mode: LockMode,
        /// What happened to it.
        change: ResourceChange,
        /// The wait or the lease that this event ended, if any.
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
    /// The tree changed, other than by an ephemeral znode that began or ended. It isn't about a lock, so only ZooKeeper's
    /// watches see it.
    Znode {
        /// The znode.
        name: ResourceName,
        /// What happened to it.
        change: ZnodeChange,
        /// Who may be notified.
        acls: ChangeAcls,
    },
    /// The limits changed.
    PolicyChanged,
    /// The access rules changed.
    AccessChanged,
    /// The revision was raised to a floor. That floor is this event's revision.
    RevisionRaised,
    /// This cell has taken a step in its federation, which may have raised its revision.
    Cell(alloc::sync::Arc<CellEvent>),
}

impl EventKind {
    pub fn name(&self) -> EventName {
        match self {
            Self::Resource { change, .. } => match change {
                ResourceChange::Queued => EventName::Queued,
                ResourceChange::Granted { .. } => EventName::Granted,
                ResourceChange::Changed { .. } => EventName::Changed,
                ResourceChange::Released { .. } => EventName::Released,
                ResourceChange::Expired { .. } => EventName::Expired,
                ResourceChange::Forced { .. } => EventName::Forced,
                ResourceChange::Abandoned { .. } => EventName::Abandoned,
                ResourceChange::Transferred { .. } => EventName::Transferred,
                ResourceChange::TimedOut => EventName::TimedOut,
                ResourceChange::Cancelled => EventName::Cancelled,
                ResourceChange::Dropped => EventName::Dropped,
            },
            Self::Znode { .. } => EventName::Changed,
            Self::Closed(_) => EventName::Closed,
            Self::Opened { .. } => EventName::Opened,
            Self::PolicyChanged => EventName::PolicyChanged,
            Self::RevisionRaised | Self::Cell(_) => EventName::RevisionRaised,
            Self::AccessChanged => EventName::AccessChanged,
        }
    }
}

/// What happened to one resource. A key is granted, released, forced and expires as a lease does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResourceChange {
    /// A request joined the queue.
    Queued,
    /// A lease began.
    Granted {
        /// The lease's token: the revision of this event for its first resource, unless a merge has brought the lease.
        token: FencingToken,
        /// What the holder shows to a fence.
        fence_epoch: FencingToken,
        /// How long the lease lasts, in ms.
        ttl_ms: u64,
    },
    /// A key was put again.
    Changed {
        /// The key's token, which stays.
        token: FencingToken,
        /// How long the key or its session lasts, in ms.
        ttl_ms: u64,
    },
    /// The holder ended the lease.
    Released {
        /// The lease's token.
        token: FencingToken,
        /// How long the resource stays closed from now, in ms.
        closed_ms: Option<u64>,
        /// How it has ended, if it was the run of a job.
        run: Option<RunOutcome>,
    },
    /// The lease expired.
    Expired {
        /// The lease's token.
        token: FencingToken,
        /// Whether the policy's hold limit let no renewal extend it.
        is_at_hold_limit: bool,
    },
    /// An operator ended the lease, or the wait for its holder.
    Forced {
        /// The lease's token.
        token: FencingToken,
        /// Why.
        reason: Reason,
        /// If the resource stays closed for its holder: for how long at most, in ms. A key then stays until its own end.
        closed_ms: Option<u64>,
    },
    /// The grant was never delivered, so the leader ended the lease.
    Abandoned {
        /// The lease's token.
        token: FencingToken,
    },
    /// The holder transferred the lease; the grant of the new one follows.
    Transferred {
        /// The old lease's token.
        token: FencingToken,
        /// The new holder.
        to: Owner,
    },
    /// A waiter's wait timed out.
    TimedOut,
    /// A waiter was cancelled.
    Cancelled,
    /// A waiter's client stayed away for longer than the waiter grace.
    Dropped,
}

impl ResourceChange {
    /// What a release says about a job. One with a closing time counts as a success, as it does for the job's starts.
    pub fn run_outcome(&self) -> Option<RunOutcome> {
        let Self::Released { run, closed_ms, .. } = self else { return None };
        run.or(closed_ms.map(|_| RunOutcome::Done))
    }

    /// The token of the lease or the key that it is about; a waiter has none.
    pub fn token(&self) -> Option<FencingToken> {
        match self {
            Self::Granted { token, .. }
            | Self::Changed { token, .. }
            | Self::Released { token, .. }
            | Self::Expired { token, .. }
            | Self::Forced { token, .. }
            | Self::Abandoned { token }
            | Self::Transferred { token, .. } => Some(*token),
            Self::Queued | Self::TimedOut | Self::Cancelled | Self::Dropped => None,
        }
    }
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
    Lease(LeaseEnd),
}

/// Whom an event is about, for the audit log and for watches of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Requester {
    /// A request for a lease.
    Request {
        /// Its caller and request id.
        request: RequestKey,
        /// The id that its lease has, had, or would have had.
        lease_id: LeaseId,
        /// The address of the client in the request's newest call.
        address: Option<ClientAddress>,
        /// The native session that it belongs to.
        session: Option<SessionId>,
    },
    Key(KeyStates),
}

/// A key before and after an event. Only [`Event::of_key`] shows its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyStates(pub(crate) KeyChange, pub(crate) ChangeAcls);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyChange {
    Put {
        before: Option<Arc<KeyRecord>>,
        after: Arc<KeyRecord>,
    },
    Ended(Arc<KeyRecord>),
    /// It was forced, and stays as it is until its end.
    Stopped(Arc<KeyRecord>),
}

impl KeyChange {
    /// The last state of the key.
    pub(crate) fn key(&self) -> &KeyRecord {
        match self {
            Self::Put { after: key, .. } | Self::Ended(key) | Self::Stopped(key) => key,
        }
    }

    /// The key before and after.
    fn states(&self) -> [Option<&KeyRecord>; 2] {
        match self {
            Self::Put { before, after } => [before.as_deref(), Some(after)],
            Self::Ended(key) => [Some(key), None],
            Self::Stopped(_) => [None, None],
        }
    }
}

impl Requester {
    /// The caller of the request, or the one that created the key, where authentication proved it.
    pub fn proven_caller(&self) -> Option<&str> {
        match self {
            Self::Request { request, .. } => request.proven_caller(),
            Self::Key(states) => states.0.key().origin.caller.as_ref().map(CallerName::as_str),
        }
    }

    /// The address of that client.
    pub fn address(&self) -> Option<ClientAddress> {
        match self {
            Self::Request { address, .. } => *address,
            Self::Key(states) => states.0.key().origin.address,
        }
    }

    /// The native session of the request.
    pub fn session(&self) -> Option<SessionId> {
        match self {
            Self::Request { session, .. } => *session,
            Self::Key(_) => None,
        }
    }

    /// The id of the request's lease; a key has none.
    pub fn lease_id(&self) -> Option<LeaseId> {
        match self {
            Self::Request { lease_id, .. } => Some(*lease_id),
            Self::Key(_) => None,
        }
    }
}

impl Event {
    /// This event as a watch of `keys` sees it; `None` if the watch doesn't see it. A watch of a single name also sees the grant
    /// and the end of a lease, as the creation and deletion of a key.
    pub fn of_key(&self, keys: &KeySelection) -> Option<KeyEvent> {
        let EventKind::Resource { resource, owner, change, span, requester, .. } = &self.kind else {
            return None;
        };
        #[cfg(kunci_inject)]
        if matches!(change, ResourceChange::Expired { .. })
            && crate::injected::is(crate::injected::Bug::WatchMissesDelete)
        {
            return None;
        }
        let is_selected = |key: &KeyRecord| match keys {
            KeySelection::One(name) => name == resource,
            KeySelection::OfEtcd(prefix) => key.is_of_etcd() && resource.as_str().starts_with(&**prefix),
            KeySelection::WithoutSession(prefix) => {
                key.session().is_none() && resource.as_str().starts_with(&**prefix)
            }
        };
        let [before, after] = match requester {
            // To a watch of a prefix, a key that is put through the other protocol appears or disappears.
            Requester::Key(states) => {
                states.0.states().map(|key| key.filter(|key| is_selected(key)).map(|key| key.view(None)))
            }
            Requester::Request { .. } if matches!(keys, KeySelection::One(name) if name == resource) => {
                let lease = change.token().map(|token| KeyView::of_lease(resource, owner, token));
                let has_ended = matches!(span, Some(Span { of: SpanOf::Lease(_), .. }));
                let has_begun = matches!(change, ResourceChange::Granted { .. });
                if has_ended { [lease, None] } else { [None, lease.filter(|_| has_begun)] }
            }
            Requester::Request { .. } => [None, None],
        };
        (before.is_some() || after.is_some()).then_some(KeyEvent { revision: self.revision, before, after })
    }

    /// The change of the tree that this event is, if any.
    pub fn of_znode(&self) -> Option<(&ResourceName, ZnodeChange, &ChangeAcls)> {
        if let EventKind::Znode { name, change, acls } = &self.kind {
            return Some((name, *change, acls));
        }
        let EventKind::Resource { resource, requester: Requester::Key(KeyStates(states, acls)), .. } =
            &self.kind
        else {
            return None;
        };
        let change = match states {
            KeyChange::Put { .. } => ZnodeChange::Created,
            KeyChange::Ended(_) => ZnodeChange::Deleted,
            KeyChange::Stopped(_) => return None,
        };
        states.key().is_znode().then_some((resource, change, acls))
    }

    /// The shard whose later or earlier events are in another cell, if this is a seal or a takeover.
    pub fn moved_shard(&self) -> Option<&Shard> {
        let EventKind::Cell(event) = &self.kind else { return None };
        event.shard.as_ref().filter(|_| matches!(event.step, CellStep::Sealed | CellStep::TookOver))
    }

    /// An upper bound of the bytes of key values that this event keeps in memory.
    pub fn value_bytes(&self) -> usize {
        let EventKind::Resource { requester: Requester::Key(states), .. } = &self.kind else { return 0 };
        // The name of a Redis key may be as large as a value.
        let of_name = states.0.key().name.as_str().len().saturating_sub(ResourceName::BYTES_MAX);
        of_name + states.0.states().into_iter().flatten().map(|key| key.value.as_bytes().len()).sum::<usize>()
    }
}
