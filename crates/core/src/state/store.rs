//! The store of all holdings, keys, sessions and requests, with their indexes.
//!
//! Only this module changes them. Each kind of record has one `set_…` function, which removes the old record from the indexes and
//! adds the new one, so the indexes always match the records. `remove_keys` does the same for many keys.
//!
//! A holding is a lease, or the delay that keeps its resources closed afterwards. An outcome is the record of an ended request;
//! outcomes are removed only by age.

mod deadlines;
mod index;
mod jobs;
mod key_index;
mod outcome_index;
mod queue_index;
mod session_index;
mod slots;
mod tree_index;
pub(crate) mod usage;

use crate::broken::broken;
use crate::maps::{NameTrie, SharedVec};
use crate::records::holding::{Holding, Holdings};
use crate::records::job::Job;
use crate::records::key::record::KeyRecord;
use crate::records::migration::MovedLease;
use crate::records::occupants::Occupants;
use crate::records::outcome::{OutcomeQueue, OutcomeRecord};
use crate::records::request::{RequestRecord, Waiter};
use crate::records::request_key::RequestKey;
use crate::records::session_record::{SessionKind, SessionRecord};
use crate::records::znode::{Znode, ZnodeChange, Znodes, parent_of};
use alloc::boxed::Box;
use alloc::collections::btree_set;
use alloc::vec::Vec;
use core::ops::Bound;
use immutable_chunkmap::map::MapS;
use index::Index;
use kunci_types::{
    Caller, ClusterTime, FencingToken, LeaseId, LockSet, RequestId, ResourceName, Revision, SessionId,
};
use outcome_index::OutcomeIndex;
use slots::Slots;
use triomphe::Arc;
use usage::Delta;

pub(crate) use outcome_index::OutcomeKey;
pub(crate) use queue_index::Queue;

/// Up to this number of outcomes, their index fits in the CPU caches.
const OUTCOMES_CACHED_MAX: usize = 8_192;

/// Records and indexes. Other modules can only read them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordStore {
    records: StoredRecords,
    slots: Slots,
    index: Index,
    outcome_index: OutcomeIndex,
    /// See [`Self::frozen`].
    is_frozen: bool,
}

/// The part of the store that is in a snapshot. A clone shares all parts that aren't changed later.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredRecords {
    resources: SharedVec<(ResourceName, Occupants)>,
    /// The slots of `resources` in order of name, for lists and snapshots.
    names: NameTrie<ResourceName, u32>,
    pub(crate) sessions: MapS<SessionId, SessionRecord>,
    pub(crate) moved_leases: MapS<(SessionId, FencingToken), MovedLease>,
    pub(crate) requests: SharedVec<RequestRecord>,
    pub(crate) outcomes: OutcomeQueue,
    pub(crate) znodes: Znodes,
    jobs: NameTrie<ResourceName, Arc<Job>>,
}

/// What is to be remembered of a request.
pub(crate) enum RequestState {
    /// It waits or holds.
    Current(RequestRecord),
    /// It has ended, and its retries get the same answer during the retry window.
    Ended(OutcomeRecord),
    /// It has ended, and nobody can ask for it again.
    Forgotten,
}

impl RecordStore {
    /// Adds, replaces or removes the holding with `token`, on all resources of `locks`.
    pub(crate) fn set_holding(&mut self, locks: &LockSet, token: FencingToken, new: Option<&Holding>) {
        let mut old = None;
        for resource in locks.resources() {
            if let Some(slot) = self.slot_of_resource(resource) {
                let (_, Occupants::Leases(holdings)) = self.records.resources.at_mut(slot) else {
                    broken("I1: a lease is set where a key is")
                };
                if !holdings.set(token, new, &mut old) {
                    self.remove_resource(slot);
                    self.index.queues.set_leased(resource, false);
                }
            } else if let Some(new) = new {
                self.add_resource(resource, Occupants::Leases(Holdings::with_one(new.clone())));
                self.index.queues.set_leased(resource, locks.mode().is_exclusive());
            }
            #[cfg(kunci_inject)]
            if crate::injected::is(crate::injected::Bug::SeveralInPart) {
                break;
            }
        }
        self.index.replace_holding(old.as_ref(), new);
    }

    /// Adds, replaces or removes the key with this name.
    pub(crate) fn set_key(&mut self, name: &ResourceName, new: Option<&Arc<KeyRecord>>) {
        if let Some(slot) = self.slot_of_resource(name) {
            let (_, Occupants::Key(old)) = self.records.resources.at_mut(slot) else {
                broken("I1: a key is set where a lease is")
            };
            self.index.replace_key(Some(old), new);
            match new {
                Some(new) => old.clone_from(new),
                None => self.remove_resource(slot),
            }
        } else if let Some(new) = new {
            self.add_resource(name, Occupants::Key(new.clone()));
            self.index.replace_key(None, Some(new));
        }
    }

    /// Creates, replaces or deletes a znode at a revision and a time, and updates its parent.
    pub(crate) fn edit_znode(&mut self, change: ZnodeChange, znode: Znode, at: (Revision, ClusterTime)) {
        self.records.znodes.edit(change, znode, at, |old, new| self.index.replace_znode(old, new));
    }

    pub(crate) fn delete_znode(&mut self, name: &ResourceName, at: (Revision, ClusterTime)) {
        let znode = self.records.znodes.get(name.as_str()).cloned();
        self.edit_znode(
            ZnodeChange::Deleted,
            znode.unwrap_or_else(|| broken("I11: a znode ends that isn't there")),
            at,
        );
    }

    /// Adds a znode as it was stored, and leaves its parent as it is.
    pub(crate) fn restore_znode(&mut self, znode: Znode) {
        let name = znode.name.clone();
        self.index.replace_znode(self.records.znodes.get(name.as_str()), Some(&znode));
        self.records.znodes.set(name.as_str(), Some(znode));
    }

    /// Adds, replaces or removes a session.
    pub(crate) fn set_session(&mut self, id: SessionId, new: Option<SessionRecord>) {
        self.index.replace_session(self.records.sessions.get(&id), new.as_ref());
        match new {
            Some(new) => {
                self.records.sessions.insert_cow(id, new);
            }
            None => {
                // Invariant I10: a key's session must exist, or nothing would ever end the key.
                assert!(self.keys_of(id).len() == 0, "I10: session {id} ends before its keys");
                assert!(
                    self.index.sessions.counts_of(id) == (0, 0),
                    "I10: session {id} ends before its requests"
                );
                self.records.sessions.remove_cow(&id);
            }
        }
    }

    pub(crate) fn put_moved_lease(&mut self, session: SessionId, lease: MovedLease) {
        self.records.moved_leases.insert_cow((session, lease.token), lease);
    }

    /// Returns whether the session had it.
    pub(crate) fn remove_moved_lease(&mut self, session: SessionId, token: FencingToken) -> bool {
        self.records.moved_leases.remove_cow(&(session, token)).is_some()
    }

    /// Sets what is remembered of a request that hasn't ended before.
    pub(crate) fn set_request(&mut self, request: &RequestKey, state: RequestState) {
        let (old, slot) = match state {
            RequestState::Current(record) => {
                let (slot, old) = self.put_request(request, record);
                (old, Some(slot))
            }
            RequestState::Ended(outcome) => {
                self.push_outcome(outcome);
                (self.remove_request(request), None)
            }
            RequestState::Forgotten => (self.remove_request(request), None),
        };
        let is_leased = |resource: &ResourceName| self.records.is_leased(resource);
        if let Some(old) = old {
            self.index.request(&old, Delta::Out, is_leased);
        }
        if let Some(slot) = slot {
            self.index.request(self.records.requests.at(slot), Delta::In, is_leased);
        }
    }

    /// Adds an outcome without removing a current request, as a restore or a merge needs.
    pub(crate) fn push_outcome(&mut self, outcome: OutcomeRecord) {
        let number = self.records.outcomes.push(outcome);
        self.outcome_index.add_newest(&outcome, number, self.records.outcomes.len());
        self.index.usage.outcome(&outcome, Delta::In);
    }

    /// For an injected bug: counts one lease too many against the request's caller.
    #[cfg(kunci_inject)]
    pub(crate) fn count_again(&mut self, request: &RequestKey) {
        let (callers, Some(name)) = (&mut self.index.usage.leases.callers, request.proven_caller()) else {
            return;
        };
        callers.insert(kunci_types::CallerName::from_log(name), callers.get(name).unwrap_or(&0) + 1);
    }

    /// Forgets the oldest outcome.
    pub(crate) fn pop_outcome(&mut self) {
        if let Some((number, outcome)) = self.records.outcomes.pop() {
            self.outcome_index.remove_oldest(number, self.records.outcomes.len());
            self.index.usage.outcome(&outcome, Delta::Out);
        }
    }
}

impl RecordStore {
    /// Builds a store from a snapshot's records, without their outcomes.
    pub(crate) fn without_outcomes(records: &StoredRecords) -> Self {
        let records = StoredRecords { outcomes: OutcomeQueue::default(), ..records.clone() };
        let (slots, index) = (Slots::of(&records), records.derive_index());
        Self { records, slots, index, ..Self::default() }
    }

    /// A copy for reading keys and these znodes. Indexes can't be shared, so it finds keys in the trie of names.
    pub(crate) fn frozen<'a>(&self, znodes: impl Iterator<Item = &'a ResourceName>) -> Self {
        let mut frozen = Self { records: self.records.clone(), is_frozen: true, ..Self::default() };
        let parents = znodes.flat_map(|name| [name.as_str(), parent_of(name.as_str())]);
        for (parent, gates) in parents.filter_map(|parent| self.index.tree.gates.get_key_value(parent)) {
            frozen.index.tree.gates.entry(parent.clone()).or_insert_with(|| gates.clone());
        }
        frozen
    }

    /// The keys of etcd clients under a prefix, in order of name.
    pub(crate) fn etcd_keys<'a>(
        &'a self,
        prefix: &'a str,
    ) -> Box<dyn Iterator<Item = &'a Arc<KeyRecord>> + 'a> {
        let is_under = move |name: &ResourceName| name.as_str().starts_with(prefix);
        if self.is_frozen {
            let names = self.records.occupied_from(prefix).take_while(move |(name, _)| is_under(name));
            return Box::new(
                names.filter_map(|(_, occupants)| occupants.key()).filter(|key| key.is_of_etcd()),
            );
        }
        let keys = self.index.keys.of_etcd.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        Box::new(keys.take_while(move |(name, _)| is_under(name)).map(|(_, key)| key))
    }

    /// Whether the indexes are those that the records derive; O(n log n).
    pub(crate) fn is_consistent(&self) -> bool {
        self.are_slots_consistent()
            && self.index == self.records.derive_index()
            && self.outcome_index.is_of(&self.records.outcomes)
    }

    pub(crate) fn records(&self) -> &StoredRecords {
        &self.records
    }

    pub(crate) fn index(&self) -> &Index {
        &self.index
    }

    pub(crate) fn occupants(&self, resource: &ResourceName) -> Option<&Occupants> {
        Some(&self.records.resources.at(self.slot_of_resource(resource)?).1)
    }

    pub(crate) fn key(&self, name: &ResourceName) -> Option<&Arc<KeyRecord>> {
        self.occupants(name)?.key()
    }

    /// What keeps a new lease from a resource, and is shown as its holder: its occupants, or else its oldest ephemeral child.
    pub(crate) fn shown_occupants(&self, resource: &ResourceName) -> Option<&Occupants> {
        self.occupants(resource).or_else(|| self.occupants(&self.oldest_ephemeral_child(resource)?.name))
    }

    /// The key among [`Self::shown_occupants`].
    pub(crate) fn holding_key(&self, resource: &ResourceName) -> Option<&Arc<KeyRecord>> {
        self.shown_occupants(resource)?.key()
    }

    pub(crate) fn oldest_ephemeral_child(&self, name: &ResourceName) -> Option<&Arc<KeyRecord>> {
        self.key(self.index.tree.ephemeral_children.get(name)?.values().next()?)
    }

    pub(crate) fn session(&self, id: SessionId) -> Option<&SessionRecord> {
        self.records.sessions.get(&id)
    }

    pub(crate) fn etcd_session(&self, id: SessionId) -> Option<&SessionRecord> {
        self.session(id).filter(|session| session.kind == SessionKind::Etcd)
    }

    /// The names of a session's keys, in their order.
    pub(crate) fn keys_of(&self, id: SessionId) -> btree_set::Iter<'_, ResourceName> {
        self.index.keys.of_session.get(&id).map(|names| names.iter()).unwrap_or_default()
    }

    pub(crate) fn holdings(&self, resource: &ResourceName) -> Option<&Holdings> {
        self.occupants(resource)?.holdings()
    }

    pub(crate) fn holding(&self, resource: &ResourceName, token: FencingToken) -> Option<&Holding> {
        self.holdings(resource)?.get(token)
    }

    /// The current lease of `resource` that has this token.
    pub(crate) fn lease(&self, resource: &ResourceName, token: FencingToken) -> Option<&Holding> {
        self.holding(resource, token).filter(|holding| holding.lease().is_some())
    }

    /// The current lease of `resource` that has this id.
    pub(crate) fn lease_by_id(&self, resource: &ResourceName, id: LeaseId) -> Option<&Holding> {
        let holdings = self.holdings(resource)?;
        let oldest =
            Some(holdings.oldest()).filter(|oldest| oldest.terms.lease_id == id && oldest.lease().is_some());
        oldest.or_else(|| {
            let with_id = (id, Revision::ZERO.token())..=(id, Revision::MAX.token());
            self.index.joint_leases.range(with_id).find_map(|(_, token)| holdings.get(*token))
        })
    }

    /// The current lease of a request.
    pub(crate) fn lease_of(&self, request: &RequestKey) -> Option<&Holding> {
        match self.request(request)? {
            RequestRecord::Granted { terms, token } => self.lease(terms.locks.first(), *token),
            RequestRecord::Waiting(_) => None,
        }
    }

    pub(crate) fn request(&self, request: &RequestKey) -> Option<&RequestRecord> {
        Some(self.records.requests.at(self.slot_of_request(request)?))
    }

    pub(crate) fn waiter(&self, request: &RequestKey) -> Option<&Waiter> {
        self.request(request)?.waiter()
    }

    pub(crate) fn outcome(&self, request: &RequestKey) -> Option<OutcomeRecord> {
        self.outcomes(OutcomeKey::Request(request.digest())).max_by_key(OutcomeRecord::recency)
    }

    /// Prefetches the memory that [`RecordStore::outcome`] will search for up to [`READ_AHEAD`](crate::maps::READ_AHEAD)
    /// requests, so that the cache misses overlap. It changes no answer.
    pub(crate) fn read_ahead<'a>(&self, requests: impl Iterator<Item = (&'a Caller, &'a RequestId)>) {
        if self.records.outcomes.len() > OUTCOMES_CACHED_MAX {
            self.outcome_index.touch_requests(requests.map(|(caller, id)| RequestKey::tag_of(caller, id)));
        }
    }

    pub(crate) fn outcomes(&self, key: OutcomeKey) -> impl Iterator<Item = OutcomeRecord> {
        self.outcome_index.find(&self.records.outcomes, key)
    }

    pub(crate) fn queue(&self, resource: &ResourceName) -> Option<Queue<'_>> {
        self.index.queues.get(resource.as_str())
    }

    pub(crate) fn queue_length(&self, resource: &ResourceName) -> u64 {
        self.queue(resource).map_or(0, Queue::length)
    }
}

impl StoredRecords {
    /// The resources whose names are `from` or later, in order, with what occupies them.
    pub(crate) fn occupied_from(
        &self,
        from: &str,
    ) -> impl Iterator<Item = (&ResourceName, &Occupants)> + use<'_> {
        self.names.iter_from(from).map(|(name, slot)| (name, &self.resources.at(*slot).1))
    }

    /// Whether a resource has an exclusive lease or delay.
    fn is_leased(&self, resource: &ResourceName) -> bool {
        let holdings =
            self.names.get(resource.as_str()).and_then(|slot| self.resources.at(*slot).1.holdings());
        holdings.is_some_and(|holdings| holdings.mode().is_exclusive())
    }

    /// Every waiter, in the order of their requests.
    pub(crate) fn all_waiters(&self) -> Vec<&Waiter> {
        let mut waiters: Vec<_> = self.requests.iter().filter_map(|(_, record)| record.waiter()).collect();
        waiters.sort_by_cached_key(|waiter| waiter.terms.request.clone());
        waiters
    }

    /// Every holding once, in order of its first resource and its token.
    pub(crate) fn all_holdings(&self) -> impl Iterator<Item = &Holding> {
        self.leased().flat_map(|(resource, holdings)| {
            holdings.iter().filter(move |holding| holding.terms.locks.first() == resource)
        })
    }

    /// Every resource that has a lease or a delay, in order of name.
    pub(crate) fn leased(&self) -> impl Iterator<Item = (&ResourceName, &Holdings)> {
        self.occupied_from("").filter_map(|(resource, occupants)| Some((resource, occupants.holdings()?)))
    }

    /// The sessions of the etcd protocol, in order of id.
    pub(crate) fn etcd_sessions(&self) -> impl Iterator<Item = &SessionRecord> {
        self.all_sessions().filter(|session| session.kind == SessionKind::Etcd)
    }

    /// The native sessions, in order of id.
    pub(crate) fn native_sessions(&self) -> impl Iterator<Item = &SessionRecord> {
        self.all_sessions().filter(|session| session.native().is_some())
    }

    /// The sessions of ZooKeeper clients, in order of id.
    pub(crate) fn tree_sessions(&self) -> impl Iterator<Item = &SessionRecord> {
        self.all_sessions().filter(|session| session.of_tree().is_some())
    }

    /// The map's iterator is large, so it is boxed.
    fn all_sessions(&self) -> impl Iterator<Item = &SessionRecord> {
        Box::new(self.sessions.into_iter().map(|(_, session)| session))
    }

    /// The moved leases of a session whose tokens are larger than `after`, in that order.
    pub(crate) fn moved_leases_of(
        &self,
        id: SessionId,
        after: Option<FencingToken>,
    ) -> impl Iterator<Item = &MovedLease> {
        let from = Bound::Excluded((id, after.unwrap_or(Revision::ZERO.token())));
        // The map's iterator is large, so it is made only if needed.
        let all = (self.moved_leases.len() > 0)
            .then(|| Box::new(self.moved_leases.range((from, Bound::Unbounded))));
        all.into_iter().flatten().take_while(move |((own, _), _)| *own == id).map(|(_, lease)| lease)
    }

    /// Every key, in order of name.
    pub(crate) fn all_keys(&self) -> impl Iterator<Item = &KeyRecord> {
        self.occupied_from("").filter_map(|(_, occupants)| occupants.key().map(|key| &**key))
    }

    fn derive_index(&self) -> Index {
        let mut index = Index::default();
        self.all_holdings().for_each(|holding| index.replace_holding(None, Some(holding)));
        let keys = self.occupied_from("").filter_map(|(_, occupants)| occupants.key());
        keys.for_each(|key| index.replace_key(None, Some(key)));
        self.all_sessions().for_each(|session| index.replace_session(None, Some(session)));
        self.znodes.written().for_each(|znode| index.replace_znode(None, Some(znode)));
        self.jobs_from("").for_each(|job| index.job(job, Delta::In));
        self.requests
            .iter()
            .for_each(|(_, record)| index.request(record, Delta::In, |name| self.is_leased(name)));
        self.outcomes.iter().for_each(|outcome| index.usage.outcome(&outcome, Delta::In));
        index
    }
}
