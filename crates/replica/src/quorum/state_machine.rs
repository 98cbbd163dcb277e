//! Adapts the state machine to the consensus library's interface.

use crate::quorum::Snapshot;
use crate::raft_types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};
use crate::state_machine::{SnapshotMaker, StateMachine};
use crate::storage::snapshot_store::SnapshotFile;
use futures::{Stream, TryStreamExt};
use kunci_process::{TaskThread, now, since};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use std::io;
use std::time::Duration;

/// A backlog of entries is applied in slices of this time, with heartbeats in between.
const APPLY_AT_ONCE: Duration = Duration::from_millis(2);

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotMaker;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok(self.last_applied())
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        // A follower learns of a commit with the next entry. The leader waits for that entry's sync, and not for this.
        TaskThread::yield_to_call().await;
        let mut began = now();
        while let Some((entry, responder)) = entries.try_next().await? {
            if since(began) > APPLY_AT_ONCE {
                tokio::task::yield_now().await;
                began = now();
            }
            let applied = self.apply_next(entry)?;
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotMaker {
        self.snapshot_maker()
    }

    async fn install_snapshot(&mut self, _meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        self.install(snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.snapshots.newest().map(|file| Snapshot { meta: file.meta().clone(), snapshot: file }))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotMaker {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let file = self.write().await?;
        Ok(Snapshot { meta: file.meta().clone(), snapshot: file })
    }
}
