//! Minimal replacements for the product's modules that need a disk or peers, including replication in memory.

/// Applies entries in their order on a task of its own, as the consensus library does.
pub(crate) mod replication {
    use crate::log_answer::Refusal;
    use crate::raft_types::{EntryBytes, EntryReplies, LogId};
    use crate::replica_parts::ReplicaParts;
    use crate::scheduled::tokio::sync::{mpsc, oneshot};
    use crate::scheduled::{kunci_process, switch};
    use crate::term::InFlight;
    use kunci_types::LogIndex;
    use std::sync::Arc;

    #[derive(Clone)]
    pub(crate) struct Replication {
        parts: Arc<ReplicaParts>,
        log: mpsc::UnboundedSender<(EntryBytes, oneshot::Sender<WrittenEntry>)>,
    }

    pub(crate) struct AppendedEntry(oneshot::Receiver<WrittenEntry>);

    pub(crate) struct WrittenEntry {
        pub(crate) index: LogIndex,
        pub(crate) replies: EntryReplies,
    }

    impl Replication {
        pub(crate) fn start(parts: &Arc<ReplicaParts>) -> Self {
            let (log, mut entries) = mpsc::unbounded_channel::<(_, oneshot::Sender<_>)>();
            let machine = Arc::clone(&parts.machine);
            kunci_process::spawn(async move {
                let mut index = LogIndex::default();
                while let Some((bytes, written)) = entries.recv().await {
                    index = index.next();
                    let replies = machine.apply_entry(LogId::new_term_index(1, index.get()), &bytes).unwrap();
                    drop(written.send(WrittenEntry { index, replies }));
                }
            });
            Self { parts: Arc::clone(parts), log }
        }

        pub(crate) async fn append(&self, entry: EntryBytes, _: &InFlight) -> AppendedEntry {
            self.write(entry)
        }

        pub(crate) fn write(&self, entry: EntryBytes) -> AppendedEntry {
            let (written, outcome) = oneshot::channel();
            switch();
            self.log.send((entry, written)).unwrap();
            AppendedEntry(outcome)
        }

        pub(crate) async fn prove_lead(&self) -> Result<(), Refusal> {
            self.parts.leadership.term.check_served()
        }
    }

    impl AppendedEntry {
        pub(crate) async fn outcome(self) -> Result<WrittenEntry, Refusal> {
            Ok(self.0.await.unwrap())
        }
    }
}

pub(crate) mod data_directory {
    pub(crate) use ::kunci_replica::data_directory::DirectoryLock;
}

pub(crate) mod directory_error {
    pub(crate) use std::io::Error as DirectoryError;
    use std::path::Path;

    pub(crate) const IF_NO_NODE_STARTS: &str = "there is no disk";

    pub(crate) fn doing(_: &str, _: &Path) -> fn(DirectoryError) -> DirectoryError {
        std::convert::identity
    }
}

pub(crate) mod durable {
    use crate::directory_error::DirectoryError;
    use crate::disk::Files;
    use std::path::Path;

    pub(crate) async fn sync_directory(_: &dyn Files, _: &Path) -> Result<(), DirectoryError> {
        Ok(())
    }
}

pub(crate) mod options {
    pub(crate) use ::kunci_replica::log_store::LogOptions;
}

pub(crate) mod scan {
    use std::path::{Path, PathBuf};

    pub(crate) const BLOCK_BYTES: u64 = 512;

    pub(crate) struct LogFile {
        pub(crate) path: PathBuf,
        pub(crate) start: u64,
    }

    impl LogFile {
        pub(crate) fn at(directory: &Path, start: u64) -> Self {
            Self { path: directory.join(start.to_string()), start }
        }
    }
}

/// The mark matters only after a crash, and no test here has one.
pub(crate) mod synced_mark {
    use crate::disk::Files;
    use std::io;
    use std::path::Path;

    #[derive(Clone, Copy)]
    pub(crate) struct SyncedEnd {
        pub(crate) position: u64,
    }

    pub(crate) struct SyncedMark;

    impl SyncedMark {
        pub(crate) async fn begin(_: &dyn Files, _: &Path, _: SyncedEnd) -> io::Result<Self> {
            Ok(Self)
        }

        pub(crate) fn note(&self, _: SyncedEnd) {}
    }
}

pub(crate) mod replay {
    use crate::raft_types::LogId;
    use kunci_types::{LogIndex, ReplicationMode};

    /// No test here has a priority cluster.
    pub(crate) fn index_of(id: LogId, _: ReplicationMode) -> LogIndex {
        LogIndex::new(id.index)
    }
}

pub(crate) mod replica_parts {
    use crate::leadership::Leadership;
    use crate::state_machine::Machine;
    use std::sync::Arc;

    pub(crate) struct ReplicaParts {
        pub(crate) machine: Arc<Machine>,
        pub(crate) leadership: Arc<Leadership>,
    }
}

/// A `Replica` with the product's methods, except for `check_proposed` and `note_if_slow`.
#[allow(unused_imports, unreachable_pub, reason = "checked in its own crate")]
pub(crate) mod replica {
    use crate::batcher::Batcher;
    use crate::events::{Compacted, Watch};
    use crate::holders::LeaseEndSender;
    use crate::log_answer::Refusal;
    use crate::proposal::ProposalAnswers;
    use crate::replica_parts::ReplicaParts;
    use crate::replication::Replication;
    use kunci_core::command::{Command, Proof};
    use kunci_core::reply::NotHolder;
    use kunci_types::{ResourceName, Revision};
    use std::sync::Arc;
    use tokio::time::Instant;

    #[derive(Clone)]
    pub(crate) struct Replica {
        pub(crate) parts: Arc<ReplicaParts>,
        pub(crate) replication: Replication,
        pub(crate) batcher: Arc<Batcher>,
    }

    impl Replica {
        /// The product also checks the feature level and the room on the disk.
        pub(crate) fn check_proposed(&self, _: &[Command]) -> Result<(), Refusal> {
            self.parts.leadership.term.check_served()
        }

        pub(crate) fn note_if_slow(&self, _: Instant, _: &ProposalAnswers) {}
    }

    include!(concat!(env!("OUT_DIR"), "/replica.rs"));
}

/// A store that never has a snapshot.
pub(crate) mod snapshot_store {
    use crate::raft_types::SnapshotMeta;
    pub(crate) use ::kunci_replica::snapshot_store::SnapshotFile;
    use kunci_types::NodeId;
    use std::io;
    use std::sync::Arc;

    #[derive(Clone, Default)]
    pub(crate) struct SnapshotStore(Arc<()>);

    impl SnapshotStore {
        pub(crate) fn newest(&self) -> Option<SnapshotFile> {
            None
        }

        pub(crate) async fn keep(&self, snapshot: SnapshotFile) -> io::Result<SnapshotFile> {
            Ok(snapshot)
        }

        pub(crate) fn files(&self) -> &Arc<()> {
            &self.0
        }

        pub(crate) async fn write<C>(&self, _: SnapshotMeta, _: NodeId, _: C) -> io::Result<SnapshotFile> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }
}

pub(crate) mod config {
    pub(crate) use ::kunci_replica::{BatchLimits, ReplicaConfig};
}

/// Stands in for the crate `kunci_replica`, from which the audit log's queue imports the observer's types.
pub(crate) mod kunci_replica {
    pub(crate) use super::data_directory;
    pub(crate) use crate::observer::*;
}

/// The part of a denied call's record that the audit log's queue uses.
pub(crate) mod denied {
    #[derive(Debug)]
    pub(crate) struct Denied {
        pub(crate) origin: kunci_types::Origin,
    }

    pub(crate) type DeniedInSession = (Denied, Option<kunci_types::SessionId>);
}
