//! Limits what the client of one connection may use on the node: long-running calls, watches and buffered bytes.

use crate::ProtocolClient;
use crate::etcd::pace::ErrorPace;
use crate::etcd::refusal;
use kunci_process::{MemoryUse, NoMemory, Reservation};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

/// The most calls of one connection at once. A client queues further ones.
pub(crate) const CALLS_MAX: u32 = 4_096;
/// The most calls that wait or stream. This is below the limit on all calls, so that the client can still send the `Unlock` that
/// its waiting calls need.
pub(crate) const LASTING_CALLS_MAX: usize = 4_000;
/// So many streams of keep-alives are served even beyond that limit. Go's client hides their errors, and would lose its locks.
const KEEP_ALIVE_STREAMS_MIN: usize = 16;
/// The most watches of all streams of one connection.
pub(crate) const WATCHES_MAX: usize = 4_096;
/// The most bytes of unfinished requests and unread answers. The largest range has 24 MiB.
pub(crate) const HELD_BYTES_MAX: usize = 32 << 20;
/// What a call takes until it is answered, beside its messages.
pub(crate) const CALL_BYTES: usize = 8 << 10;
/// What a call takes while it waits or streams.
const LASTING_CALL_BYTES: usize = 16 << 10;
/// One small call is part of what its connection costs, and so is never refused for lack of memory.
const ALLOWED_BYTES: usize = 2 * CALL_BYTES + (4 << 10);

/// Counts one long-running call or one watch until it is dropped.
pub(crate) struct PeerPlace {
    _permit: OwnedSemaphorePermit,
    _memory: Reservation,
}

/// The client of one connection.
pub(crate) struct EtcdPeer {
    pub(crate) client: ProtocolClient,
    /// Cancelled when the node stops.
    pub(crate) stop: CancellationToken,
    /// Cancelled when the client keeps too many bytes on the node.
    pub(crate) overdrawn: CancellationToken,
    /// The longest TTL that the client was told, in seconds. It may be silent for that long while it holds a lock.
    pub(crate) longest_ttl: AtomicU64,
    pace: Arc<ErrorPace>,
    keep_alive_streams: Arc<Semaphore>,
    lasting_calls: Arc<Semaphore>,
    watches: Arc<Semaphore>,
    held: Mutex<HeldMemory>,
}

/// What the calls of one connection keep on the node.
struct HeldMemory {
    /// The bytes of unfinished requests and unread answers.
    message_bytes: usize,
    /// Those, and the bytes of the calls themselves.
    bytes: usize,
    reserved: Reservation,
}

impl EtcdPeer {
    /// A client that keeps nothing yet.
    pub(crate) fn new(client: ProtocolClient, stop: CancellationToken, pace: Arc<ErrorPace>) -> Arc<Self> {
        let reserved = client.memory.reservation(MemoryUse::Request, ALLOWED_BYTES);
        Arc::new(Self {
            client,
            stop,
            overdrawn: CancellationToken::new(),
            longest_ttl: AtomicU64::new(0),
            pace,
            keep_alive_streams: Arc::new(Semaphore::new(KEEP_ALIVE_STREAMS_MIN)),
            lasting_calls: Arc::new(Semaphore::new(LASTING_CALLS_MAX)),
            watches: Arc::new(Semaphore::new(WATCHES_MAX)),
            held: Mutex::new(HeldMemory { message_bytes: 0, bytes: 0, reserved }),
        })
    }

    /// Counts a call that waits or streams.
    pub(crate) fn lasting_call(&self) -> Result<PeerPlace, Status> {
        let permit = self.lasting_permit()?;
        let memory =
            self.client.memory.reserve(MemoryUse::Wait, LASTING_CALL_BYTES).map_err(without_memory)?;
        Ok(PeerPlace { _permit: permit, _memory: memory })
    }

    fn lasting_permit(&self) -> Result<OwnedSemaphorePermit, Status> {
        place(&self.lasting_calls, LASTING_CALLS_MAX, "calls that wait or stream")
    }

    /// Counts a stream of keep-alives, also as a call that streams if there is room. The memory of a connection's first such
    /// stream is part of what the connection costs.
    pub(crate) fn keep_alive_stream(&self) -> Result<impl Send + use<>, Status> {
        let is_first = self.keep_alive_streams.available_permits() == KEEP_ALIVE_STREAMS_MIN;
        let bytes = if is_first { 0 } else { LASTING_CALL_BYTES };
        let memory = self.client.memory.reserve(MemoryUse::Connection, bytes).map_err(without_memory)?;
        match (self.keep_alive_streams.clone().try_acquire_owned().ok(), self.lasting_permit()) {
            (None, Err(status)) => Err(status),
            (reserved, place) => Ok((reserved, place.ok(), memory)),
        }
    }

    /// How many calls wait or stream.
    pub(crate) fn lasting_call_count(&self) -> u32 {
        (LASTING_CALLS_MAX - self.lasting_calls.available_permits()) as u32
    }

    /// Waits until an error with this text may be sent.
    pub(crate) async fn pace(&self, error: &str) {
        self.pace.wait(self.client.address, error).await;
    }

    /// Ends when no call waits or streams any more.
    pub(crate) async fn lasting_calls_ended(&self) {
        drop(self.lasting_calls.acquire_many(LASTING_CALLS_MAX as u32).await);
    }

    /// Counts a watch.
    pub(crate) fn watch(&self) -> Result<PeerPlace, Status> {
        // The node counts the memory of a watch when it begins.
        let memory = self.client.memory.reservation(MemoryUse::Wait, 0);
        Ok(PeerPlace { _permit: place(&self.watches, WATCHES_MAX, "watches")?, _memory: memory })
    }

    fn held(&self) -> MutexGuard<'_, HeldMemory> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn place(places: &Arc<Semaphore>, max: usize, what: &str) -> Result<OwnedSemaphorePermit, Status> {
    places.clone().try_acquire_owned().map_err(|_| {
        let what =
            format_args!("this connection has {max} {what}, which is the most: end some, or open another");
        refusal::own(Code::ResourceExhausted, what)
    })
}

fn without_memory(why: NoMemory) -> Status {
    refusal::own(Code::ResourceExhausted, why)
}

/// Bytes that the node keeps for a client, counted until this is dropped.
pub(crate) struct HeldBytes {
    peer: Arc<EtcdPeer>,
    message_bytes: usize,
    bytes: usize,
}

impl HeldBytes {
    /// Starts with bytes that belong to no message.
    pub(crate) fn new(peer: Arc<EtcdPeer>, bytes: usize) -> Result<Self, Status> {
        let mut held = Self { peer, message_bytes: 0, bytes: 0 };
        held.count(bytes, 0).map(|()| held)
    }

    /// Adds the bytes of a message, if the node has memory for them.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), Status> {
        self.count(bytes, bytes)
    }

    /// Counts the bytes of an answer even if the node has no memory for them. Its client is then cut off, unless it has little
    /// left to read, or the node `had_room` when it could still have refused the call.
    pub(crate) fn of_answer(peer: Arc<EtcdPeer>, bytes: usize, had_room: bool) -> Self {
        let mut held = peer.held();
        held.bytes += bytes;
        held.message_bytes += bytes;
        let (all, messages) = (held.bytes, held.message_bytes);
        let has_room = had_room || messages <= ALLOWED_BYTES || held.reserved.try_resize(all).is_ok();
        if !has_room || messages > HELD_BYTES_MAX {
            peer.overdrawn.cancel();
        }
        held.reserved.resize(all);
        drop(held);
        Self { peer, message_bytes: bytes, bytes }
    }

    fn count(&mut self, bytes: usize, message_bytes: usize) -> Result<(), Status> {
        let held = &mut *self.peer.held();
        if bytes > 0 {
            held.reserved.try_resize(held.bytes + bytes).map_err(without_memory)?;
        }
        (held.bytes, held.message_bytes) = (held.bytes + bytes, held.message_bytes + message_bytes);
        (self.bytes, self.message_bytes) = (self.bytes + bytes, self.message_bytes + message_bytes);
        if held.message_bytes > HELD_BYTES_MAX {
            self.peer.overdrawn.cancel();
        }
        Ok(())
    }
}

impl Drop for HeldBytes {
    fn drop(&mut self) {
        let held = &mut *self.peer.held();
        (held.bytes, held.message_bytes) = (held.bytes - self.bytes, held.message_bytes - self.message_bytes);
        held.reserved.shrink_to(held.bytes);
    }
}
