//! Counts the usage of each policy limit: in total, and by namespace, client network and caller. Counts of zero are removed.

use crate::maps::NameTrie;
use crate::records::feature_level::FeatureLevel;
use crate::records::holding::{Holding, HoldingKind};
use crate::records::job::Job;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::outcome::{NamespaceBucket, OutcomeRecord};
use crate::records::request::{LeaseTerms, RequestRecord};
use crate::records::state_bytes::{self, OUTCOME_BYTES};
use crate::records::znode::Znode;
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use core::borrow::Borrow;
use kunci_types::{CallerName, ClientNetwork, ModeName, Namespace, Origin, ResourceName};

/// Whether a record is added to the store or removed from it.
#[derive(Clone, Copy)]
pub(super) enum Delta {
    In,
    Out,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Resources of current leases, for each [`ModeName`].
    pub(crate) held: [u64; ModeName::ALL.len()],
    pub(crate) keys: u64,
    pub(crate) keys_without_end: u64,
    /// Keys whose value has more than 1 KiB.
    pub(crate) large_values: u64,
    pub(crate) tagged_values: u64,
    /// Leases, keys, and resources that stay closed after a release. The last count too, because they take as much memory as a
    /// lease.
    pub(crate) leases: LockUsage,
    pub(crate) waiters: LockUsage,
    /// Sessions have no namespace.
    pub(crate) sessions: LockUsage,
    /// The bytes of current requests, delays, keys, znodes and jobs. A lease counts with its request.
    state: SharedUsage,
    /// The number of ended requests. Their bytes depend on the feature level.
    outcomes: SharedUsage,
    /// The number of remembered cancels whose request hasn't arrived. They are cheap for a client to flood, so they have their
    /// own limit and don't count in `outcomes`.
    cancels: SharedUsage,
}

/// Counts of leases, waiters or sessions. A lease or waiter with several resources counts once for each that it holds or needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LockUsage {
    pub(crate) total: u64,
    pub(crate) namespaces: NameTrie<Namespace, u64>,
    pub(crate) sources: BTreeMap<ClientNetwork, u64>,
    /// Only callers that authentication proved.
    pub(crate) callers: NameTrie<CallerName, u64>,
}

/// An amount that namespaces and networks share. A record of several resources counts for the namespace of the first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct SharedUsage {
    total: u64,
    namespaces: BTreeMap<NamespaceBucket, u64>,
    sources: BTreeMap<ClientNetwork, u64>,
}

/// Whose records are meant.
#[derive(Clone, Copy)]
pub(crate) enum UsageOf {
    All,
    Namespace(NamespaceBucket),
    Network(ClientNetwork),
}

/// All of a key that its usage depends on.
#[derive(PartialEq)]
pub(super) struct KeyUsage<'a> {
    name: &'a ResourceName,
    origin: &'a Origin,
    is_endless: bool,
    is_tagged: bool,
    value_bytes: u64,
}

impl<'a> KeyUsage<'a> {
    pub(super) fn of(KeyRecord { name, origin, end, value, .. }: &'a KeyRecord) -> Self {
        let (is_endless, is_tagged) = (*end == KeyEnd::Never, value.tag() != 0);
        Self { name, origin, is_endless, is_tagged, value_bytes: state_bytes::of_value(value) }
    }
}

impl Usage {
    /// What counts for the policy's `state_bytes_max`.
    pub(crate) fn state_bytes(&self, whose: UsageOf, feature_level: FeatureLevel) -> u64 {
        let networks = if let UsageOf::All = whose { self.outcomes.sources.len() as u64 } else { 0 };
        self.state.of(whose) + state_bytes::of_outcomes(self.outcomes.of(whose), networks, feature_level)
    }

    pub(crate) fn cancel_bytes(&self, whose: UsageOf) -> u64 {
        self.cancels.of(whose) * OUTCOME_BYTES
    }

    pub(super) fn holding(&mut self, holding: &Holding, delta: Delta) {
        let terms = &holding.terms;
        if holding.lease().is_none() {
            self.state.count_terms(terms, state_bytes::of_delay(terms), delta);
        }
        match holding.kind {
            HoldingKind::Lease(_) => {
                for _ in terms.locks.resources() {
                    delta.count(&mut self.held[terms.locks.mode().name() as usize]);
                }
            }
            HoldingKind::StaysClosed(_) => {}
            HoldingKind::LockDelay | HoldingKind::Pause(_) => return,
        }
        self.leases.count(terms, terms.address.map(ClientNetwork::of), delta);
    }

    pub(super) fn key(&mut self, key: &KeyUsage<'_>, delta: Delta) {
        delta.count(&mut self.keys);
        if key.is_endless {
            delta.count(&mut self.keys_without_end);
        }
        if key.is_tagged {
            delta.count(&mut self.tagged_values);
        }
        if key.value_bytes > 0 {
            delta.count(&mut self.large_values);
        }
        self.leases.count_namespace(key.name, delta);
        self.leases.count_origin(key.origin, delta);
        let source = key.origin.address.map(ClientNetwork::of);
        self.state.count(
            NamespaceBucket::of(key.name),
            source,
            state_bytes::of_key(key.name) + key.value_bytes,
            delta,
        );
    }

    pub(super) fn znode(&mut self, znode: &Znode, delta: Delta) {
        let source = znode.address.map(ClientNetwork::of);
        self.state.count(NamespaceBucket::of(&znode.name), source, state_bytes::of_znode(znode), delta);
    }

    pub(super) fn job(&mut self, job: &Job, delta: Delta) {
        self.state.count(NamespaceBucket::of(&job.name), job.source, state_bytes::of_job(job), delta);
    }

    pub(super) fn request(&mut self, record: &RequestRecord, delta: Delta) {
        let terms = record.terms();
        if let Some(waiter) = record.waiter() {
            let bytes = state_bytes::of_waiter(terms)
                + waiter.role.start().map_or(0, |start| state_bytes::of_start(start));
            self.state.count_terms(terms, bytes, delta);
            self.waiters.count(terms, terms.source, delta);
        } else {
            self.state.count_terms(terms, state_bytes::of_lease(terms), delta);
        }
    }

    pub(super) fn outcome(&mut self, outcome: &OutcomeRecord, delta: Delta) {
        let usage = if outcome.arguments.is_some() { &mut self.outcomes } else { &mut self.cancels };
        usage.count(outcome.namespace, outcome.source, 1, delta);
    }
}

impl LockUsage {
    fn count(&mut self, terms: &LeaseTerms, source: Option<ClientNetwork>, delta: Delta) {
        for resource in terms.counted_resources() {
            self.count_namespace(resource, delta);
            self.count_client(source, terms.request.proven_caller(), delta);
        }
    }

    fn count_namespace(&mut self, resource: &ResourceName, delta: Delta) {
        delta.count_name(&mut self.namespaces, resource.namespace_str(), || resource.namespace());
    }

    pub(super) fn count_origin(&mut self, origin: &Origin, delta: Delta) {
        let caller = origin.caller.as_ref().map(CallerName::as_str);
        self.count_client(origin.address.map(ClientNetwork::of), caller, delta);
    }

    fn count_client(&mut self, source: Option<ClientNetwork>, caller: Option<&str>, delta: Delta) {
        delta.count(&mut self.total);
        if let Some(source) = source {
            delta.count_key(&mut self.sources, source, 1);
        }
        if let Some(caller) = caller {
            delta.count_name(&mut self.callers, caller, || CallerName::from_log(caller));
        }
    }
}

impl SharedUsage {
    fn of(&self, whose: UsageOf) -> u64 {
        match whose {
            UsageOf::All => self.total,
            UsageOf::Namespace(bucket) => self.namespaces.get(&bucket).copied().unwrap_or(0),
            UsageOf::Network(network) => self.sources.get(&network).copied().unwrap_or(0),
        }
    }

    fn count_terms(&mut self, terms: &LeaseTerms, bytes: u64, delta: Delta) {
        self.count(NamespaceBucket::of(terms.locks.first()), terms.source, bytes, delta);
    }

    fn count(
        &mut self,
        namespace: NamespaceBucket,
        source: Option<ClientNetwork>,
        amount: u64,
        delta: Delta,
    ) {
        delta.count_by(&mut self.total, amount);
        delta.count_key(&mut self.namespaces, namespace, amount);
        if let Some(source) = source {
            delta.count_key(&mut self.sources, source, amount);
        }
    }
}

impl Delta {
    /// Puts an entry into a map, or takes it out.
    pub(super) fn set<K: Ord, V: Clone>(self, map: &mut BTreeMap<K, V>, key: K, value: &V) {
        match self {
            Self::In => map.insert(key, value.clone()),
            Self::Out => map.remove(&key),
        };
    }

    /// Puts an entry into the map of `owner`, or takes it out. No empty map is kept.
    pub(super) fn set_within<O: Ord, K: Ord, V: Clone>(
        self,
        maps: &mut BTreeMap<O, BTreeMap<K, V>>,
        owner: O,
        key: K,
        value: &V,
    ) {
        let mut entry = match maps.entry(owner) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(BTreeMap::new()),
        };
        self.set(entry.get_mut(), key, value);
        if entry.get().is_empty() {
            entry.remove();
        }
    }

    /// Puts an item into a set, or takes it out.
    pub(super) fn add<T: Ord>(self, set: &mut BTreeSet<T>, item: T) {
        match self {
            Self::In => set.insert(item),
            Self::Out => set.remove(&item),
        };
    }

    /// Counts one more or one less, and returns whether any is left.
    pub(super) fn count(self, count: &mut u64) -> bool {
        self.count_by(count, 1)
    }

    fn count_by(self, count: &mut u64, amount: u64) -> bool {
        match self {
            Self::In => *count += amount,
            Self::Out => *count -= amount,
        }
        *count > 0
    }

    fn count_key<K: Ord + Copy>(self, counts: &mut BTreeMap<K, u64>, key: K, amount: u64) {
        if !self.count_by(counts.entry(key).or_default(), amount) {
            counts.remove(&key);
        }
    }

    fn count_name<K: Borrow<str> + Clone>(
        self,
        counts: &mut NameTrie<K, u64>,
        name: &str,
        key: impl FnOnce() -> K,
    ) {
        if !counts.update(name, |count| self.count(count)) {
            counts.insert(key(), 1);
        }
    }
}
