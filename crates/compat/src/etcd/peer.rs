//! Limits what the client of one connection may use on the node: long-running calls, watches and buffered bytes.

use crate::ProtocolClient;
use crate::etcd::pace::ErrorPace;
use crate::etcd::refusal;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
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

/// Counts one long-running call or one watch until it is dropped.
pub(crate) type PeerPlace = OwnedSemaphorePermit;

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
    held_bytes: AtomicUsize,
}

impl EtcdPeer {
    /// A client that keeps nothing yet.
    pub(crate) fn new(client: ProtocolClient, stop: CancellationToken, pace: Arc<ErrorPace>) -> Arc<Self> {
        Arc::new(Self {
            client,
            stop,
            overdrawn: CancellationToken::new(),
            longest_ttl: AtomicU64::new(0),
            pace,
            keep_alive_streams: Arc::new(Semaphore::new(KEEP_ALIVE_STREAMS_MIN)),
            lasting_calls: Arc::new(Semaphore::new(LASTING_CALLS_MAX)),
            watches: Arc::new(Semaphore::new(WATCHES_MAX)),
            held_bytes: AtomicUsize::new(0),
        })
    }

    /// Counts a call that waits or streams.
    pub(crate) fn lasting_call(&self) -> Result<PeerPlace, Status> {
        place(&self.lasting_calls, LASTING_CALLS_MAX, "calls that wait or stream")
    }

    /// Counts a stream of keep-alives, also as a call that streams if there is room.
    pub(crate) fn keep_alive_stream(&self) -> Result<[Option<PeerPlace>; 2], Status> {
        match (self.keep_alive_streams.clone().try_acquire_owned().ok(), self.lasting_call()) {
            (None, Err(status)) => Err(status),
            (reserved, place) => Ok([reserved, place.ok()]),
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
        place(&self.watches, WATCHES_MAX, "watches")
    }
}

fn place(places: &Arc<Semaphore>, max: usize, what: &str) -> Result<PeerPlace, Status> {
    places.clone().try_acquire_owned().map_err(|_| {
        let what =
            format_args!("this connection has {max} {what}, which is the most: end some, or open another");
        refusal::own(Code::ResourceExhausted, what)
    })
}

/// Bytes that the node keeps for a client, counted until this is dropped.
pub(crate) struct HeldBytes {
    peer: Arc<EtcdPeer>,
    count: usize,
}

impl HeldBytes {
    /// Starts at zero bytes.
    pub(crate) fn new(peer: Arc<EtcdPeer>) -> Self {
        Self { peer, count: 0 }
    }

    /// Adds bytes to the count.
    pub(crate) fn add(&mut self, count: usize) {
        self.count += count;
        if self.peer.held_bytes.fetch_add(count, Ordering::Relaxed) + count > HELD_BYTES_MAX {
            self.peer.overdrawn.cancel();
        }
    }
}

impl Drop for HeldBytes {
    fn drop(&mut self) {
        self.peer.held_bytes.fetch_sub(self.count, Ordering::Relaxed);
    }
}
