//! Shows the locks for which etcd and ZooKeeper clients queue by themselves, each client with a key under the lock's name.
//!
//! The clients decide who holds such a lock, by the age of the keys. These reads repeat that decision, and no rule depends on them.

use crate::records::key::is_key_of_reader;
use crate::records::key::record::KeyRecord;
use crate::records::znode::recipe::{RecipeChild, semaphore_of};
use crate::records::znode::{ZnodeClaim, split};
use crate::rules::status::{ResourceStatus, WITHOUT_END_MS, WaiterView};
use crate::state::view::View;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use kunci_types::{FencingToken, LockMode, ResourceName};

/// The search for the first waiter passes at most so many readers. Behind more of them, every key is shown as a holder.
const READERS_PASSED_MAX: usize = 64;
/// The most waiting keys that a list of waiters has.
const WAITING_KEYS_SHOWN_MAX: usize = 10_000;

/// The keys of one lock.
#[derive(Clone, Copy)]
enum QueuedKeys<'a> {
    Etcd(&'a BTreeSet<(FencingToken, ResourceName)>),
    Znodes(&'a BTreeMap<FencingToken, ResourceName>),
}

impl<'a> QueuedKeys<'a> {
    fn oldest_first(self) -> Box<dyn ExactSizeIterator<Item = &'a ResourceName> + 'a> {
        match self {
            Self::Etcd(keys) => Box::new(keys.iter().map(|(_, name)| name)),
            Self::Znodes(keys) => Box::new(keys.values()),
        }
    }

    /// Whether the client of this key holds the lock alone when its turn comes.
    fn is_exclusive(self, name: &ResourceName) -> bool {
        match self {
            Self::Etcd(_) => !is_key_of_reader(name.as_str()),
            Self::Znodes(_) => is_exclusive_znode(name),
        }
    }

    /// Whether the key has a place in the queue. A semaphore's permit and a program's own znode have none.
    fn is_contender(self, name: &ResourceName) -> bool {
        matches!(self, Self::Etcd(_))
            || RecipeChild::parse(name.as_str()).is_some_and(|child| child.is_contender())
    }

    /// The keys behind the holders, which are the oldest key or the readers before the first exclusive key. `None` if no key is
    /// exclusive.
    fn behind_holders(self) -> Option<impl ExactSizeIterator<Item = &'a ResourceName>> {
        let readers =
            self.oldest_first().take(READERS_PASSED_MAX + 1).position(|name| self.is_exclusive(name))?;
        Some(self.oldest_first().skip(readers.max(1)))
    }

    /// Looks only at the first keys, and counts all later ones as waiters.
    fn waiter_count(self) -> usize {
        let Some(keys) = self.behind_holders() else { return 0 };
        keys.len() - keys.take(READERS_PASSED_MAX).filter(|name| !self.is_contender(name)).count()
    }

    fn waiters(self) -> impl Iterator<Item = &'a ResourceName> {
        let keys = self.behind_holders().into_iter().flatten().take(WAITING_KEYS_SHOWN_MAX);
        keys.filter(move |name| self.is_contender(name))
    }
}

fn is_exclusive_znode(name: &ResourceName) -> bool {
    RecipeChild::parse(name.as_str()).is_some_and(|child| child.is_exclusive())
}

fn is_exclusive(key: &KeyRecord) -> bool {
    if key.is_znode() { is_exclusive_znode(&key.name) } else { !is_key_of_reader(key.name.as_str()) }
}

impl View<'_> {
    /// Like [`Self::status`], but also with the holder and the waiters of a lock for which keys queue.
    pub fn status_with_keys(&self, resource: &ResourceName) -> ResourceStatus {
        let mut status = self.status(resource);
        status.queue_length += self.gated_znodes(resource).len() as u64;
        let Some(queued) = self.queued_keys(resource) else { return status };
        status.queue_length += queued.waiter_count() as u64;
        status.holder_count = 1;
        status.holder = self.oldest_key(queued).map(|key| self.held_key(key));
        status.forced.extend(self.oldest_key(queued).and_then(|key| self.forced_key(resource, key)));
        status
    }

    /// Like [`Self::queue`], but also with the keys that wait, all in order of arrival.
    pub fn queue_with_keys(&self, resource: &ResourceName) -> Vec<WaiterView> {
        let mut waiters = self.queue(resource);
        let native_count = waiters.len();
        let queued = self.queued_keys(resource).into_iter().flat_map(QueuedKeys::waiters);
        let names = queued.chain(self.gated_znodes(resource)).take(WAITING_KEYS_SHOWN_MAX);
        waiters.extend(names.filter_map(|name| self.store.key(name)).map(|key| WaiterView {
            owner: key.owner.clone(),
            mode: if is_exclusive(key) { LockMode::Exclusive } else { LockMode::Shared },
            resource_count: 1,
            pool: None,
            position: 0,
            waited_ms: self.held_key(key).held_ms,
            wait_remaining_ms: WITHOUT_END_MS,
            is_key: true,
            attached: true,
        }));
        if waiters.len() > native_count {
            waiters.sort_by_key(|waiter| Reverse(waiter.waited_ms));
        }
        (1..).zip(waiters).map(|(position, waiter)| WaiterView { position, ..waiter }).collect()
    }

    /// Whether this is the key of a client that waits for a lock.
    pub fn is_waiting_key(&self, name: &ResourceName) -> bool {
        let Some(key) = self.store.key(name) else { return false };
        let queued = if key.is_znode() {
            let znode = self.store.records().znodes.get(name.as_str());
            if znode.is_some_and(|znode| znode.claim == ZnodeClaim::Gated) {
                return true;
            }
            self.znode_queue(semaphore_of(name.as_str()).unwrap_or(split(name.as_str()).0))
        } else {
            key.queue().and_then(|lock| self.etcd_queue(lock))
        };
        let behind = queued.filter(|queued| queued.is_contender(name)).and_then(QueuedKeys::behind_holders);
        let first_waiter = behind.and_then(|mut keys| self.store.key(keys.next()?));
        first_waiter.is_some_and(|first| (first.token, &first.name) <= (key.token, name))
    }

    /// The key with this token among those that queue for `resource`. `None` if a force-release of `resource` itself finds the token.
    pub fn queued_key(&self, resource: &ResourceName, token: FencingToken) -> Option<ResourceName> {
        let is_holding_key = self.store.holding_key(resource).is_some_and(|key| key.token == token);
        if is_holding_key || self.store.lease(resource, token).is_some() {
            return None;
        }
        let index = self.store.index();
        let znode = index.tree.ephemeral_children.get(resource).and_then(|keys| keys.get(&token));
        // The name of a lock sorts before the names of its keys.
        let next = index
            .keys
            .etcd_queues
            .get(resource)
            .and_then(|keys| keys.range((token, resource.clone())..).next());
        znode.or(next.filter(|(found, _)| *found == token).map(|(_, name)| name)).cloned()
    }

    /// The token of the oldest etcd key that queues for `resource`.
    pub fn token_of_etcd_lock(&self, resource: &ResourceName) -> Option<FencingToken> {
        Some(self.oldest_key(self.etcd_queue(resource.as_str())?)?.token)
    }

    /// The key that [`Self::status_with_keys`] shows as the holder.
    pub(crate) fn shown_key(&self, resource: &ResourceName) -> Option<&KeyRecord> {
        match self.queued_keys(resource) {
            Some(queued) => self.oldest_key(queued),
            None => self.store.key(resource).map(|key| &**key),
        }
    }

    fn oldest_key(&self, queued: QueuedKeys<'_>) -> Option<&KeyRecord> {
        self.store.key(queued.oldest_first().next()?).map(|key| &**key)
    }

    /// `None` also if a lease, a lock-delay or a key has the name itself, because a status then shows that.
    fn queued_keys(&self, resource: &ResourceName) -> Option<QueuedKeys<'_>> {
        let queued = self.znode_queue(resource.as_str()).or_else(|| self.etcd_queue(resource.as_str()));
        queued.filter(|_| self.store.occupants(resource).is_none())
    }

    /// The contenders that wait for something other than a znode, such as a native lease or a closure.
    fn gated_znodes(&self, resource: &ResourceName) -> impl ExactSizeIterator<Item = &ResourceName> {
        // A contender also needs its own name, and is no waiter of that.
        let is_lock = |_: &_| !self.store.key(resource).is_some_and(|key| key.is_znode());
        self.store.index().tree.gated.get(resource).filter(is_lock).map(BTreeMap::values).unwrap_or_default()
    }

    fn etcd_queue(&self, lock: &str) -> Option<QueuedKeys<'_>> {
        self.store.index().keys.etcd_queues.get(lock).map(QueuedKeys::Etcd)
    }

    fn znode_queue(&self, lock: &str) -> Option<QueuedKeys<'_>> {
        self.store.index().tree.ephemeral_children.get(lock).map(QueuedKeys::Znodes)
    }
}
