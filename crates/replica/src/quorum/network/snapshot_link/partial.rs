//! The partly received snapshot file.
//!
//! There is at most one, because a node follows one leader. One connection at a time may write to it, and a reserve of disk
//! space stays free.

use super::{HALF_KEPT_FOR, SnapshotOffer};
use crate::storage::disk::RESERVE_BYTES;
use crate::storage::snapshot_store::{SnapshotFile, SnapshotReceiver, SnapshotStore};
use bytes::Bytes;
use kunci_process::files::{Files, work};
use kunci_process::sleep;
use kunci_types::NodeId;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::{Mutex, MutexGuard, watch};

/// The slot that holds the snapshot being received. Clones share the same state.
#[derive(Clone)]
pub(in crate::quorum::network) struct PartialSnapshot {
    slot: Arc<ReceiveSlot>,
}

struct ReceiveSlot {
    /// Held by the connection that takes the snapshot in.
    half: Mutex<Option<PartialFile>>,
    /// The number of the newest connection. The one before it is most likely dead and must release the file.
    newest: watch::Sender<u64>,
    /// The disk space that must stay free.
    reserve_bytes: u64,
}

/// A partly received file, and how much of it has arrived.
pub(super) struct PartialFile {
    from: NodeId,
    offer: SnapshotOffer,
    files: Arc<dyn Files>,
    directory: PathBuf,
    receiver: SnapshotReceiver,
}

impl Default for PartialSnapshot {
    fn default() -> Self {
        Self::with_reserve(RESERVE_BYTES)
    }
}

impl PartialSnapshot {
    /// A slot that leaves this much of the disk free.
    pub(in crate::quorum::network) fn with_reserve(reserve_bytes: u64) -> Self {
        let slot = ReceiveSlot { half: Mutex::default(), newest: watch::Sender::new(0), reserve_bytes };
        Self { slot: Arc::new(slot) }
    }

    /// Makes the caller's connection the newest. Returns its number, and a watch that shows when a newer one arrives.
    pub(super) fn take_over(&self) -> (u64, watch::Receiver<u64>) {
        let mut number = 0;
        self.slot.newest.send_modify(|newest| {
            *newest += 1;
            number = *newest;
        });
        (number, self.slot.newest.subscribe())
    }

    /// Waits until no other connection uses the file.
    pub(super) async fn lock(&self) -> MutexGuard<'_, Option<PartialFile>> {
        self.slot.half.lock().await
    }

    /// Begins a file.
    ///
    /// # Errors
    /// When there isn't enough room on the disk for all of it, or it can't be made.
    pub(super) async fn begin(
        &self,
        store: &SnapshotStore,
        from: NodeId,
        offer: SnapshotOffer,
    ) -> io::Result<PartialFile> {
        let (store, reserve_bytes) = (store.clone(), self.slot.reserve_bytes);
        let files = Arc::clone(store.files());
        work(&Arc::clone(&files), async move {
            let directory = store.directory().to_owned();
            check_room(&*files, &directory, offer.bytes, reserve_bytes)?;
            Ok(PartialFile { from, offer, files, directory, receiver: store.receive()? })
        })
        .await
    }

    /// Writes a piece.
    ///
    /// # Errors
    /// When it isn't the piece that follows, or there isn't enough room, or the disk fails. The file is removed.
    pub(super) async fn take(
        &self,
        mut half: PartialFile,
        offset: u64,
        bytes: Bytes,
    ) -> io::Result<PartialFile> {
        let reserve_bytes = self.slot.reserve_bytes;
        work(&Arc::clone(&half.files), async move {
            // Others write to this disk too.
            check_room(&*half.files, &half.directory, bytes.len() as u64, reserve_bytes)?;
            half.receiver.take(offset, &bytes)?;
            Ok(half)
        })
        .await
    }

    /// Removes the file after a delay, unless a newer connection has arrived to continue it. If the node stops first, dropping
    /// the last handle removes the file.
    pub(super) fn forget_later(&self, number: u64) {
        let slot = Arc::downgrade(&self.slot);
        kunci_process::spawn(async move {
            sleep(HALF_KEPT_FOR).await;
            if let Some(slot) = slot.upgrade()
                && *slot.newest.borrow() == number
            {
                drop(slot.half.lock().await.take());
            }
        });
    }
}

impl PartialFile {
    /// Whether this is the beginning of what is offered: the same file of the same sender.
    pub(super) fn is_of(&self, from: NodeId, offer: &SnapshotOffer) -> bool {
        self.from == from && self.offer.meta == offer.meta && self.offer.bytes == offer.bytes
    }

    pub(super) fn received(&self) -> u64 {
        self.receiver.received()
    }

    pub(super) fn is_whole(&self) -> bool {
        self.received() >= self.offer.bytes
    }

    /// Checks the whole file. Blocks.
    pub(super) async fn finish(self) -> io::Result<SnapshotFile> {
        let file = self.receiver.finish().await?;
        if *file.meta() == self.offer.meta {
            return Ok(file);
        }
        drop(self.files.remove(file.path()));
        let text =
            format!("it covers {:?}, expected {:?}", file.meta().last_log_id, self.offer.meta.last_log_id);
        Err(io::Error::new(io::ErrorKind::InvalidData, text))
    }
}

fn check_room(files: &dyn Files, directory: &Path, bytes: u64, reserve_bytes: u64) -> io::Result<()> {
    let free = files.free_bytes(directory)?;
    if free >= bytes.saturating_add(reserve_bytes) {
        return Ok(());
    }
    let text = format!(
        "the disk of {} has {} MiB free, expected {} MiB for the snapshot beside a reserve of {} MiB; make room there",
        directory.display(),
        free >> 20,
        bytes >> 20,
        reserve_bytes >> 20
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::{SnapshotMeta, Vote};
    use openraft::impls::leader_id_std::LeaderId;
    use std::time::Duration;

    /// The partial file from a leader that never comes back must not take up disk space for ever.
    #[tokio::test(start_paused = true)]
    async fn what_was_received_is_kept_for_a_minute_and_not_longer() {
        let directory = kunci_harness::tempdir();
        let cluster_id = "00112233445566778899aabbccddeeff".parse().unwrap();
        let store = SnapshotStore::open(directory.path(), cluster_id, None).await.unwrap();
        let files = || std::fs::read_dir(directory.path()).unwrap().count();
        let vote = Vote { leader_id: LeaderId { term: 1, voted_for: NodeId::new(2) }, committed: true };
        let offer = SnapshotOffer { vote, meta: SnapshotMeta::default(), bytes: 10 };

        let half_received = PartialSnapshot::with_reserve(0);
        let (number, _) = half_received.take_over();
        let half = half_received.begin(&store, NodeId::new(2), offer.clone()).await.unwrap();
        let half = half_received.take(half, 0, Bytes::from_static(b"abc")).await.unwrap();
        assert!(half.is_of(NodeId::new(2), &offer) && !half.is_of(NodeId::new(3), &offer));
        *half_received.lock().await = Some(half);
        half_received.forget_later(number);
        sleep(HALF_KEPT_FOR - Duration::from_secs(1)).await;
        assert_eq!(files(), 1);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(files(), 0);

        let (number, _) = half_received.take_over();
        *half_received.lock().await = Some(half_received.begin(&store, NodeId::new(2), offer).await.unwrap());
        half_received.forget_later(number);
        half_received.take_over();
        sleep(HALF_KEPT_FOR * 2).await;
        assert_eq!(files(), 1, "a newer connection goes on with it");
        drop(half_received);
        assert_eq!(files(), 0, "the node stops");
    }
}
