//! Generates random entries with few names, sessions and callers, so that they conflict.
//!
//! Numbers are drawn near those of the model's state, so that compares succeed about as often as they fail.

use super::KeyModel;
use kunci_core::command::{
    Acquire, AskKeys, CloseResources, Command, Entry, ForceRelease, Handover, LeaseLasts, OpenResources,
    Provenance, RequestIdFrom, SetPolicy,
};
use kunci_core::key::{
    Compare, Compared, KeyLife, KeyOperation, KeyOrder, KeyRange, KeyRequest, KeySelection,
    LARGE_TRANSACTION_SIZE_MAX, Put, Relation, TRANSACTION_SIZE_MAX, Transaction, ValueTag,
};
use kunci_types::{
    Attempt, Caller, CallerName, ClosureId, ClusterPolicy, ClusterTime, KeyValue, LeaseId, LockDelay,
    LockMode, LockSet, Origin, Owner, Reason, RequestId, ResourceName, ResourceScope, Revision, SessionId,
    Ttl, ValueForm, Wait,
};
use std::slice::Iter;

/// A lock's name, three names under it as etcd clients use to queue, and an unrelated name.
pub(super) const NAMES: [&str; 5] = ["a", "a/1", "a/2", "a/3", "b"];
/// The name that closures are about.
pub(super) const CLOSABLE: usize = 1;
/// The caller that has the right to force.
pub(super) const MAY_FORCE: &str = "admin";
/// The callers that may only lock.
pub(super) const MAY_LOCK: [&str; 2] = ["x", "y"];

pub(super) fn name(number: usize) -> ResourceName {
    ResourceName::from_log(NAMES[number])
}

pub(super) fn origin(command: &Command) -> Origin {
    let caller = if let Command::Keys(asked) = command { asked.caller.clone() } else { None };
    Origin { caller, address: None }
}

/// Builds one entry from random bytes. A zero byte picks the first and simplest choice, as does running out of bytes.
pub(super) struct EntryDraw<'a> {
    pub(super) bytes: Iter<'a, u8>,
    pub(super) model: &'a KeyModel,
    /// Whether the policy allows only a few keys and leases. Then no request waits or has a lock-delay, since the tests in
    /// `reference.rs` cover those at a limit.
    pub(super) is_tight: bool,
    /// How many requests for leases there have been.
    pub(super) requests: &'a mut u64,
}

impl EntryDraw<'_> {
    fn below(&mut self, end: usize) -> usize {
        usize::from(self.bytes.next().copied().unwrap_or(0)) % end
    }

    fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }

    fn several<T>(&mut self, counts: &[usize], draw: fn(&mut Self) -> T) -> Vec<T> {
        (0..self.pick(counts)).map(|_| draw(self)).collect()
    }

    pub(super) fn entry(&mut self) -> Entry {
        let now = ClusterTime::from_ms(self.model.now + self.pick(&[0, 0, 0, 1, 99, 100, 400, 500, 1_000]));
        let commands = self.several(&[1, 1, 1, 2, 3, 0], Self::command);
        Entry {
            provenance: Provenance::new(None, commands.iter().map(origin).collect()),
            ..Entry::new(now, commands)
        }
    }

    fn command(&mut self) -> Command {
        let (id, scope) = (ClosureId::from_log("c"), ResourceScope::Resource(name(CLOSABLE)));
        let reason = Reason::from_log("why");
        let request = match self.below(40) {
            0..18 => KeyRequest::Transact(self.transaction()),
            18..22 => KeyRequest::BeginSession { id: self.session(), ttl: self.ttl() },
            22..25 => KeyRequest::KeepAlive(self.session()),
            25 => KeyRequest::EndSession(self.session()),
            26 => KeyRequest::ReadSession(self.session()),
            27 => KeyRequest::ListSessions,
            28..33 => return Command::Acquire(self.acquire()),
            33 => {
                let resource = self.name();
                let token = self.model.names.get(&resource).map_or(1, |key| key.token);
                let token = Revision::new(token).unwrap().token();
                return Command::ForceRelease(ForceRelease {
                    resource,
                    token,
                    reason,
                    handover: Handover::Now,
                });
            }
            34 => return Command::Close(CloseResources { id, scope, reason, close_for: None }),
            35 | 36 => return Command::Open(OpenResources::Closure { id, scope }),
            37 => return Command::TakeOver,
            _ => {
                let replaces = Revision::new(self.model.policy_revision).unwrap();
                let keys_without_end_max = self.pick(&[None, Some(0), Some(1), Some(3)]);
                return Command::SetPolicy(SetPolicy {
                    replaces,
                    policy: ClusterPolicy { keys_without_end_max, ..self.policy() },
                });
            }
        };
        let caller = self.pick(&[None, None, Some(MAY_LOCK[0]), Some(MAY_LOCK[1]), Some(MAY_FORCE)]);
        Command::Keys(AskKeys { caller: caller.map(CallerName::from_log), request })
    }

    fn policy(&mut self) -> ClusterPolicy {
        let usual = self.model.policy.clone();
        ClusterPolicy {
            key_life_ms_max: self.pick(&[5_000, 5_000, 2_000, 500]),
            key_hold_ms_max: self.pick(&[0, 0, 2_500]),
            keys_without_end: self.pick(&[false, false, true]),
            sessions_max: self.pick(&[9, 9, 2]),
            leases_per_namespace_max: if self.is_tight { self.pick(&[1, 2]) } else { 9 },
            ..usual
        }
    }

    fn acquire(&mut self) -> Acquire {
        *self.requests += 1;
        let number = *self.requests;
        // Waits are shorter than the 2 s after which a new leader detaches a waiter.
        let (wait_ms, delay_ms) =
            if self.is_tight { (0, 0) } else { (self.pick(&[0, 500, 1_900]), self.pick(&[0, 400])) };
        Acquire {
            locks: LockSet::one(self.name(), LockMode::Exclusive),
            caller: Caller::Proven(CallerName::from_log(MAY_FORCE)),
            owner: Owner::from_log(&format!("native-{number}")),
            request_id: RequestId::from_log(&number.to_string()),
            lasts: LeaseLasts::ForTtl,
            job: None,
            request_id_from: RequestIdFrom::Client,
            ttl: Some(Ttl::from_ms(self.pick(&[1_000, 2_000]))),
            wait: Wait::from_ms(wait_ms),
            lock_delay: LockDelay::from_ms(delay_ms),
            metadata: None,
            lease_id: LeaseId::from_bytes(u128::from(number).to_be_bytes()),
            attempt: Attempt::new(number),
            session: None,
        }
    }

    fn transaction(&mut self) -> Transaction {
        let mut compares = self.several(&[0, 0, 1, 1, 2], Self::compare);
        let (then, otherwise) =
            (self.several(&[1, 1, 2, 3, 4], Self::operation), self.several(&[0, 1, 2], Self::operation));
        if self.below(64) == 63 {
            let size = if self.below(8) == 7 { LARGE_TRANSACTION_SIZE_MAX } else { TRANSACTION_SIZE_MAX };
            let count = size - then.len() - otherwise.len() + self.below(2);
            compares = vec![self.compare(); count];
        }
        Transaction { owner: Owner::from_log(self.pick(&["redis:1", "etcd:2"])), compares, then, otherwise }
    }

    fn compare(&mut self) -> Compare {
        let name = self.name();
        let key = self.model.names.get(&name);
        let (token, changed, version) = key.map_or((0, 0, 0), |key| (key.token, key.changed, key.version));
        let with = match self.below(6) {
            0 => Compared::Created(self.near(token)),
            1 => Compared::Changed(self.near(changed)),
            2 => Compared::Version(self.near(version)),
            3 => Compared::Session(SessionId::new(self.below(3) as u64)),
            4 if let Some(key) = key => {
                Compared::Value(KeyValue::from_log(ValueForm::Plain, key.value.as_bytes()))
            }
            _ => Compared::Value(self.value()),
        };
        let relations =
            [Relation::Equal, Relation::Equal, Relation::NotEqual, Relation::Less, Relation::Greater];
        Compare { name, relation: self.pick(&relations), with }
    }

    fn near(&mut self, number: u64) -> u64 {
        self.pick(&[number, number, number + 1, number.saturating_sub(1)])
    }

    fn operation(&mut self) -> KeyOperation {
        match self.below(10) {
            0..5 => KeyOperation::Put(Put { name: self.name(), value: self.value(), life: self.life() }),
            5 | 6 => KeyOperation::Delete(self.selection()),
            _ => {
                let orders =
                    [KeyOrder::Name, KeyOrder::NameDescending, KeyOrder::OldestFirst, KeyOrder::NewestFirst];
                let token = self.model.names.get(&self.name()).map_or(0, |key| key.token);
                let (first, last) = self.pick(&[(0, u64::MAX), (0, u64::MAX), (0, token), (token, u64::MAX)]);
                let (order, limit) =
                    (self.pick(&orders), self.pick(&[None, None, Some(0), Some(1), Some(2)]));
                KeyOperation::Range(KeyRange { keys: self.selection(), created: first..=last, order, limit })
            }
        }
    }

    fn life(&mut self) -> KeyLife {
        match self.below(10) {
            0..4 => KeyLife::For(self.ttl()),
            4..7 => {
                // Usually pick a session that exists.
                let drawn = self.session();
                KeyLife::Session(self.model.sessions.range(drawn..).next().map_or(drawn, |(id, _)| *id))
            }
            _ => self.pick(&[KeyLife::Kept, KeyLife::Kept, KeyLife::Longest, KeyLife::Endless]),
        }
    }

    fn selection(&mut self) -> KeySelection {
        let prefix = self.pick(&["", "a", "a/"]).into();
        match self.below(4) {
            0 | 1 => KeySelection::One(self.name()),
            2 => KeySelection::OfEtcd(prefix),
            _ => KeySelection::WithoutSession(prefix),
        }
    }

    fn name(&mut self) -> ResourceName {
        name(self.below(NAMES.len()))
    }

    fn session(&mut self) -> SessionId {
        SessionId::new(self.pick(&[1, 2, u64::MAX])).unwrap()
    }

    fn ttl(&mut self) -> Ttl {
        Ttl::from_ms(self.pick(&[1_000, 2_000, 2_000, 3_000, 500, 100, 1, 0]))
    }

    fn value(&mut self) -> KeyValue {
        let form = self.pick(&[
            ValueForm::Plain,
            ValueForm::Plain,
            ValueForm::Plain,
            ValueForm::Hash,
            ValueForm::List,
        ]);
        let tag = self.pick(&[
            ValueTag::NONE,
            ValueTag::NONE,
            ValueTag::STATE,
            ValueTag::COUNTER,
            ValueTag::EXEMPT,
        ]);
        tag.on(KeyValue::from_log(form, self.pick(&[&b""[..], b"v", b"w", b"\xff\0"])))
    }
}
