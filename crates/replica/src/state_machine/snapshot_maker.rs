//! Checks a frozen state and writes it to a snapshot file, without blocking the apply of new entries.

use crate::measures::Measures;
use crate::raft_types::SnapshotMeta;
use crate::storage::snapshot_store::{SnapshotFile, SnapshotStore};
use kunci_process::files::background_work;
use kunci_types::NodeId;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Writes one frozen state to a snapshot file, once.
pub struct SnapshotMaker {
    pub(super) measures: Arc<Measures>,
    pub(super) meta: SnapshotMeta,
    pub(super) ids_used: NodeId,
    pub(super) frozen: Option<kunci_core::Snapshot>,
    pub(super) snapshots: SnapshotStore,
}

impl SnapshotMaker {
    /// Checks the state and writes it. The file is on disk when this returns.
    pub(crate) async fn write(&mut self) -> io::Result<SnapshotFile> {
        let (meta, ids_used) = (self.meta.clone(), self.ids_used);
        let frozen = self.frozen.take().ok_or_else(|| io::Error::other("this state was written already"))?;
        let snapshots = self.snapshots.clone();
        let files = Arc::clone(snapshots.files());
        let began = kunci_process::now();
        // The frozen state is dropped on the background thread too: freeing all pieces that changed since would block
        // this task for tens of milliseconds.
        let file = background_work(&files, async move {
            catch_unwind(AssertUnwindSafe(|| frozen.check())).map_err(|_| {
                io::Error::other("check the state for a snapshot: an invariant is broken (see above)")
            })?;
            snapshots.write(meta, ids_used, frozen.chunks()).await
        })
        .await?;
        self.measures.snapshot.record_time(kunci_process::now().saturating_duration_since(began));
        tracing::info!(bytes = file.bytes(), file = %file.path().display(), "wrote a snapshot");
        Ok(file)
    }
}
