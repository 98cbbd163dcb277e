//! The indexes of native sessions, and of their leases and waiters.

use super::usage::Delta;
use crate::records::holding::Holding;
use crate::records::request::{LeaseTerms, Waiter};
use crate::records::session_record::NativeSession;
use alloc::collections::{BTreeMap, BTreeSet};
use core::ops::Bound::{self, Excluded, Unbounded};
use kunci_types::{FencingToken, ResourceName, Revision, SecretHash, SessionId};
use triomphe::Arc;

/// The sessions that have each hash. Two have the same secret only after a merge. `None` only begins a search.
type ByHash = BTreeSet<(SecretHash, Option<SessionId>)>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SessionIndex {
    ids: BTreeSet<SessionId>,
    /// Only sessions that haven't ended.
    by_secret: ByHash,
    /// Only sessions that haven't ended.
    by_guard: ByHash,
    /// The current leases of each session that has any, each with its first resource.
    leases: BTreeMap<SessionId, BTreeMap<FencingToken, ResourceName>>,
    /// The waiters of each session that has any, by place.
    waiters: BTreeMap<SessionId, BTreeMap<Revision, Arc<LeaseTerms>>>,
    pub(crate) lease_count: u64,
}

impl SessionIndex {
    pub(super) fn session(&mut self, id: SessionId, native: &NativeSession, delta: Delta) {
        delta.add(&mut self.ids, id);
        if native.ending.is_some() {
            return;
        }
        for (sessions, hash) in
            [(&mut self.by_secret, Some(native.secret)), (&mut self.by_guard, native.guard)]
        {
            let Some(hash) = hash else { continue };
            delta.add(sessions, (hash, Some(id)));
        }
    }

    pub(super) fn holding(&mut self, holding: &Holding, delta: Delta) {
        let Some(id) = holding.session() else { return };
        delta.count(&mut self.lease_count);
        delta.set_within(&mut self.leases, id, holding.token, holding.terms.locks.first());
    }

    pub(super) fn waiter(&mut self, waiter: &Waiter, delta: Delta) {
        if let Some(id) = waiter.terms.session {
            delta.set_within(&mut self.waiters, id, waiter.place, &waiter.terms);
        }
    }

    pub(crate) fn session_count(&self) -> usize {
        self.ids.len()
    }

    pub(crate) fn ids_after(&self, after: Option<SessionId>) -> impl Iterator<Item = SessionId> {
        self.ids.range(from(after)).copied()
    }

    pub(crate) fn with_secret(&self, secret: SecretHash) -> Option<SessionId> {
        with_hash(&self.by_secret, secret).next()
    }

    pub(crate) fn with_guard(&self, guard: SecretHash) -> impl Iterator<Item = SessionId> {
        with_hash(&self.by_guard, guard)
    }

    pub(crate) fn leases_of(
        &self,
        id: SessionId,
        after: Option<FencingToken>,
    ) -> impl Iterator<Item = (FencingToken, &ResourceName)> {
        let leases = self.leases.get(&id).into_iter().flat_map(move |leases| leases.range(from(after)));
        leases.map(|(token, resource)| (*token, resource))
    }

    pub(crate) fn waiters_of(&self, id: SessionId) -> impl Iterator<Item = &Arc<LeaseTerms>> {
        self.waiters.get(&id).into_iter().flat_map(BTreeMap::values)
    }

    /// How many leases and how many waiters a session has.
    pub(crate) fn counts_of(&self, id: SessionId) -> (usize, usize) {
        (self.leases.get(&id).map_or(0, BTreeMap::len), self.waiters.get(&id).map_or(0, BTreeMap::len))
    }
}

fn with_hash(sessions: &ByHash, hash: SecretHash) -> impl Iterator<Item = SessionId> {
    sessions.range((hash, None)..).map_while(move |(own, id)| id.filter(|_| *own == hash))
}

fn from<T>(after: Option<T>) -> (Bound<T>, Bound<T>) {
    (after.map_or(Unbounded, Excluded), Unbounded)
}
