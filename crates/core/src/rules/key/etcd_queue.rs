//! Makes the keys that queue for an etcd lock hold that lock's name, so that they exclude the other protocols.
//!
//! The clients decide among themselves whose turn it is. So the queue as a whole holds the name, and gets no new client while
//! anybody else has the name or waits for it. etcd's own key of that name is no rival: programs keep there the data that they lock.

use super::decide::Branch;
use crate::records::feature_level::FeatureLevel;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::key::{KeyLife, KeyOperation, KeyRefusal, KeyRequest, Put, queue_of_key};
use crate::records::occupants::Occupants;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use crate::state::view::View;
use alloc::collections::BTreeSet;
use kunci_types::{LockSet, ResourceName, SessionId};

impl LockTable {
    /// The oldest key that queues for a name.
    pub(crate) fn etcd_holder(&self, name: &ResourceName) -> Option<&Occupants> {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::LeaseBesideEtcdQueue) {
            return None;
        }
        let (_, oldest) = self.store.index().keys.etcd_queues.get(name)?.first()?;
        self.store.occupants(oldest).filter(|_| self.feature_level() >= FeatureLevel::ONE_LOCK_PER_NAME)
    }

    /// Ends the overdue holders of the locks for which a request would queue.
    pub(super) fn catch_up_etcd_locks(&mut self, effects: &mut Effects, request: &KeyRequest) {
        if self.feature_level() < FeatureLevel::ONE_LOCK_PER_NAME {
            return;
        }
        for put in request.puts() {
            if let KeyLife::Session(session) = put.life
                && let Some(lock) = queue_of_key(&put.name, session)
            {
                self.catch_up_resource(effects, &ResourceName::from_log(lock));
            }
        }
    }

    /// Serves those who wait for the locks for which these keys, which have ended or changed, may have queued.
    pub(crate) fn hand_off_etcd_locks<'a>(
        &mut self,
        effects: &mut Effects,
        keys: impl Iterator<Item = &'a ResourceName>,
    ) -> usize {
        let locks = self.awaited_etcd_locks(keys);
        locks.into_iter().map(|lock| self.hand_off(effects, &LockSet::from(lock))).sum()
    }

    /// The locks of [`Self::hand_off_etcd_locks`].
    pub(crate) fn awaited_etcd_locks<'a>(
        &self,
        keys: impl Iterator<Item = &'a ResourceName>,
    ) -> BTreeSet<ResourceName> {
        let index = self.store.index();
        if self.feature_level() < FeatureLevel::ONE_LOCK_PER_NAME
            || (index.queues.count() == 0 && index.tree.gated.is_empty())
        {
            return BTreeSet::new();
        }
        let parents = keys.filter_map(|key| Some(key.as_str().rsplit_once('/')?.0));
        let locks =
            parents.flat_map(|lock| [Some(lock), lock.strip_suffix("/read"), lock.strip_suffix("/write")]);
        let is_awaited =
            |lock: &&str| index.queues.get(lock).is_some() || index.tree.gated.contains_key(*lock);
        locks.flatten().filter(is_awaited).map(ResourceName::from_log).collect()
    }
}

impl View<'_> {
    /// Refuses a branch that would put an etcd queue and another lock on one name.
    pub(super) fn check_etcd_queues(&self, branch: &Branch<'_>) -> Result<(), KeyRefusal> {
        if self.feature_level() < FeatureLevel::ONE_LOCK_PER_NAME {
            return Ok(());
        }
        branch.operations.iter().try_for_each(|operation| match operation {
            KeyOperation::Put(put) => self.check_beside_queue(put, branch.ends[&put.name]),
            KeyOperation::Range(_) | KeyOperation::Delete(_) => Ok(()),
        })
    }

    fn check_beside_queue(&self, put: &Put, end: KeyEnd) -> Result<(), KeyRefusal> {
        let KeyEnd::Session(session) = end else {
            let is_rival = self.etcd_holder(&put.name).is_some()
                && !end.is_of_etcd(&put.value)
                && self.store.key(&put.name).is_none();
            return if is_rival { Err(self.blocked(&put.name)) } else { Ok(()) };
        };
        match queue_of_key(&put.name, session).map(ResourceName::from_log) {
            Some(lock) if self.has_rival(&lock) && !self.is_in_queue(&lock, session) => {
                Err(self.blocked(&lock))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether a client of another protocol holds the name, or waits for it.
    fn has_rival(&self, lock: &ResourceName) -> bool {
        let is_of_etcd = |occupants: &Occupants| occupants.key().is_some_and(|key| key.is_of_etcd());
        self.store.occupants(lock).is_some_and(|occupants| !is_of_etcd(occupants))
            || self.store.oldest_ephemeral_child(lock).is_some()
            || self.store.queue(lock).is_some_and(|queue| queue.head().is_some())
            || self.store.index().tree.gated.contains_key(lock)
    }

    /// A session that is in the queue is ahead of the rivals. Its retry of a `Lock` must not wait for those who wait for it.
    fn is_in_queue(&self, lock: &ResourceName, session: SessionId) -> bool {
        let mut keys = self.store.keys_of(session).filter_map(|name| self.store.key(name));
        keys.any(|key| KeyRecord::queue(key) == Some(lock.as_str()))
    }
}
