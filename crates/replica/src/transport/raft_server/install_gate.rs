//! Keeps a snapshot from reaching the consensus library while earlier appends wait there.
//!
//! Owns: our guard against the library's issue 2116. The library forgets the ids of the entries that a snapshot covers as soon as
//! it accepts the snapshot, but installs it only after all its earlier commands. If one of those waits for the disk, it tries to
//! apply the forgotten entries meanwhile, and panics. Never: holds up an append unless a snapshot is being installed, when the
//! library answers none anyway.

use crate::quorum::Raft;
use crate::raft_types::{Snapshot, TypeConfig, Vote};
use futures::{Stream, stream};
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
use std::sync::Arc;
use tokio::sync::{RwLock, mpsc};

/// Appends pass together, a snapshot alone. A clone is another handle to the same.
#[derive(Clone, Default)]
pub(crate) struct InstallGate(Arc<RwLock<()>>);

impl InstallGate {
    /// The requests, as the input of the library's `stream_append`. That asks for the next one once it has queued the last.
    pub(crate) fn appends(
        &self,
        requests: mpsc::Receiver<AppendEntriesRequest<TypeConfig>>,
    ) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + use<> {
        stream::unfold((requests, self.clone(), None), |(mut requests, gate, passing)| async move {
            drop(passing);
            let request = requests.recv().await?;
            let passing = Arc::clone(&gate.0).read_owned().await;
            Some((request, (requests, gate, Some(passing))))
        })
    }

    /// Installs the snapshot of the leader with this vote.
    pub(crate) async fn install(
        &self,
        raft: &Raft,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, Fatal<TypeConfig>> {
        let _alone = self.0.write().await;
        // The answer to a heartbeat is one of the library's commands, so no earlier one is left when it comes.
        let heartbeat =
            AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        if let Err(RaftError::Fatal(fatal)) = raft.append_entries(heartbeat).await {
            return Err(fatal);
        }
        raft.install_full_snapshot(vote, snapshot).await
    }
}
