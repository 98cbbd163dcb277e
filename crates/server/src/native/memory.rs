//! Counts the requests, responses and waiters of one connection against the node's budget.
//!
//! When the budget is used up, a connection gets no further waiters, and its other requests are served one after the other.

use super::lines::{READ_BYTES, SHORT_READ_BYTES};
use super::waiters::WAITER_BYTES;
use kunci_api::wire::native::POOL_LINE_BYTES_MAX;
use kunci_process::{ClientMemory, MemoryUse, NoMemory, Reservation};

/// What an open connection takes, with the allowances below.
pub(super) const CONNECTION_BYTES: usize = 16 << 10;
/// What a request takes until its response is queued, and the most that this response takes.
const REQUEST_BYTES: usize = 2 << 10;
/// So many requests and waiters of a connection are never refused or delayed.
const ALLOWED: usize = 2;

pub(super) struct NativeMemory {
    client: ClientMemory,
    requests: Reservation,
    waiters: Reservation,
    /// The bytes of unprocessed input and unsent output when the connection last had nothing to do.
    buffer_bytes: usize,
}

impl NativeMemory {
    pub(super) fn new(client: ClientMemory) -> Self {
        Self {
            requests: client.reservation(MemoryUse::Request, ALLOWED * REQUEST_BYTES),
            waiters: client.reservation(MemoryUse::Wait, ALLOWED * WAITER_BYTES),
            buffer_bytes: 0,
            client,
        }
    }

    /// Reserves room for this many requests in progress, and says whether there is any.
    pub(super) fn reserve_requests(&mut self, count: usize) -> bool {
        self.requests.try_resize(self.buffer_bytes + count * REQUEST_BYTES).is_ok()
    }

    /// Reserves room for this many waiters.
    pub(super) fn reserve_waiters(&mut self, count: usize) -> Result<(), NoMemory> {
        self.waiters.try_resize(count * WAITER_BYTES)
    }

    /// Counts what the connection has now. Room for a waiter stays reserved for each request that may become one.
    pub(super) fn settle(&mut self, requests: usize, waiters: usize, buffer_bytes: usize) {
        self.buffer_bytes = buffer_bytes;
        self.requests.resize(buffer_bytes + requests * REQUEST_BYTES);
        self.waiters.shrink_to((requests + waiters) * WAITER_BYTES);
    }

    /// Whether the rest of a pool's long line may be awaited.
    pub(super) fn has_room_for_pool(&self) -> bool {
        self.client.has_room(MemoryUse::Request, POOL_LINE_BYTES_MAX)
    }

    /// How many bytes the next read may take.
    pub(super) fn read_bytes_max(&self) -> usize {
        if self.client.has_room(MemoryUse::Request, READ_BYTES) { READ_BYTES } else { SHORT_READ_BYTES }
    }
}
