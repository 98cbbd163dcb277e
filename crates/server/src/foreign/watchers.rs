//! Counts the watches of keys, and says when they report their progress.
//!
//! A watch reads the ring buffer of events itself, so it costs the same memory however slow its client is.

use crate::service::Service;
use kunci_api::wire::{Code, Problem};
use kunci_compat::ProtocolResult;
use kunci_core::cell::CELLS_MAX;
use kunci_process::{MemoryBudget, MemoryUse, Reservation, SharedSlots, Slot};
use kunci_types::{ClientAddress, Revision};
use std::sync::Arc;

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
}

impl KeyWatchers {
    pub(super) fn new(watches_max: usize, memory: Arc<MemoryBudget>) -> Arc<Self> {
        Arc::new(Self { places: SharedSlots::new(watches_max), memory })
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
        Ok((slot, reserved))
    }
}
