//! Requests about keys and sessions in the reference model.

use super::history::MAY_FORCE;
use super::{KeyModel, NaiveEnd, NaiveKey, NaiveReply, NaiveSession, NaiveTimer};
use kunci_core::command::AskKeys;
use kunci_core::key::{
    Compare, Compared, KeyLife, KeyOperation, KeyOrder, KeyRange, KeyReply, KeyRequest, KeySelection,
    LARGE_TRANSACTION_SIZE_MAX, OperationResult, Put, Relation, SessionView, Transaction, TransactionOutcome,
    ValueTag,
};
use kunci_types::{CallerName, EventName, KeyValue, Owner, ResourceName, SessionId, Ttl};
use std::collections::BTreeSet;

/// One branch while it is carried out on a copy of the model.
struct NaiveBranch<'a> {
    model: KeyModel,
    caller: Option<&'a CallerName>,
    owner: &'a Owner,
    put: Vec<ResourceName>,
    deleted: Vec<ResourceName>,
    /// The keys that it has created past closures and limits.
    exempt: Vec<ResourceName>,
    /// The keys without an end before the branch, and those that it has added. Room that it frees is for later transactions.
    endless: BTreeSet<ResourceName>,
    faults: Vec<String>,
}

/// Whether a selection has this key, or this lease.
pub(super) fn selects(keys: &KeySelection, key: &NaiveKey) -> bool {
    let is_under = |prefix: &str| key.lease.is_none() && key.name.as_str().starts_with(prefix);
    match keys {
        KeySelection::One(name) => key.name == *name,
        KeySelection::OfEtcd(prefix) => {
            let is_without_lease = matches!(key.end, NaiveEnd::Never) && key.value.tag() == 0;
            is_under(prefix) && (key.session().is_some() || is_without_lease)
        }
        KeySelection::WithoutSession(prefix) => is_under(prefix) && key.session().is_none(),
    }
}

fn differ(one: Option<&CallerName>, other: Option<&CallerName>) -> bool {
    one.is_some() && other.is_some() && one != other
}

fn fault(word: &str) -> NaiveReply {
    Err(vec![word.to_owned()])
}

impl KeyModel {
    pub(super) fn ask(&mut self, AskKeys { caller, request }: &AskKeys) -> NaiveReply {
        let caller = caller.as_ref();
        match *request {
            KeyRequest::Transact(ref transaction) => self.transact(transaction, caller),
            KeyRequest::BeginSession { id, ttl } => self.begin_session(id, ttl, caller),
            KeyRequest::Tree(_) => unreachable!("these histories have no znodes"),
            KeyRequest::TimeOfDay { .. } => unreachable!("these histories read no time of day"),
            KeyRequest::ListSessions => Ok(KeyReply::Sessions(
                self.sessions.keys().copied().filter(|id| self.knows(*id, caller)).collect(),
            )),
            KeyRequest::KeepAlive(id) | KeyRequest::EndSession(id) | KeyRequest::ReadSession(id)
                if !self.knows(id, caller) =>
            {
                fault("UnknownSession")
            }
            KeyRequest::KeepAlive(id) => {
                let NaiveSession { timer, since, .. } = self.sessions[&id];
                if timer.ttl > self.hold_left(since) {
                    return fault("UnknownSession");
                }
                self.sessions.get_mut(&id).unwrap().timer = NaiveTimer::start(self.now, timer.ttl);
                Ok(self.session_reply(id, Vec::new()))
            }
            KeyRequest::EndSession(id) => {
                self.end_session(id, EventName::Released);
                Ok(KeyReply::SessionEnded)
            }
            KeyRequest::ReadSession(id) => Ok(self.session_reply(id, self.keys_of(id))),
        }
    }

    fn knows(&self, id: SessionId, caller: Option<&CallerName>) -> bool {
        self.sessions.get(&id).is_some_and(|session| !differ(session.caller.as_ref(), caller))
    }

    /// How much longer the policy lets a key or session last that began at `since`.
    fn hold_left(&self, since: u64) -> u64 {
        match self.policy.key_hold_ms_max {
            0 => u64::MAX,
            max => (since + max).saturating_sub(self.now),
        }
    }

    fn longest_life(&self, since: u64) -> u64 {
        self.policy.key_life_ms_max.min(self.hold_left(since))
    }

    fn session_reply(&self, id: SessionId, keys: Vec<ResourceName>) -> KeyReply {
        let timer = self.sessions[&id].timer;
        KeyReply::Session(SessionView {
            ttl: Ttl::from_ms(timer.ttl),
            remaining_ms: timer.end - self.now,
            keys,
        })
    }

    fn begin_session(&mut self, id: SessionId, ttl: Ttl, caller: Option<&CallerName>) -> NaiveReply {
        if self.sessions.contains_key(&id) {
            return fault("SessionExists");
        }
        // A caller may have as many sessions as remain free for all others.
        let own =
            self.sessions.values().filter(|session| caller.is_some() && session.caller.as_ref() == caller);
        if (own.count() + self.sessions.len()) as u64 >= self.policy.sessions_max {
            return fault("OverLimit Sessions");
        }
        let ttl = ttl.as_ms().max(self.policy.ttl_ms_min).min(self.longest_life(self.now));
        let timer = NaiveTimer::start(self.now, ttl);
        self.sessions.insert(id, NaiveSession { timer, since: self.now, caller: caller.cloned() });
        Ok(self.session_reply(id, Vec::new()))
    }

    fn transact(&mut self, transaction: &Transaction, caller: Option<&CallerName>) -> NaiveReply {
        let Transaction { owner, compares, then, otherwise } = transaction;
        // No drawn transaction has so many puts that the smaller limit applies.
        if compares.len() + then.len() + otherwise.len() > LARGE_TRANSACTION_SIZE_MAX {
            return fault("TooLarge");
        }
        let succeeded = compares.iter().all(|compare| self.holds(compare));
        let (put, deleted, exempt, faults) = Default::default();
        let endless = self.names.values().filter(|key| matches!(key.end, NaiveEnd::Never));
        let endless = endless.map(|key| key.name.clone()).collect();
        let mut branch =
            NaiveBranch { model: self.clone(), caller, owner, put, deleted, exempt, endless, faults };
        let operations = if succeeded { then } else { otherwise };
        let results = operations.iter().map(|operation| branch.operate(operation)).collect();
        if !branch.faults.is_empty() {
            return Err(branch.faults);
        }
        *self = branch.model;
        branch.deleted.iter().for_each(|name| self.hand_on(name));
        Ok(KeyReply::Transacted(TransactionOutcome { succeeded, results }))
    }

    fn holds(&self, Compare { name, relation, with }: &Compare) -> bool {
        let key = self.names.get(name);
        let order = match with {
            Compared::Created(given) => key.map_or(0, |key| key.token).cmp(given),
            Compared::Changed(given) => key.map_or(0, |key| key.changed).cmp(given),
            Compared::Version(given) => key.map_or(0, |key| key.version).cmp(given),
            Compared::Session(given) => key
                .and_then(NaiveKey::session)
                .map_or(0, SessionId::get)
                .cmp(&given.map_or(0, SessionId::get)),
            Compared::Value(given) => match key {
                Some(key) => (key.value.as_bytes(), key.value.form()).cmp(&(given.as_bytes(), given.form())),
                None => return false,
            },
        };
        match relation {
            Relation::Equal => order.is_eq(),
            Relation::NotEqual => order.is_ne(),
            Relation::Less => order.is_lt(),
            Relation::Greater => order.is_gt(),
        }
    }

    fn read(&self, KeyRange { keys, created, order, limit }: &KeyRange) -> OperationResult {
        let found = self.names.values().filter(|key| selects(keys, key) && created.contains(&key.token));
        let mut keys: Vec<_> = found.map(|key| self.view(key)).collect();
        if matches!(order, KeyOrder::OldestFirst | KeyOrder::NewestFirst) {
            keys.sort_by_key(|key| key.token);
        }
        if matches!(order, KeyOrder::NameDescending | KeyOrder::NewestFirst) {
            keys.reverse();
        }
        let count = keys.len() as u64;
        keys.truncate(limit.unwrap_or(count) as usize);
        OperationResult { keys, count }
    }
}

impl NaiveBranch<'_> {
    fn operate(&mut self, operation: &KeyOperation) -> OperationResult {
        match operation {
            KeyOperation::Range(range) => self.model.read(range),
            KeyOperation::Put(put) => {
                let before = self.model.read(&KeyRange::of(KeySelection::One(put.name.clone())));
                self.check_write(&put.name);
                self.put(put);
                before
            }
            KeyOperation::Delete(keys) => {
                let before = self.model.read(&KeyRange::of(keys.clone()));
                // As in etcd, a delete conflicts with an earlier put if its range covers the name, even if it wouldn't find the
                // key.
                let twice = self.put.iter().filter(|name| keys.scope().contains(name));
                self.faults.extend(twice.map(|name| format!("WrittenTwice {name}")));
                for key in &before.keys {
                    self.check_write(&key.name);
                    self.model.end(&key.name, EventName::Released);
                    self.deleted.push(key.name.clone());
                }
                before
            }
        }
    }

    fn check_write(&mut self, name: &ResourceName) {
        if self.put.contains(name) {
            self.faults.push(format!("WrittenTwice {name}"));
        }
        let Some(key) = self.model.names.get(name) else { return };
        if key.lease.is_some() {
            self.faults.push(format!("Blocked {name} {}", self.model.obstacle(name).unwrap()));
        }
        let may_force = self.caller.is_some_and(|caller| caller.as_str() == MAY_FORCE);
        let is_shared = key.value.form().is_signal() || ValueTag::of(&key.value).has(ValueTag::COUNTER);
        if differ(key.caller.as_ref(), self.caller) && !may_force && !is_shared {
            self.faults.push(format!("OthersKey {name}"));
        }
    }

    fn put(&mut self, Put { name, value, life }: &Put) {
        self.put.push(name.clone());
        let before = self.model.names.get(name).cloned();
        if before.is_none() {
            let is_exempt = ValueTag::of(value).has(ValueTag::EXEMPT);
            let is_awaited = self.model.waiters.iter().any(|(acquire, _)| acquire.locks.first() == name);
            let is_free =
                self.deleted.contains(name) || !(is_awaited || self.model.delays.contains_key(name));
            let obstacle = self.model.obstacle(name).filter(|_| !(is_exempt && is_free));
            self.faults.extend(obstacle.map(|by| format!("Blocked {name} {by}")));
            let is_full = !is_exempt && !self.model.has_room(name, &self.deleted, &self.exempt);
            self.exempt.extend(is_exempt.then(|| name.clone()));
            self.faults.extend(is_full.then(|| "OverLimit LeasesOfNamespace".to_owned()));
        }
        let end = self.end(name, value, *life, before.as_ref()).unwrap_or_else(|word| {
            self.faults.push(word.to_owned());
            NaiveEnd::Never
        });
        let changed = self.model.revision + 1;
        let new = NaiveKey {
            name: name.clone(),
            value: value.clone(),
            token: changed,
            changed,
            version: 1,
            end,
            since: self.model.now,
            owner: self.owner.clone(),
            caller: self.caller.cloned(),
            lease: None,
        };
        let (event, after) = match before.clone() {
            None => (EventName::Granted, new),
            Some(old) => (
                EventName::Changed,
                NaiveKey { value: new.value, changed, version: old.version + 1, end, ..old },
            ),
        };
        self.model.names.insert(name.clone(), after.clone());
        self.model.happened(event, [before, Some(after)]);
    }

    fn end(
        &mut self,
        name: &ResourceName,
        value: &KeyValue,
        life: KeyLife,
        before: Option<&NaiveKey>,
    ) -> Result<NaiveEnd, &'static str> {
        let model = &self.model;
        let longest = model.longest_life(before.map_or(model.now, |key| key.since));
        let max = if model.policy.key_hold_ms_max == 0 { model.keys_without_end_max } else { 0 };
        let share = if life == KeyLife::Endless {
            max
        } else {
            max.div_ceil(2) * u64::from(ValueTag::of(value).has(ValueTag::STATE))
        };
        let has_room = self.endless.contains(name) || (self.endless.len() as u64) < share;
        let is_endless_allowed =
            (model.policy.keys_without_end || has_room) && model.policy.key_hold_ms_max == 0;
        let lasting = |ttl| {
            let timer = NaiveTimer::start(model.now, ttl);
            (1..=longest).contains(&ttl).then_some(NaiveEnd::Time(timer)).ok_or("OutOfPolicy")
        };
        match (life, before) {
            (KeyLife::For(ttl), _) => lasting(ttl.as_ms()),
            (KeyLife::Session(id), _) if model.knows(id, self.caller) => Ok(NaiveEnd::Session(id)),
            (KeyLife::Session(_), _) => Err("UnknownSession"),
            (KeyLife::Kept, Some(key)) => Ok(key.end),
            _ if is_endless_allowed => {
                self.endless.insert(name.clone());
                Ok(NaiveEnd::Never)
            }
            (KeyLife::Endless, _)
                if value.form().is_signal() && ValueTag::of(value).has(ValueTag::EXEMPT) =>
            {
                Ok(NaiveEnd::Never)
            }
            (KeyLife::Endless, _) => Err(if max == 0 { "Endless" } else { "TooManyEndless" }),
            (KeyLife::Kept | KeyLife::Longest, _) => lasting(longest),
        }
    }
}
