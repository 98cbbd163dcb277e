//! The keys that queue for an etcd lock in the reference model. Among its names, `a/N` queues for `a` if it is in session N.

use super::history::name;
use super::requests::selects;
use super::{KeyModel, NaiveKey, NaiveReply};
use kunci_core::command::AskKeys;
use kunci_core::key::KeySelection;
use kunci_types::{ResourceName, SessionId};

/// The only name that has others below it.
const LOCK: usize = 0;

fn is_of_etcd(key: &NaiveKey) -> bool {
    selects(&KeySelection::OfEtcd("".into()), key)
}

/// The session of a key that queues for this lock.
fn queued_session(key: &NaiveKey, lock: &ResourceName) -> Option<SessionId> {
    key.session().filter(|id| key.name.as_str() == format!("{lock}/{}", id.get()))
}

impl KeyModel {
    /// Carries a request out, and takes it back if it has given the lock a rival or a queue beside one.
    pub(super) fn ask_beside_queue(&mut self, asked: &AskKeys) -> NaiveReply {
        let (before, lock) = (self.clone(), name(LOCK));
        let reply = self.ask(asked)?;
        let queue = before.sessions_in_queue(&lock);
        let has_rival = before.names.get(&lock).is_some_and(|key| !is_of_etcd(key))
            || before.delays.contains_key(&lock)
            || before.is_awaited(&lock);
        let mut put = self.events[before.events.len()..].iter().filter_map(|event| event.states[1].as_ref());
        let is_refused = put.any(|key| match queued_session(key, &lock) {
            Some(id) => has_rival && !queue.contains(&id),
            None if key.name != lock || key.lease.is_some() => false,
            None => !is_of_etcd(key) && !queue.is_empty() && !before.names.contains_key(&lock),
        });
        if is_refused {
            *self = before;
            return Err(vec![format!("Blocked {lock} {}", self.obstacle_to_lease(&lock).unwrap())]);
        }
        self.hand_on_queued_lock();
        Ok(reply)
    }

    pub(super) fn hand_on_queued_lock(&mut self) {
        self.hand_on(&name(LOCK));
    }

    pub(super) fn obstacle_to_lease(&self, name: &ResourceName) -> Option<&'static str> {
        self.obstacle(name).or((!self.sessions_in_queue(name).is_empty()).then_some("Held"))
    }

    pub(super) fn sessions_in_queue(&self, lock: &ResourceName) -> Vec<SessionId> {
        self.names.values().filter_map(|key| queued_session(key, lock)).collect()
    }

    pub(super) fn is_awaited(&self, name: &ResourceName) -> bool {
        self.waiters.iter().any(|(acquire, _)| acquire.locks.first() == name)
    }
}
