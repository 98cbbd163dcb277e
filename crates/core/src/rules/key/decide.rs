//! Decides the result of a request about keys, without changing the table.
//!
//! Reads and log entries both use this code, so their errors and read-only answers can't differ.

use crate::records::countdown::Countdown;
use crate::records::feature_level::FeatureLevel;
use crate::records::key::record::{KeyEnd, KeyRecord, is_of_other};
use crate::records::key::tree::TreeRequest;
use crate::records::key::{
    KeyOperation, KeyRefusal, KeyReply, KeyRequest, KeySelection, OperationResult, Put, RANGE_NAMES_MAX,
    SESSION_KEYS_MAX, Transaction, TransactionOutcome, ValueTag,
};
use crate::records::obstacle::OverLimit;
use crate::records::session_record::{SessionKind, SessionRecord};
use crate::records::state_bytes;
use crate::records::time_of_day::TimeOfDay;
use crate::state::view::View;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use kunci_types::{AccessMode, AccessRight, CallerName, Origin, ResourceName, ResourceScope, SessionId, Ttl};

/// How far keys that only wake waiters may take the state beyond the policy's `state_bytes_max`.
const EXEMPT_BYTES_MAX: u64 = 16 << 20;

/// A request that isn't refused.
pub(crate) enum KeyDecision<'a> {
    /// It changes nothing, and has this answer.
    Unchanged(KeyReply),
    /// A branch of a transaction is to be carried out.
    Write(Branch<'a>),
    /// A session begins or is extended.
    PutSession(SessionRecord),
    EndSession(SessionId),
    TimeOfDay(TimeOfDay),
    /// Its calls depend on each other, so the tree decides them one by one.
    Tree(&'a TreeRequest),
}

/// Operations that can all be carried out.
pub(crate) struct Branch<'a> {
    pub(crate) transaction: &'a Transaction,
    pub(crate) succeeded: bool,
    pub(crate) operations: &'a [KeyOperation],
    /// The end that each put gives its key.
    pub(crate) ends: BTreeMap<&'a ResourceName, KeyEnd>,
}

type Decided<'a> = Result<KeyDecision<'a>, KeyRefusal>;

impl View<'_> {
    /// Decides a request from `origin`. The keys and sessions that it refers to must not be overdue.
    pub(crate) fn decide<'r>(&self, request: &'r KeyRequest, origin: &Origin) -> Decided<'r> {
        if self.awaited_import(request).is_some() {
            return Err(KeyRefusal::Importing);
        }
        if self.feature_level() >= FeatureLevel::HIDDEN_RECORDS {
            self.check_is_shown(request)?;
        }
        let caller = origin.caller.as_ref();
        let with_session = |id: &SessionId, decide: &dyn Fn(&SessionRecord) -> KeyDecision<'r>| {
            Ok(self.session_of(*id, caller).map_or(KeyDecision::Unchanged(KeyReply::UnknownSession), decide))
        };
        match request {
            KeyRequest::Transact(transaction) => self.decide_transaction(transaction, origin),
            KeyRequest::BeginSession { id, ttl } => self.begin_session(*id, *ttl, origin),
            KeyRequest::KeepAlive(id) => with_session(id, &|session| self.keep_alive(session)),
            KeyRequest::EndSession(id) => with_session(id, &|_| KeyDecision::EndSession(*id)),
            KeyRequest::ReadSession(id) => with_session(id, &|session| {
                let keys = self.store.keys_of(*id).cloned().collect();
                KeyDecision::Unchanged(KeyReply::Session(self.session_view(session, keys)))
            }),
            KeyRequest::Tree(request) => Ok(KeyDecision::Tree(request)),
            KeyRequest::TimeOfDay { wall_us } => {
                Ok(KeyDecision::TimeOfDay(TimeOfDay::after(self.head.time_of_day, self.now(), *wall_us)))
            }
            KeyRequest::ListSessions => {
                let sessions = self.store.records().etcd_sessions();
                let own = sessions.filter(|session| !is_of_other(&session.origin, caller));
                Ok(KeyDecision::Unchanged(KeyReply::Sessions(own.map(|session| session.id).collect())))
            }
        }
    }

    fn begin_session<'r>(&self, id: SessionId, ttl: Ttl, origin: &Origin) -> Decided<'r> {
        if self.store.session(id).is_some() {
            return Ok(KeyDecision::Unchanged(KeyReply::SessionExists));
        }
        self.check_room_for_session(origin).map_err(KeyRefusal::OverLimit)?;
        let (now, policy) = (self.now(), self.policy());
        let ttl = Ttl::from_ms(ttl.as_ms().max(policy.ttl_ms_min).min(policy.longest_key_life_ms(0)));
        let (countdown, kind) = (Countdown::start(now, ttl), SessionKind::Etcd);
        Ok(KeyDecision::PutSession(SessionRecord {
            id,
            countdown,
            began_at: now,
            origin: origin.clone(),
            kind,
        }))
    }

    fn keep_alive<'r>(&self, session: &SessionRecord) -> KeyDecision<'r> {
        let (now, ttl) = (self.now(), session.countdown.ttl);
        // A keep-alive near the policy's total-hold limit could give only a part of the TTL. etcd's protocol can't report that,
        // so the reply says that the session has ended.
        if session.countdown.is_last()
            || self.policy().check_key_hold(now.ms_since(session.began_at), ttl).is_err()
        {
            return KeyDecision::Unchanged(KeyReply::UnknownSession);
        }
        KeyDecision::PutSession(SessionRecord { countdown: Countdown::start(now, ttl), ..session.clone() })
    }

    fn decide_transaction<'r>(&self, transaction: &'r Transaction, origin: &Origin) -> Decided<'r> {
        if transaction.is_too_large(self.feature_level()) {
            return Err(KeyRefusal::TooLarge);
        }
        self.check_cell_of_keys(transaction)?;
        let succeeded = transaction.compares.iter().all(|compare| self.holds(compare));
        #[cfg(kunci_inject)]
        let succeeded = succeeded || crate::injected::is(crate::injected::Bug::CompareIgnored);
        let operations = if succeeded { &transaction.then } else { &transaction.otherwise };
        self.check_ranges(operations)?;
        let mut branch = Branch { transaction, succeeded, operations, ends: BTreeMap::new() };
        let (mut created, mut deleted, mut grown) = (Vec::new(), BTreeSet::new(), Vec::new());
        let mut endless = self.keys_without_end();
        for operation in operations {
            match operation {
                KeyOperation::Range(_) => {}
                KeyOperation::Delete(keys) => {
                    let scope = keys.scope();
                    if let Some(name) = branch.ends.keys().find(|name| scope.contains(name)) {
                        return Err(KeyRefusal::WrittenTwice((*name).clone()));
                    }
                    for key in self.selected(keys) {
                        self.check_write(key.name, key.record, origin.caller.as_ref())?;
                        key.record.map_or(Ok(()), |key| self.check_kept_key(key, None))?;
                        // Tokens compare faster than names.
                        deleted.insert((key.token, key.name));
                    }
                }
                KeyOperation::Put(put) => {
                    let (stored, caller) =
                        (self.store.key(&put.name).map(|key| &**key), origin.caller.as_ref());
                    let before = stored.filter(|key| !deleted.contains(&(key.token, &key.name)));
                    // A release may put a key that wakes waiters, and a drain must let it through.
                    if before.is_none_or(|key| key.value.form().is_signal()) && !put.value.form().is_signal()
                    {
                        self.check_cell_of_new_key(&put.name)?;
                    }
                    self.check_put(put, before, caller)?;
                    let Some(end) = self.end_of(put, before, caller, &mut endless)? else {
                        return Ok(KeyDecision::Unchanged(KeyReply::UnknownSession));
                    };
                    let end = before.map_or(Ok(end), |key| self.end_unless_forced(key, end))?;
                    if end.is_tied_to_cell(&put.value) && !before.is_some_and(KeyRecord::is_tied_to_cell) {
                        self.check_cell_of_tied_key(&put.name)?;
                    }
                    if branch.ends.insert(&put.name, end).is_some() {
                        return Err(KeyRefusal::WrittenTwice(put.name.clone()));
                    }
                    created.extend((stored.is_none() && !self.is_exempt(put)).then(|| put.name.clone()));
                    let more = state_bytes::of_value(&put.value)
                        .saturating_sub(stored.map_or(0, |key| state_bytes::of_value(&key.value)));
                    grown.extend((more > 0).then_some((&put.name, more)));
                }
            }
        }
        if branch.ends.is_empty() && deleted.is_empty() {
            let results = operations.iter().map(|operation| self.read_only(operation)).collect();
            return Ok(KeyDecision::Unchanged(KeyReply::Transacted(TransactionOutcome {
                succeeded,
                results,
            })));
        }
        self.check_room_for_keys(&created, &grown, origin).map_err(KeyRefusal::OverLimit)?;
        self.check_room_in_sessions(&branch).map_err(KeyRefusal::OverLimit)?;
        self.check_etcd_queues(&branch)?;
        Ok(KeyDecision::Write(branch))
    }

    /// The result of a range, or of a delete that finds no key.
    fn read_only(&self, operation: &KeyOperation) -> OperationResult {
        match operation {
            KeyOperation::Range(range) => self.range(range),
            KeyOperation::Put(_) | KeyOperation::Delete(_) => OperationResult { keys: Vec::new(), count: 0 },
        }
    }

    fn check_ranges(&self, operations: &[KeyOperation]) -> Result<(), KeyRefusal> {
        let selections = operations.iter().filter_map(KeyOperation::selection);
        let prefixes = selections.filter(|keys| !matches!(keys, KeySelection::One(_)));
        if self.count_names(prefixes, RANGE_NAMES_MAX) > RANGE_NAMES_MAX {
            return Err(KeyRefusal::RangeTooLarge);
        }
        Ok(())
    }

    /// Whether the caller may change or delete the key with this name. Refuses if the name has no key.
    fn check_write(
        &self,
        name: &ResourceName,
        key: Option<&KeyRecord>,
        caller: Option<&CallerName>,
    ) -> Result<(), KeyRefusal> {
        let key = key.filter(|key| !key.is_znode());
        self.check_owner(key.ok_or_else(|| self.blocked(name))?, caller)
    }

    /// Whether a key is the caller's, or the caller may force it.
    pub(crate) fn check_owner(&self, key: &KeyRecord, caller: Option<&CallerName>) -> Result<(), KeyRefusal> {
        let name = &key.name;
        let is_own = !is_of_other(&key.origin, caller) || key.is_shared();
        // Only the table knows who owns the key, so it checks the access rules itself.
        let may_force = |caller| {
            self.access.rule_for(caller, AccessRight::Force, &ResourceScope::Resource(name.clone())).is_some()
        };
        if is_own || self.access.mode() == AccessMode::Trial || caller.is_some_and(may_force) {
            return Ok(());
        }
        Err(KeyRefusal::OthersKey(name.clone()))
    }

    /// Whether a key may be put. `before` is the key that it changes; with none it is created.
    fn check_put(
        &self,
        put: &Put,
        before: Option<&KeyRecord>,
        caller: Option<&CallerName>,
    ) -> Result<(), KeyRefusal> {
        let name = &put.name;
        match before {
            Some(key) => {
                self.check_write(name, before, caller)?;
                self.check_kept_key(key, Some(&put.value))
            }
            None if self.has_room_for_key(name) => self.check_queue_is_open(put),
            None if self.is_exempt(put) && self.is_free_for_key(name) => Ok(()),
            None => Err(self.blocked(name)),
        }
    }

    /// Whether a put may create its key under a closure and beyond the limits, so that no release or extension fails.
    fn is_exempt(&self, put: &Put) -> bool {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::ClosureStopsRelease) {
            return false;
        }
        ValueTag::of(&put.value).has(ValueTag::EXEMPT)
            && self.feature_level() >= FeatureLevel::TIME_OF_DAY
            && self.state_bytes() < self.policy().state_bytes_max.saturating_add(EXEMPT_BYTES_MAX)
    }

    pub(crate) fn blocked(&self, name: &ResourceName) -> KeyRefusal {
        KeyRefusal::Blocked { resource: name.clone(), by: self.obstacle(name) }
    }

    fn check_room_in_sessions(&self, branch: &Branch<'_>) -> Result<(), OverLimit> {
        let mut counts = BTreeMap::new();
        for (name, end) in &branch.ends {
            let KeyEnd::Session(id) = *end else { continue };
            let count = counts.entry(id).or_insert_with(|| self.store.keys_of(id).len());
            *count += usize::from(self.store.key(name).and_then(|key| key.session()) != Some(id));
            if *count > SESSION_KEYS_MAX {
                return Err(OverLimit::KeysOfSession { max: SESSION_KEYS_MAX as u64 });
            }
        }
        Ok(())
    }
}
