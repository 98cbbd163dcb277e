//! Reads of native sessions, and of the leases in them.

use crate::records::holding::{Holding, Holdings};
use crate::records::session::SessionClaim;
use crate::state::table::LockTable;
use crate::state::view::View;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use kunci_types::{
    ClusterTime, FencingToken, Origin, Owner, ResourceName, SecretHash, SessionFault, SessionId, Ttl,
};

/// A native session as shown to operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeSessionView {
    pub id: SessionId,
    /// The name that its client gave.
    pub owner: Owner,
    /// Who began it.
    pub origin: Origin,
    /// How long it lasts after each keep.
    pub ttl: Ttl,
    /// How long it lasts now, in ms; 0 while its leases are being ended.
    pub remaining_ms: u64,
    /// How long ago it began, in ms.
    pub age_ms: u64,
    /// How many leases it has.
    pub lease_count: u64,
    /// How many of its requests wait.
    pub waiter_count: u64,
    /// The guard with which a guardian may end it.
    pub guard: Option<SecretHash>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionLease {
    pub token: FencingToken,
    /// Its resource; of several, the first in order of name.
    pub resource: ResourceName,
}

impl View<'_> {
    /// The native session with this id.
    pub fn session(&self, id: SessionId) -> Option<NativeSessionView> {
        let (session, native) = self.native_session(id)?;
        let (lease_count, waiter_count) = self.store.index().sessions.counts_of(id);
        Some(NativeSessionView {
            id,
            owner: native.owner.clone(),
            origin: session.origin.clone(),
            ttl: session.countdown.ttl,
            remaining_ms: session.countdown.end(&self.head).ms_since(self.now()),
            age_ms: self.now().ms_since(session.began_at),
            lease_count: (lease_count + self.store.records().moved_leases_of(id, None).count()) as u64,
            waiter_count: waiter_count as u64,
            guard: native.guard,
        })
    }

    /// The native sessions whose ids come after `after`, in that order; at most `limit`.
    pub fn sessions(&self, after: Option<SessionId>, limit: usize) -> Vec<NativeSessionView> {
        self.store.index().sessions.ids_after(after).filter_map(|id| self.session(id)).take(limit).collect()
    }

    /// As [`Self::sessions`], but only those that have a lease on `resource`, here or in another cell.
    pub fn sessions_of(
        &self,
        resource: &ResourceName,
        after: Option<SessionId>,
        limit: usize,
    ) -> Vec<NativeSessionView> {
        let holdings = self.store.holdings(resource).into_iter().flat_map(Holdings::iter);
        let moved = self.store.records().moved_leases.into_iter();
        let moved = moved.filter(|(_, lease)| lease.resource == *resource).map(|((id, _), _)| *id);
        let ids: BTreeSet<_> =
            holdings.filter_map(Holding::session).chain(moved).filter(|id| Some(*id) > after).collect();
        ids.into_iter().filter_map(|id| self.session(id)).take(limit).collect()
    }
}

impl LockTable {
    /// The leases of a session whose tokens are larger than `after`, in that order; at most `limit`.
    pub fn session_leases(
        &self,
        id: SessionId,
        after: Option<FencingToken>,
        limit: usize,
    ) -> Vec<SessionLease> {
        let leases = self.store.index().sessions.leases_of(id, after).take(limit);
        let moved = self.store.records().moved_leases_of(id, after).take(limit);
        let mut all: Vec<_> = leases.chain(moved.map(|lease| (lease.token, &lease.resource))).collect();
        all.sort_by_key(|(token, _)| *token);
        all.into_iter()
            .take(limit)
            .map(|(token, resource)| SessionLease { token, resource: resource.clone() })
            .collect()
    }

    /// Checks that a session is the caller's.
    ///
    /// # Errors
    /// When it has ended, has another secret, or isn't known.
    pub fn check_session(&self, claim: &SessionClaim) -> Result<(), SessionFault> {
        self.claimed(claim).map(drop)
    }

    /// Whether a native session has this id, and hasn't ended.
    pub fn is_session_open(&self, id: SessionId) -> bool {
        self.native_session(id).is_some_and(|(_, native)| native.ending.is_none())
    }

    /// Whether a session has leases or waiters in this cell.
    pub fn has_own_requests(&self, id: SessionId) -> bool {
        self.store.index().sessions.counts_of(id) != (0, 0)
    }

    /// When the native session with this id ends, unless it is kept.
    pub fn session_end(&self, id: SessionId) -> Option<ClusterTime> {
        self.native_session(id).map(|(session, _)| session.countdown.end(&self.head))
    }

    /// The TTL of the native session with this id.
    pub fn session_ttl(&self, id: SessionId) -> Option<Ttl> {
        self.native_session(id).map(|(session, _)| session.countdown.ttl)
    }

    /// How many native sessions there are.
    pub fn native_session_count(&self) -> u64 {
        self.store.index().sessions.session_count() as u64
    }

    /// How many leases belong to a session.
    pub fn session_lease_count(&self) -> u64 {
        self.store.index().sessions.lease_count
    }

    /// When a holding ends unless it is extended. For a lease in a session that is the earlier of the two ends.
    pub(crate) fn end_of_holding(&self, holding: &Holding) -> ClusterTime {
        let of_session = holding.session().map(|id| self.session_in_use(id).0.countdown.end(&self.head));
        of_session.map_or(holding.until, |end| end.min(holding.until))
    }

    /// The TTL of a current lease, or of its session.
    pub(crate) fn ttl_of_lease(&self, holding: &Holding) -> Ttl {
        holding.session().map_or(holding.current().ttl, |id| self.session_in_use(id).0.countdown.ttl)
    }
}
