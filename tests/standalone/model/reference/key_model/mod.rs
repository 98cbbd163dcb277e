//! A reference model of keys, sessions and transactions. It is deliberately naive, and written from their documentation.
//!
//! It has only the parts of leases that keys interact with: exclusive leases, their waiters and delays, and closures. It shares
//! no code with the lock table except the types of commands and answers.

mod etcd_queue;
mod history;
mod requests;
mod tests;

use kunci_core::command::{Acquire, Command, Entry, OpenResources};
use kunci_core::key::{KeyReply, KeyView, ViewOf};
use kunci_types::{
    CallerName, ClusterPolicy, EventName, KeyValue, Owner, ResourceName, Revision, SessionId, ValueForm, Wait,
};
use std::collections::{BTreeMap, BTreeSet};

/// All names, sessions and queues.
#[derive(Clone, Default)]
struct KeyModel {
    now: u64,
    revision: u64,
    policy: ClusterPolicy,
    keys_without_end_max: u64,
    policy_revision: u64,
    names: BTreeMap<ResourceName, NaiveKey>,
    sessions: BTreeMap<SessionId, NaiveSession>,
    /// When each lock-delay ends, and the token of the lease that left it.
    delays: BTreeMap<ResourceName, (u64, u64)>,
    closed: BTreeSet<ResourceName>,
    /// Each waiter with the end of its wait, in order of arrival.
    waiters: Vec<(Acquire, u64)>,
    events: Vec<NaiveEvent>,
}

/// A key, or a lease as a key.
#[derive(Clone, Debug)]
struct NaiveKey {
    name: ResourceName,
    value: KeyValue,
    token: u64,
    changed: u64,
    version: u64,
    end: NaiveEnd,
    since: u64,
    owner: Owner,
    caller: Option<CallerName>,
    /// The request, if it is a lease.
    lease: Option<Acquire>,
}

#[derive(Clone, Copy, Debug)]
enum NaiveEnd {
    Time(NaiveTimer),
    Session(SessionId),
    Never,
}

#[derive(Clone, Copy, Debug)]
struct NaiveTimer {
    ttl: u64,
    /// When it ends without a failover grace.
    own_end: u64,
    end: u64,
}

#[derive(Clone)]
struct NaiveSession {
    timer: NaiveTimer,
    since: u64,
    caller: Option<CallerName>,
}

/// An event, with the states before and after it where it is about a key or a lease.
#[derive(Clone, Debug)]
struct NaiveEvent {
    revision: u64,
    name: EventName,
    states: [Option<NaiveKey>; 2],
}

/// A reply to a request about keys, or the name of each error that applies. The documentation doesn't rank the errors.
type NaiveReply = Result<KeyReply, Vec<String>>;

impl NaiveTimer {
    fn start(now: u64, ttl: u64) -> Self {
        Self { ttl, own_end: now + ttl, end: now + ttl }
    }

    /// The deadline by which it is ordered among the keys or sessions that one entry ends. Its failover grace counts only if an
    /// earlier entry was applied after `own_end`.
    fn turn(self, last_entry_at: u64) -> u64 {
        if last_entry_at < self.own_end { self.own_end } else { self.end }
    }
}

impl NaiveKey {
    fn session(&self) -> Option<SessionId> {
        if let NaiveEnd::Session(id) = self.end { Some(id) } else { None }
    }

    fn view(&self, remaining_ms: Option<u64>) -> KeyView {
        KeyView {
            name: self.name.clone(),
            value: self.value.clone(),
            token: Revision::new(self.token).unwrap().token(),
            changed: Revision::new(self.changed).unwrap(),
            version: self.version,
            session: self.session(),
            remaining_ms,
            of: if self.lease.is_some() { ViewOf::Lease } else { ViewOf::Key },
        }
    }
}

impl KeyModel {
    /// The reply to each request about keys, by its place among the commands, and the revision after it.
    fn apply(&mut self, entry: &Entry) -> BTreeMap<usize, (NaiveReply, u64)> {
        let before = std::mem::replace(&mut self.now, entry.now.as_ms());
        let mut replies = BTreeMap::new();
        for is_early in [true, false] {
            for (at, command) in entry.commands.iter().enumerate() {
                if (command.is_renewal() || *command == Command::TakeOver) != is_early {
                    continue;
                }
                match command {
                    Command::Keys(asked) => {
                        replies.insert(at, (self.ask_beside_queue(asked), self.revision));
                    }
                    Command::TakeOver => self.take_over(before),
                    other => self.carry_out(other),
                }
            }
            if is_early {
                self.pass_time(before);
            }
        }
        replies
    }

    fn carry_out(&mut self, command: &Command) {
        match command {
            Command::Acquire(acquire) => {
                if self.obstacle_to_lease(acquire.locks.first()).is_none() {
                    if self.has_room(acquire.locks.first(), &[], &[]) {
                        self.grant(acquire);
                    }
                } else if let Wait::UpToMs(ms) = acquire.wait {
                    self.waiters.push((acquire.clone(), self.now + ms));
                    self.happened(EventName::Queued, [None, None]);
                }
            }
            Command::ForceRelease(force)
                if self.names.get(&force.resource).is_some_and(|key| key.token == force.token.get()) =>
            {
                self.end(&force.resource, EventName::Forced);
                self.hand_on(&force.resource);
                self.hand_on_queued_lock();
            }
            Command::Close(_) => {
                self.closed.insert(history::name(history::CLOSABLE));
                self.happened(EventName::Closed, [None, None]);
            }
            Command::Open(OpenResources::Closure { .. }) => {
                if let Some(name) = self.closed.pop_first() {
                    self.happened(EventName::Opened, [None, None]);
                    self.hand_on(&name);
                }
            }
            Command::SetPolicy(set) if set.replaces.get() == self.policy_revision => {
                self.happened(EventName::PolicyChanged, [None, None]);
                (self.policy, self.policy_revision) = (set.policy.clone(), self.revision);
                self.keys_without_end_max =
                    set.policy.keys_without_end_max.unwrap_or(self.keys_without_end_max);
            }
            _ => {}
        }
    }

    /// Applies the failover grace of a new leader. Each timer gets it once: a lease at the first takeover that extends it, a key
    /// or a session from the last takeover before its own time is over.
    fn take_over(&mut self, last_entry_at: u64) {
        let of_names = self.names.values_mut().filter_map(|key| match &mut key.end {
            NaiveEnd::Time(timer) if key.lease.is_none() || timer.end == timer.own_end => Some(timer),
            _ => None,
        });
        for timer in of_names.chain(self.sessions.values_mut().map(|session| &mut session.timer)) {
            if last_entry_at < timer.own_end {
                timer.end = timer.end.max(self.now + timer.ttl.min(self.policy.failover_grace_ms));
            }
        }
    }

    fn pass_time(&mut self, last_entry_at: u64) {
        let now = self.now;
        for _ in 0..self.waiters.extract_if(.., |(_, until)| *until <= now).count() {
            self.happened(EventName::TimedOut, [None, None]);
        }
        loop {
            let ends = self.names.values().filter_map(|key| match key.end {
                NaiveEnd::Time(timer) if timer.end <= now => {
                    let at = if key.lease.is_some() { timer.end } else { timer.turn(last_entry_at) };
                    Some(((at, key.token), key.name.clone()))
                }
                _ => None,
            });
            let delays = self.delays.iter().map(|(name, end)| (*end, name.clone()));
            let Some((_, name)) = ends.chain(delays).filter(|((at, _), _)| *at <= now).min() else { break };
            if self.delays.remove(&name).is_none() {
                self.end(&name, EventName::Expired);
            }
            self.hand_on(&name);
        }
        let sessions = self.sessions.iter().filter(|(_, session)| session.timer.end <= now);
        for (_, id) in
            sessions.map(|(id, session)| (session.timer.turn(last_entry_at), *id)).collect::<BTreeSet<_>>()
        {
            self.end_session(id, EventName::Expired);
        }
    }

    fn end_session(&mut self, id: SessionId, how: EventName) {
        let names = self.keys_of(id);
        names.iter().for_each(|name| self.end(name, how));
        self.sessions.remove(&id);
        names.iter().for_each(|name| self.hand_on(name));
        self.hand_on_queued_lock();
    }

    fn keys_of(&self, id: SessionId) -> Vec<ResourceName> {
        self.names.values().filter(|key| key.session() == Some(id)).map(|key| key.name.clone()).collect()
    }

    fn end(&mut self, name: &ResourceName, how: EventName) {
        let key = self.names.remove(name).unwrap();
        let delay_ms = key.lease.as_ref().map_or(0, |lease| lease.lock_delay.as_ms());
        if delay_ms > 0 {
            self.delays.insert(name.clone(), (self.now + delay_ms, key.token));
        }
        self.happened(how, [Some(key), None]);
    }

    /// What keeps a name from being taken, as the first word of an `Obstacle`. Nobody waits for a free name, but a lease may wait for
    /// the keys that queue for it.
    fn obstacle(&self, name: &ResourceName) -> Option<&'static str> {
        let all = [
            (self.closed.contains(name), "Closed"),
            (self.names.contains_key(name), "Held"),
            (self.delays.contains_key(name), "LockDelay"),
            (!self.sessions_in_queue(name).is_empty() && self.is_awaited(name), "Held"),
        ];
        all.into_iter().find(|(applies, _)| *applies).map(|(_, word)| word)
    }

    /// Keys count as leases. Those that the same transaction has deleted still count, and its new exempt ones don't yet.
    fn has_room(&self, name: &ResourceName, deleted: &[ResourceName], exempt: &[ResourceName]) -> bool {
        let names: BTreeSet<_> =
            self.names.keys().filter(|own| !exempt.contains(own)).chain(deleted).collect();
        let beside = names.iter().filter(|other| other.namespace_str() == name.namespace_str());
        names.contains(name) || (beside.count() as u64) < self.policy.leases_per_namespace_max
    }

    fn hand_on(&mut self, name: &ResourceName) {
        let first = self.waiters.iter().position(|(acquire, _)| acquire.locks.first() == name);
        if let Some(first) = first.filter(|_| self.obstacle_to_lease(name).is_none()) {
            let (acquire, _) = self.waiters.remove(first);
            self.grant(&acquire);
        }
    }

    fn grant(&mut self, acquire: &Acquire) {
        let lease = NaiveKey {
            name: acquire.locks.first().clone(),
            value: KeyValue::from_log(ValueForm::Plain, format!("kunci:{}", acquire.owner).as_bytes()),
            token: self.revision + 1,
            changed: self.revision + 1,
            version: 1,
            end: NaiveEnd::Time(NaiveTimer::start(self.now, acquire.ttl.unwrap().as_ms())),
            since: self.now,
            owner: acquire.owner.clone(),
            caller: None,
            lease: Some(acquire.clone()),
        };
        self.names.insert(lease.name.clone(), lease.clone());
        self.happened(EventName::Granted, [None, Some(lease)]);
    }

    fn happened(&mut self, name: EventName, states: [Option<NaiveKey>; 2]) {
        self.revision += 1;
        self.events.push(NaiveEvent { revision: self.revision, name, states });
    }

    fn view(&self, key: &NaiveKey) -> KeyView {
        key.view(match key.end {
            NaiveEnd::Time(timer) => Some(timer.end - self.now),
            NaiveEnd::Session(id) => Some(self.sessions[&id].timer.end - self.now),
            NaiveEnd::Never => None,
        })
    }
}
