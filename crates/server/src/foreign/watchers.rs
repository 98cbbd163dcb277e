//! Counts the watches of keys.
//!
//! A watch reads the ring buffer of events itself, so it costs the same memory however slow its client is.

use kunci_api::wire::{Code, Problem};
use kunci_compat::ProtocolResult;
use kunci_process::{MemoryBudget, MemoryUse, Reservation, SharedSlots, Slot};
use kunci_types::ClientAddress;
use std::sync::Arc;

/// What a watch takes, with the stream that its protocol makes of it.
const WATCH_BYTES: usize = 4 << 10;

/// Counts one watch until it is dropped.
pub(super) type WatchPlace = (Slot, Reservation);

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
