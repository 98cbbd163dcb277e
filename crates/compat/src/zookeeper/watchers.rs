//! Passes each change of the tree that a node applies to the connections that watch its znode.

use kunci_core::event::Event;
use kunci_core::key::tree::{ZnodeChange, parent_of};
use kunci_process::SharedSlots;
use kunci_types::{ResourceName, Revision};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, watch};

/// The most changes that wait for one connection. With more it is closed, and its client sets its watches again.
const UNREAD_CHANGES_MAX: usize = 16_384;

/// What a watch waits for, beside the deletion of its znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WatchKind {
    /// Its creation, or new data.
    Data,
    /// The creation or deletion of a child.
    Children,
}

pub(super) type TreeChange = (Revision, ResourceName, ZnodeChange);

/// The ZooKeeper watches of one node.
pub struct TreeWatchers {
    /// One for each watch.
    pub(super) slots: Arc<SharedSlots>,
    /// The changes up to this revision are in the inboxes.
    pub(super) dispatched: watch::Sender<Revision>,
    registry: Mutex<WatchRegistry>,
}

#[derive(Default)]
pub(super) struct WatchRegistry {
    last_number: u64,
    /// By the number of their connection.
    pub(super) inboxes: BTreeMap<u64, ChangeInbox>,
    /// For each [`WatchKind`], the connections that listen to each name.
    listeners: [BTreeMap<ResourceName, BTreeSet<u64>>; 2],
}

pub(super) struct ChangeInbox {
    /// `None` once a change was missed.
    pub(super) changes: Option<VecDeque<TreeChange>>,
    wake: Arc<Notify>,
}

impl TreeWatchers {
    /// Each watch takes one of `slots`.
    pub fn new(slots: Arc<SharedSlots>) -> Arc<Self> {
        Arc::new(Self { slots, dispatched: watch::Sender::new(Revision::ZERO), registry: Mutex::default() })
    }

    /// Goes on after `revision`, without the events before it. Connections that may have missed one are closed.
    pub fn skip_to(&self, revision: Revision) {
        let WatchRegistry { inboxes, listeners, .. } = &mut *self.registry();
        for number in listeners.iter().flat_map(BTreeMap::values).flatten() {
            if let Some(inbox) = inboxes.get_mut(number) {
                inbox.changes = None;
                inbox.wake.notify_one();
            }
        }
        self.dispatched.send_replace(revision);
    }

    /// Takes the node's next events, of every kind.
    pub fn dispatch(&self, events: &[Event]) {
        let WatchRegistry { inboxes, listeners: [of_data, of_children], .. } = &mut *self.registry();
        for event in events {
            let Some((name, change)) = event.of_znode() else { continue };
            let listeners = [
                of_data.get(name),
                of_children.get(name).filter(|_| change == ZnodeChange::Deleted),
                of_children.get(parent_of(name.as_str())).filter(|_| change != ZnodeChange::DataSet),
            ];
            for number in listeners.into_iter().flatten().flatten() {
                let Some(inbox) = inboxes.get_mut(number) else { continue };
                match &mut inbox.changes {
                    Some(changes) if changes.len() < UNREAD_CHANGES_MAX => {
                        changes.push_back((event.revision, name.clone(), change));
                    }
                    changes => *changes = None,
                }
                inbox.wake.notify_one();
            }
        }
        if let Some(last) = events.last() {
            self.dispatched.send_replace(last.revision);
        }
    }

    pub(super) fn registry(&self) -> MutexGuard<'_, WatchRegistry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WatchRegistry {
    /// Adds the inbox of a connection, and returns its number.
    pub(super) fn open(&mut self, wake: Arc<Notify>) -> u64 {
        self.last_number += 1;
        self.inboxes.insert(self.last_number, ChangeInbox { changes: Some(VecDeque::new()), wake });
        self.last_number
    }

    pub(super) fn listen(&mut self, number: u64, (name, kind): &(ResourceName, WatchKind)) {
        self.listeners[*kind as usize].entry(name.clone()).or_default().insert(number);
    }

    pub(super) fn forget(&mut self, number: u64, (name, kind): &(ResourceName, WatchKind)) {
        let names = &mut self.listeners[*kind as usize];
        if names.get_mut(name).is_some_and(|numbers| numbers.remove(&number) && numbers.is_empty()) {
            names.remove(name);
        }
    }
}
