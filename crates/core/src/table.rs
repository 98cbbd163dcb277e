//! The lock table: all state, and the one function that changes it.
//!
//! Owns: the order in which an entry takes effect. Never: what a command does (see `apply`).

use crate::access::AccessState;
use crate::apply::take_over::PendingGrace;
use crate::command::{Command, Entry};
use crate::due::{DUE_PER_ENTRY_MAX, ReturnPeriod};
use crate::effects::Effects;
use crate::hash_trie::HashTrie;
use crate::index::Index;
use crate::invariants::broken;
use crate::lease::{Holding, Lease};
use crate::reply::{AppliedEntry, LeaseEnd, Placed, Reply};
use crate::request::{RequestKey, RequestRecord};
use alloc::sync::Arc;
use alloc::vec::Vec;
use immutable_chunkmap::map::MapM;
use kunci_types::{ClusterTime, FencingToken, Origin, Policy, ResourceName, Revision};

/// The feature level of this release: it knows every command up to it.
pub const FEATURE_LEVEL: u32 = 1;

/// All locks, queues and remembered requests of a cluster.
///
/// # Guarantee
/// Equal entries applied in equal order to equal tables give equal tables, answers and snapshot bytes, on
/// every machine. Invariants are checked after every command on what it touched; a broken one panics, since
/// a replica whose state can't be trusted must stop.
#[derive(Clone, Debug)]
pub struct LockTable {
    pub(crate) state: TableState,
    pub(crate) index: Index,
    /// [`DUE_PER_ENTRY_MAX`], but for tests.
    pub(crate) due_max: usize,
    /// `None`, but for tests: see [`LockTable::set_forced_end`].
    pub(crate) forced_end: Option<(FencingToken, LeaseEnd)>,
}

/// The state that can't be derived: the content of a snapshot. A clone shares all parts that aren't changed later.
#[derive(Clone, Debug)]
pub(crate) struct TableState {
    pub(crate) head: Head,
    pub(crate) access: AccessState,
    pub(crate) holdings: MapM<ResourceName, Arc<Holding>>,
    pub(crate) requests: HashTrie<RequestKey, Arc<RequestRecord>>,
}

/// The state's single values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) feature_level: u32,
    pub(crate) now: ClusterTime,
    pub(crate) revision: Revision,
    /// How many takeovers there have been.
    pub(crate) term: u64,
    /// Set from a takeover until all waiters of earlier terms came back or were detached.
    pub(crate) return_period: Option<ReturnPeriod>,
    /// Set from a takeover until all leases have their grace.
    pub(crate) pending_grace: Option<PendingGrace>,
    pub(crate) policy: Policy,
    pub(crate) policy_revision: Revision,
}

impl Default for LockTable {
    fn default() -> Self {
        Self::new()
    }
}

impl LockTable {
    /// The table of a new cluster: no lock, revision 0, the default policy.
    pub fn new() -> Self {
        let head = Head {
            feature_level: FEATURE_LEVEL,
            now: ClusterTime::START,
            revision: Revision::ZERO,
            term: 0,
            return_period: None,
            pending_grace: None,
            policy: Policy::default(),
            policy_revision: Revision::ZERO,
        };
        let state = TableState {
            head,
            access: AccessState::default(),
            holdings: MapM::new(),
            requests: HashTrie::default(),
        };
        Self::of(state, Index::default())
    }

    pub(crate) fn of(state: TableState, index: Index) -> Self {
        Self { state, index, due_max: DUE_PER_ENTRY_MAX, forced_end: None }
    }

    /// Limits the changes that time makes in one entry to `due_max` instead of [`DUE_PER_ENTRY_MAX`], so that a test
    /// reaches the limit with a few locks. The limit isn't in snapshots.
    pub fn set_due_max(&mut self, due_max: usize) {
        self.due_max = due_max;
    }

    /// Makes a forced release of the lease with this token end it as `how`, so that a test can have one lease expire
    /// while the others go on. The last call counts. It isn't in snapshots, so it is only for a table without replicas.
    pub fn set_forced_end(&mut self, token: FencingToken, how: LeaseEnd) {
        self.forced_end = Some((token, how));
    }

    /// Applies one entry whole.
    ///
    /// In this order: renewals and the beginning of a term, so that a renewal is never beaten by the expiry that it
    /// came to prevent; then the changes that are due by time, up to [`DUE_PER_ENTRY_MAX`]; then the other commands as
    /// they arrived.
    pub fn apply(&mut self, entry: &Entry) -> AppliedEntry {
        self.state.head.now = self.state.head.now.max(entry.now);
        let mut effects = Effects::of(entry.commands.len());
        let mut replies: Vec<Option<Placed<Reply>>> = Vec::new();
        replies.resize_with(entry.commands.len(), || None);
        for ((at, command), reply) in entry.commands.iter().enumerate().zip(&mut replies) {
            if comes_before_time(command) {
                *reply = Some(self.step(&mut effects, command, entry.provenance.origin(at)));
            }
        }
        self.apply_due(&mut effects);
        let is_behind = self.is_behind();
        for ((at, command), reply) in entry.commands.iter().enumerate().zip(&mut replies) {
            if reply.is_none() {
                if is_behind {
                    self.catch_up_for(&mut effects, command);
                }
                *reply = Some(self.step(&mut effects, command, entry.provenance.origin(at)));
            }
        }
        AppliedEntry {
            replies: replies.into_iter().flatten().collect(),
            answers: effects.answers,
            events: effects.events,
            marks: effects.marks,
            steps: effects.steps,
            spans: effects.spans,
            late_renewals: effects.late_renewals,
        }
    }

    fn step(&mut self, effects: &mut Effects, command: &Command, origin: &Origin) -> Placed<Reply> {
        effects.step();
        let reply = self.execute(effects, command, origin);
        effects.placed(reply, self.state.head.revision)
    }

    /// The next instant at which time alone changes something; `None` while nothing is pending.
    pub fn next_deadline(&self) -> Option<ClusterTime> {
        let index = &self.index;
        let wait = index.waits.first_key_value().map(|((at, _), _)| *at);
        let holding = index.holdings.first().map(|(at, _)| *at);
        let forget = index.ended.first().map(|(at, _)| at.plus_ms(self.state.head.policy.retry_window_ms));
        let return_period = self.state.head.return_period.map(|return_period| return_period.until);
        let pending_grace = self.state.head.pending_grace.as_ref().map(|pending_grace| pending_grace.since);
        let access_token = self.state.access.next_end().map(|(at, _)| at);
        [wait, holding, forget, return_period, pending_grace, access_token].into_iter().flatten().min()
    }

    /// Who may do what.
    pub fn access(&self) -> &AccessState {
        &self.state.access
    }

    /// The level that decides which commands may be proposed.
    pub fn feature_level(&self) -> u32 {
        self.state.head.feature_level
    }

    /// Whether a request is remembered: it waits, was granted, or ended within the retry window.
    pub fn remembers(&self, request: &RequestKey) -> bool {
        self.request(request).is_some()
    }

    /// The cluster time of the last applied entry.
    pub fn now(&self) -> ClusterTime {
        self.state.head.now
    }

    pub(crate) fn lease(&self, resource: &ResourceName) -> Option<&Lease> {
        match &**self.state.holdings.get(resource)? {
            Holding::Held(lease) => Some(lease),
            Holding::Closed { .. } => None,
        }
    }

    pub(crate) fn lease_mut(&mut self, resource: &ResourceName) -> Option<&mut Lease> {
        match Arc::make_mut(self.state.holdings.get_mut_cow(resource)?) {
            Holding::Held(lease) => Some(lease),
            Holding::Closed { .. } => None,
        }
    }

    pub(crate) fn request(&self, request: &RequestKey) -> Option<&RequestRecord> {
        self.state.requests.get(request).map(|record| &**record)
    }

    pub(crate) fn request_mut(&mut self, request: &RequestKey) -> &mut RequestRecord {
        match self.state.requests.get_mut(request) {
            Some(record) => Arc::make_mut(record),
            None => broken("I5: a request that is queued or granted has no record"),
        }
    }

    /// Remembers a request that isn't remembered yet.
    pub(crate) fn insert_request(&mut self, key: RequestKey, request: RequestRecord) {
        self.index.count_one(request.counted_for(&key), request.counted());
        self.state.requests.insert(key, Arc::new(request));
    }

    /// Forgets a request, and returns what was remembered of it.
    pub(crate) fn remove_request(&mut self, key: &RequestKey) -> Option<Arc<RequestRecord>> {
        let request = self.state.requests.remove(key)?;
        self.index.count_one_less(request.counted_for(key), request.counted());
        Some(request)
    }

    /// Moves the end of the lease or lock-delay on `resource`.
    pub(crate) fn move_holding(&mut self, resource: &ResourceName, from: ClusterTime, to: ClusterTime) {
        if from != to {
            self.index.holdings.remove(&(from, resource.clone()));
            self.index.holdings.insert((to, resource.clone()));
        }
    }
}

fn comes_before_time(command: &Command) -> bool {
    match command {
        Command::Renew(_) | Command::TakeOver => true,
        Command::Acquire(_)
        | Command::Release(_)
        | Command::Cancel(_)
        | Command::Detach(_)
        | Command::Abandon(_)
        | Command::ForceRelease(_)
        | Command::SetPolicy(_)
        | Command::RaiseRevision(_)
        | Command::RaiseFeatureLevel(_)
        | Command::ChangeAccess(_) => false,
    }
}
