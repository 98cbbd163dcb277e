//! Opens a node's data directory, and checks that its identity, log and snapshots belong together.
//!
//! The layout is `DATA/identity`, `DATA/lock`, `DATA/log/` and `DATA/snapshots/`, and one process at a time may use it. A node
//! never starts as new beside data of an old one: it could vote twice, or serve an empty state as the cluster's.

mod diverged;
mod durable;
mod error;
mod filled;
mod identity;
mod lock;
mod private;

use crate::storage::log_store::{LogOptions, LogStore, scan};
use crate::storage::snapshot_store::SnapshotStore;
pub(crate) use diverged::mark_diverged;
use durable::{make_folder, settle_names};
pub(crate) use durable::{put_in_place, sync_folder};
pub use error::FolderError;
pub(crate) use error::doing;
pub use identity::{FOLDER_FORMAT, Identity};
pub(crate) use identity::{Started, draw_cluster_id, identity_file};
use kunci_process::files::{self, Files};
use kunci_transport::ClusterId;
use kunci_types::{AgreementName, LogIndex, NodeId, Revision};
use lock::FolderLock;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The identity that the configuration expects. `None` accepts the directory's; a new directory then gets node 1 and a new
/// cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expected {
    /// The node.
    pub node_id: Option<NodeId>,
    /// The cluster.
    pub cluster_id: Option<ClusterId>,
    /// For a new directory: the earlier member whose certificate the node keeps.
    pub certificate_of: Option<NodeId>,
    /// For a new cluster: every token will be larger than this.
    pub token_floor: Option<Revision>,
    /// For a new directory: the replication mode of its cluster, a quorum unless this says otherwise.
    pub agreement: Option<AgreementName>,
}

/// A data directory that this process has for itself until this is dropped. Keep it as long as the stores live.
#[derive(Debug)]
pub struct DataFolder {
    files: Arc<dyn Files>,
    path: PathBuf,
    identity: Identity,
    _lock: FolderLock,
}

/// The log and the snapshots of a data directory.
pub struct Stores {
    /// The log and the vote.
    pub log: LogStore,
    /// The snapshots.
    pub snapshots: SnapshotStore,
}

impl DataFolder {
    /// Opens the directory at `path`. Makes it, with a new identity, if it doesn't exist.
    pub async fn open(path: &Path, expected: Expected) -> Result<Self, FolderError> {
        let disk = files::current();
        let files = &*disk;
        make_folder(files, path)?;
        let lock = FolderLock::take(files, path)?;
        private::close(files, path);
        let identity = match Identity::read(files, path)? {
            Some(identity) => identity,
            None => new_identity(files, path, expected).await?,
        };
        check_expected(path, &identity, expected)?;
        Ok(Self { files: disk, path: path.to_owned(), identity, _lock: lock })
    }

    /// Opens a directory that must exist.
    pub(crate) fn open_existing(path: &Path) -> Result<Self, FolderError> {
        let disk = files::current();
        let files = &*disk;
        files.list(path).map_err(doing("open data directory", path))?;
        let lock = FolderLock::take(files, path)?;
        private::close(files, path);
        let Some(identity) = Identity::read(files, path)? else {
            let found = existing_data(files, path)?.unwrap_or_else(|| "nothing of a node".to_owned());
            return Err(FolderError::IdentityMissing { folder: path.to_owned(), found });
        };
        Ok(Self { files: disk, path: path.to_owned(), identity, _lock: lock })
    }

    /// Which node of which cluster this directory belongs to.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Where the directory is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Where the log is.
    pub fn log_folder(&self) -> PathBuf {
        self.path.join("log")
    }

    /// Where the snapshots are.
    pub fn snapshots_folder(&self) -> PathBuf {
        self.path.join("snapshots")
    }

    /// Opens log and snapshots, and checks that they belong together.
    pub async fn open_stores(&self, options: &LogOptions) -> Result<Stores, FolderError> {
        let files = &self.files;
        diverged::check_not_diverged(&**files, &self.path)?;
        let (log_folder, snapshots_folder) = (self.log_folder(), self.snapshots_folder());
        make_folder(&**files, &log_folder)?;
        make_folder(&**files, &snapshots_folder)?;
        settle_names(&**files, &self.path).await?;
        let (log, _) = LogStore::open(&log_folder, options).await?;
        let io = doing("read log", &log_folder);
        let (vote, last, purged) =
            (log.vote().map_err(&io)?, log.last().map_err(&io)?, log.purged().map_err(&io)?);
        let started = Started::new(Arc::clone(files), &self.path, self.identity);
        if vote.is_some() {
            // After a crash between the first vote and its record in the identity file, that record is still missing.
            started.note().await?;
        } else {
            self.check_is_new(last.map(|last| LogIndex::new(last.index)), &snapshots_folder)?;
        }
        let (cluster_id, purged) = (self.identity.cluster_id, purged.map(|purged| purged.index));
        let snapshots = SnapshotStore::open(&snapshots_folder, cluster_id, purged).await?;
        Ok(Stores { log: log.with_started(started), snapshots })
    }

    /// A log without a vote is correct only in a directory that was never used.
    fn check_is_new(&self, last_index: Option<LogIndex>, snapshots_folder: &Path) -> Result<(), FolderError> {
        let found = if let Some(last_index) = last_index {
            format!("entries up to index {last_index} without a vote")
        } else if has_snapshots(&*self.files, snapshots_folder)? {
            "no entry, beside snapshots".to_owned()
        } else if self.identity.has_started {
            "no entry at all".to_owned()
        } else {
            return Ok(());
        };
        Err(FolderError::VoteMissing { folder: self.path.clone(), found })
    }
}

async fn new_identity(files: &dyn Files, path: &Path, expected: Expected) -> Result<Identity, FolderError> {
    if let Some(found) = existing_data(files, path)? {
        return Err(FolderError::IdentityMissing { folder: path.to_owned(), found });
    }
    let node_id = expected.node_id.unwrap_or(NodeId::new(1));
    let identity = Identity {
        cluster_id: expected.cluster_id.map_or_else(|| draw_cluster_id(path), Ok)?,
        node_id,
        id_in_certificate: expected.certificate_of.unwrap_or(node_id),
        agreement: expected.agreement.unwrap_or(AgreementName::Quorum),
        token_floor: expected.token_floor.unwrap_or(Revision::ZERO),
        has_started: false,
    };
    identity.write(files, path).await?;
    Ok(identity)
}

fn check_expected(path: &Path, identity: &Identity, expected: Expected) -> Result<(), FolderError> {
    if let Some(node_id) = expected.node_id
        && node_id != identity.node_id
    {
        return Err(FolderError::OtherNode {
            folder: path.to_owned(),
            found: identity.node_id,
            expected: node_id,
        });
    }
    if let Some(cluster_id) = expected.cluster_id
        && cluster_id != identity.cluster_id
    {
        return Err(FolderError::OtherCluster {
            file: path.to_owned(),
            found: identity.cluster_id,
            expected: cluster_id,
        });
    }
    Ok(())
}

/// Data of an earlier node in the directory, if there is any.
fn existing_data(files: &dyn Files, path: &Path) -> Result<Option<String>, FolderError> {
    if scan::has_log(files, &path.join("log"))? {
        return Ok(Some("a log".to_owned()));
    }
    if has_snapshots(files, &path.join("snapshots"))? {
        return Ok(Some("snapshots".to_owned()));
    }
    Ok(None)
}

fn has_snapshots(files: &dyn Files, folder: &Path) -> Result<bool, FolderError> {
    Ok(files.exists(folder) && !crate::storage::snapshot_store::snapshot_files(files, folder)?.is_empty())
}
