//! Wakes each watch of keys when there is an event for one of its names.
//!
//! All watches share one reader of this node's events. A watch that is woken reads the ring buffer of events itself, so it costs
//! the same memory however slow its client is.

use super::events::EventSink;
use crate::service::Service;
use kunci_api::wire::{Code, Problem};
use kunci_compat::ProtocolResult;
use kunci_core::cell::CELLS_MAX;
use kunci_core::event::{Event, EventKind};
use kunci_core::key::KeySelection;
use kunci_process::{MemoryBudget, MemoryUse, Reservation, SharedSlots, Slot};
use kunci_types::{ClientAddress, Revision};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, oneshot};

/// Every watch reports its progress once in this many events: an eighth of the events that a node keeps.
pub(super) const PROGRESS_EVERY: u64 = 8_192;

/// What a watch takes, with the stream that its protocol makes of it.
const WATCH_BYTES: usize = 4 << 10;

/// Counts one watch until it is dropped.
pub(super) type WatchPlace = (Slot, Reservation);

/// Whether a multiple of [`PROGRESS_EVERY`] events has passed between two revisions. In a cell, an event takes 64 revisions.
pub(super) fn is_progress_due(service: &Service, before: Revision, now: Revision) -> bool {
    let has_passed = |every: u64| before.get() / every < now.get() / every;
    has_passed(PROGRESS_EVERY) && (service.federation().is_none() || has_passed(PROGRESS_EVERY * CELLS_MAX))
}

/// The watches of one node.
pub(super) struct KeyWatchers {
    /// One for each open watch.
    places: Arc<SharedSlots>,
    memory: Arc<MemoryBudget>,
    /// Notified when a place is taken.
    opened: Notify,
    waiting: Mutex<WaitingWatches>,
}

/// The watches that wait for one name or prefix, by their numbers. Each is sent the revision up to which it has missed nothing.
type Wakers = BTreeMap<u64, oneshot::Sender<Revision>>;

struct WaitingWatches {
    /// The events up to this one have woken their watches.
    dispatched: Revision,
    next_number: u64,
    names: BTreeMap<Arc<str>, Wakers>,
    /// Indexed by length first, so that an event looks up only those prefixes of its name whose length is watched.
    prefixes: BTreeMap<usize, BTreeMap<Arc<str>, Wakers>>,
}

/// A watch that waits. Dropping it takes it off the lists.
pub(super) struct WaitingWatch {
    watchers: Arc<KeyWatchers>,
    keys: KeySelection,
    number: u64,
    woken: oneshot::Receiver<Revision>,
}

impl KeyWatchers {
    pub(super) fn new(watches_max: usize, memory: Arc<MemoryBudget>) -> Arc<Self> {
        let waiting = WaitingWatches {
            dispatched: Revision::ZERO,
            next_number: 0,
            names: BTreeMap::new(),
            prefixes: BTreeMap::new(),
        };
        Arc::new(Self {
            places: SharedSlots::new(watches_max),
            memory,
            opened: Notify::new(),
            waiting: Mutex::new(waiting),
        })
    }

    /// One slot for each open watch.
    pub(super) fn places(&self) -> Arc<SharedSlots> {
        Arc::clone(&self.places)
    }

    /// Takes a slot and memory for a new watch.
    pub(super) fn take_place(&self, client: Option<ClientAddress>) -> ProtocolResult<WatchPlace> {
        let overloaded = |detail| Box::new(Problem::new(Code::Overloaded, detail));
        let slot = self.places.take(client).map_err(|no_place| {
            overloaded(format!("{}; end some, or use more nodes", no_place.detail("watches of keys")))
        })?;
        let reserved = self.memory.of_client(client).reserve(MemoryUse::Wait, WATCH_BYTES);
        let reserved = reserved.map_err(|why| overloaded(why.to_string()))?;
        self.opened.notify_one();
        Ok((slot, reserved))
    }

    /// Waits for the next event of `keys`, for a watch that has read up to `seen`.
    ///
    /// # Errors
    /// When events after `seen` have already been dispatched. The watch must first read them, up to the returned revision.
    pub(super) fn wait(
        self: &Arc<Self>,
        keys: &KeySelection,
        seen: Revision,
    ) -> Result<WaitingWatch, Revision> {
        let mut waiting = self.waiting();
        if seen < waiting.dispatched {
            return Err(waiting.dispatched);
        }
        let number = waiting.next_number;
        waiting.next_number += 1;
        let wakers = match keys {
            KeySelection::One(name) => waiting.names.entry(name.as_str().into()),
            KeySelection::OfEtcd(prefix) | KeySelection::WithoutSession(prefix) => {
                waiting.prefixes.entry(prefix.len()).or_default().entry(Arc::clone(prefix))
            }
        };
        let (wake, woken) = oneshot::channel();
        wakers.or_default().insert(number, wake);
        drop(waiting);
        Ok(WaitingWatch { watchers: Arc::clone(self), keys: keys.clone(), number, woken })
    }

    fn waiting(&self) -> MutexGuard<'_, WaitingWatches> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl EventSink for KeyWatchers {
    /// An event wakes only its own watches, so batches would save nothing.
    const EVENTS_AT_ONCE: usize = 1;

    fn wants_events(&self) -> bool {
        self.places.taken() > 0
    }

    async fn until_wanted(&self) {
        while !self.wants_events() {
            self.opened.notified().await;
        }
    }

    fn restart_at(&self, revision: Revision) {
        self.waiting().begin_at(revision);
    }

    fn deliver(&self, service: &Service, events: &[Event]) {
        events.iter().for_each(|event| self.waiting().wake(service, event));
    }
}

impl WaitingWatches {
    /// Restarts dispatching at `revision`, and wakes all watches: each checks in the ring buffer whether it has missed events.
    fn begin_at(&mut self, revision: Revision) {
        let prefixes = std::mem::take(&mut self.prefixes).into_values().flatten();
        for (_, wakers) in std::mem::take(&mut self.names).into_iter().chain(prefixes) {
            wake_all(Some(wakers), self.dispatched);
        }
        self.dispatched = revision;
    }

    fn wake(&mut self, service: &Service, event: &Event) {
        if is_progress_due(service, self.dispatched, event.revision) || event.moved_shard().is_some() {
            return self.begin_at(event.revision);
        }
        let before = std::mem::replace(&mut self.dispatched, event.revision);
        let EventKind::Resource { resource, .. } = &event.kind else { return };
        let name = resource.as_str();
        wake_all(self.names.remove(name), before);
        self.prefixes.retain(|length, prefixes| {
            wake_all(name.get(..*length).and_then(|prefix| prefixes.remove(prefix)), before);
            !prefixes.is_empty()
        });
    }

    fn forget(&mut self, keys: &KeySelection, number: u64) {
        let from = |texts: &mut BTreeMap<Arc<str>, Wakers>, text: &str| {
            if texts.get_mut(text).is_some_and(|wakers| wakers.remove(&number).is_some() && wakers.is_empty())
            {
                texts.remove(text);
            }
            texts.is_empty()
        };
        match keys {
            KeySelection::One(name) => {
                from(&mut self.names, name.as_str());
            }
            KeySelection::OfEtcd(prefix) | KeySelection::WithoutSession(prefix) => {
                if self.prefixes.get_mut(&prefix.len()).is_some_and(|prefixes| from(prefixes, prefix)) {
                    self.prefixes.remove(&prefix.len());
                }
            }
        }
    }
}

fn wake_all(wakers: Option<Wakers>, missed_nothing_until: Revision) {
    for (_, wake) in wakers.into_iter().flatten() {
        // A watch that is being dropped needn't be woken.
        wake.send(missed_nothing_until).ok();
    }
}

impl WaitingWatch {
    /// Waits until there may be an event for this watch. Returns the revision up to which there is none. Cancel-safe.
    pub(super) async fn woken(&mut self) -> Revision {
        (&mut self.woken).await.unwrap_or(Revision::ZERO)
    }
}

impl Drop for WaitingWatch {
    fn drop(&mut self) {
        self.watchers.waiting().forget(&self.keys, self.number);
    }
}
