//! Opens a node's data directory, and checks that its identity, log and snapshots belong together.
//!
//! The layout is `DATA/identity`, `DATA/lock`, `DATA/log/` and `DATA/snapshots/`, and one process at a time may use it. A node
//! never starts as new beside data of an old one: it could vote twice, or serve an empty state as the cluster's.

mod diverged;
mod filled;
mod inspect;
mod lock;
mod private;

use crate::storage::directory_error::doing;
pub use crate::storage::directory_error::{DirectoryError, IF_NO_NODE_STARTS};
use crate::storage::durable::{make_directory, settle_names};
pub use crate::storage::identity::{DIRECTORY_FORMAT, Identity};
use crate::storage::identity::{Started, draw_cluster_id};
use crate::storage::log_store::{LogOptions, LogStore, scan};
use crate::storage::snapshot_store::SnapshotStore;
pub(crate) use diverged::{check_not_diverged, mark_diverged};
pub(crate) use filled::check_no_unfinished_restore;
pub use filled::directories_of_old_node;
pub(crate) use inspect::inspect;
use kunci_process::files::{self, Files};
use kunci_transport::ClusterId;
use kunci_types::{LogIndex, NodeId, ReplicationMode, Revision};
pub use lock::DirectoryLock;
pub(crate) use private::{OLD_DATA, RESTORED_FROM};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The identity that the configuration expects. `None` accepts the directory's; a new directory then gets node 1 and a new
/// cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expected {
    pub node_id: Option<NodeId>,
    pub cluster_id: Option<ClusterId>,
    /// For a new directory: the earlier member whose certificate the node keeps.
    pub certificate_of: Option<NodeId>,
    /// For a new cluster: every token will be larger than this.
    pub token_floor: Option<Revision>,
    /// For a new directory: the replication mode of its cluster, a quorum unless this says otherwise.
    pub replication: Option<ReplicationMode>,
}

/// A data directory that this process has for itself until this is dropped. After that, its stores can change nothing.
#[derive(Debug)]
pub struct DataDirectory {
    files: Arc<dyn Files>,
    path: PathBuf,
    identity: Identity,
    lock: DirectoryLock,
}

/// The log and the snapshots of a data directory.
pub struct Stores {
    /// The log and the vote.
    pub log: LogStore,
    pub snapshots: SnapshotStore,
}

impl DataDirectory {
    /// Opens the directory at `path`. Makes it, with a new identity, if it doesn't exist.
    pub async fn open(path: &Path, expected: Expected) -> Result<Self, DirectoryError> {
        let disk = files::current();
        let files = &*disk;
        make_directory(files, path)?;
        let lock = DirectoryLock::take(files, path)?;
        private::close(files, path);
        let identity = match Identity::read(files, path)? {
            Some(identity) => identity,
            None => new_identity(files, path, expected).await?,
        };
        check_expected(path, &identity, expected)?;
        Ok(Self { files: disk, path: path.to_owned(), identity, lock })
    }

    /// Opens a directory that must exist.
    pub(crate) fn open_existing(path: &Path) -> Result<Self, DirectoryError> {
        let disk = files::current();
        let files = &*disk;
        files.list(path).map_err(doing("open data directory", path))?;
        let lock = DirectoryLock::take(files, path)?;
        private::close(files, path);
        let Some(identity) = Identity::read(files, path)? else {
            let Some(found) = existing_data(files, path)? else {
                let why = "it has no identity file, no log and no snapshot; name the directory that the node's --data names";
                return Err(doing("use data directory", path)(std::io::Error::other(why)));
            };
            return Err(DirectoryError::IdentityMissing { directory: path.to_owned(), found });
        };
        Ok(Self { files: disk, path: path.to_owned(), identity, lock })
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
    pub fn log_directory(&self) -> PathBuf {
        self.path.join("log")
    }

    /// Where the snapshots are.
    pub fn snapshots_directory(&self) -> PathBuf {
        self.path.join("snapshots")
    }

    /// The lock, for a writer that doesn't use the stores.
    pub fn lock(&self) -> DirectoryLock {
        self.lock.clone()
    }

    /// Opens log and snapshots, and checks that they belong together.
    pub async fn open_stores(&self, options: &LogOptions) -> Result<Stores, DirectoryError> {
        files::using(self.lock.guard(&self.files), self.open_stores_in_current_files(options)).await
    }

    async fn open_stores_in_current_files(&self, options: &LogOptions) -> Result<Stores, DirectoryError> {
        let files = &files::current();
        check_not_diverged(&**files, &self.path)?;
        let (log_directory, snapshots_directory) = (self.log_directory(), self.snapshots_directory());
        make_directory(&**files, &log_directory)?;
        make_directory(&**files, &snapshots_directory)?;
        settle_names(&**files, &self.path).await?;
        let (log, _) = LogStore::open(&log_directory, options).await?;
        let io = doing("read log", &log_directory);
        let (vote, last, purged) =
            (log.vote().map_err(&io)?, log.last().map_err(&io)?, log.purged().map_err(&io)?);
        let started = Started::new(Arc::clone(files), &self.path, self.identity);
        if vote.is_some() {
            // After a crash between the first vote and its record in the identity file, that record is still missing.
            started.note().await?;
        } else {
            check_is_new(&**files, &self.path, &self.identity, last.map(|last| LogIndex::new(last.index)))?;
        }
        let (cluster_id, purged) = (self.identity.cluster_id, purged.map(|purged| purged.index));
        let snapshots = SnapshotStore::open(&snapshots_directory, cluster_id, purged).await?;
        Ok(Stores { log: log.with_started(started), snapshots })
    }

    /// Makes the directory that of another node. Only a directory whose node has never run may be given one.
    pub(crate) async fn change_node(&mut self, node_id: NodeId) -> Result<(), DirectoryError> {
        self.identity = Identity { node_id, id_in_certificate: node_id, ..self.identity };
        self.identity.write(&*self.files, &self.path).await
    }
}

/// A log without a vote is correct only in a directory that was never used.
fn check_is_new(
    files: &dyn Files,
    path: &Path,
    identity: &Identity,
    last_index: Option<LogIndex>,
) -> Result<(), DirectoryError> {
    let found = if let Some(last_index) = last_index {
        format!("entries up to index {last_index} without a vote")
    } else if has_snapshots(files, &path.join("snapshots"))? {
        "no entry, beside snapshots".to_owned()
    } else if identity.has_started {
        "no entry at all".to_owned()
    } else {
        return Ok(());
    };
    Err(DirectoryError::VoteMissing { directory: path.to_owned(), found })
}

async fn new_identity(
    files: &dyn Files,
    path: &Path,
    expected: Expected,
) -> Result<Identity, DirectoryError> {
    if let Some(found) = existing_data(files, path)? {
        return Err(DirectoryError::IdentityMissing { directory: path.to_owned(), found });
    }
    let node_id = expected.node_id.unwrap_or(NodeId::new(1));
    let identity = Identity {
        cluster_id: expected.cluster_id.map_or_else(|| draw_cluster_id(path), Ok)?,
        node_id,
        id_in_certificate: expected.certificate_of.unwrap_or(node_id),
        replication: expected.replication.unwrap_or(ReplicationMode::Quorum),
        token_floor: expected.token_floor.unwrap_or(Revision::ZERO),
        has_started: false,
    };
    identity.write(files, path).await?;
    Ok(identity)
}

fn check_expected(path: &Path, identity: &Identity, expected: Expected) -> Result<(), DirectoryError> {
    if let Some(node_id) = expected.node_id
        && node_id != identity.node_id
    {
        return Err(DirectoryError::OtherNode {
            directory: path.to_owned(),
            found: identity.node_id,
            expected: node_id,
        });
    }
    if let Some(cluster_id) = expected.cluster_id
        && cluster_id != identity.cluster_id
    {
        return Err(DirectoryError::OtherCluster {
            file: path.to_owned(),
            found: identity.cluster_id,
            expected: cluster_id,
        });
    }
    Ok(())
}

/// Data of an earlier node in a directory without an identity, if there is any. Fails if a restore there didn't finish.
fn existing_data(files: &dyn Files, path: &Path) -> Result<Option<String>, DirectoryError> {
    check_no_unfinished_restore(files, path)?;
    if scan::has_log(files, &path.join("log"))? {
        return Ok(Some("a log".to_owned()));
    }
    if has_snapshots(files, &path.join("snapshots"))? {
        return Ok(Some("snapshots".to_owned()));
    }
    Ok(None)
}

fn has_snapshots(files: &dyn Files, directory: &Path) -> Result<bool, DirectoryError> {
    Ok(files.exists(directory)
        && !crate::storage::snapshot_store::snapshot_files(files, directory)?.is_empty())
}
