//! Limits what the client of one connection may use on the node: long-running calls, watches and buffered bytes.

use crate::DoorClient;
use crate::etcd::refusal;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

/// The most calls of one connection at once. A client queues further ones.
pub(crate) const CALLS_MAX: u32 = 4_096;
/// The most calls that wait or stream. This is below the limit on all calls, so that the client can still send the `Unlock` that
/// its waiting calls need.
pub(crate) const LASTING_CALLS_MAX: usize = 4_000;
/// The most watches of all streams of one connection.
pub(crate) const WATCHES_MAX: usize = 4_096;
/// The most bytes of unfinished requests and unread answers. The largest range has about 21 MiB.
pub(crate) const HELD_BYTES_MAX: usize = 32 << 20;

/// Counts one long-running call or one watch until it is dropped.
pub(crate) type PeerPlace = OwnedSemaphorePermit;

/// The client of one connection.
pub(crate) struct EtcdPeer {
    pub(crate) client: DoorClient,
    /// Cancelled when the node stops.
    pub(crate) stop: CancellationToken,
    /// Cancelled when the client keeps too many bytes on the node.
    pub(crate) overdrawn: CancellationToken,
    lasting_calls: Arc<Semaphore>,
    watches: Arc<Semaphore>,
    held_bytes: AtomicUsize,
}

impl EtcdPeer {
    /// A client that keeps nothing yet.
    pub(crate) fn new(client: DoorClient, stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self {
            client,
            stop,
            overdrawn: CancellationToken::new(),
            lasting_calls: Arc::new(Semaphore::new(LASTING_CALLS_MAX)),
            watches: Arc::new(Semaphore::new(WATCHES_MAX)),
            held_bytes: AtomicUsize::new(0),
        })
    }

    /// Counts a call that waits or streams.
    pub(crate) fn lasting_call(&self) -> Result<PeerPlace, Status> {
        place(&self.lasting_calls, LASTING_CALLS_MAX, "calls that wait or stream")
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
