//! The errors of a data directory. Each message says what was found, what was expected, and what to do.

use kunci_transport::ClusterId;
use kunci_types::NodeId;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// How a person repairs a member whose data can't be trusted.
const REBUILD: &str = "in a cluster, rebuild this member: stop it, move its data directory away, start it again \
    with an empty one and --expect-data=false --wait-for-cluster, and run `kunci cluster repair --after 0s`; \
    for a single node: `kunci backup restore`";

/// Why a data directory can't be used.
#[derive(Debug, Error)]
pub enum DirectoryError {
    /// Another process has the directory.
    #[error(
        "data directory {} is in use by {}; stop that process or give this one a data directory of its own",
        directory.display(), process.as_deref().map_or("another process".to_owned(), |id| format!("process {id}"))
    )]
    InUse {
        directory: PathBuf,
        /// The id that the other process left in the lock file, if it can be read.
        process: Option<String>,
    },

    /// A restore was given a directory that has something in it.
    #[error(
        "data directory {} isn't empty: it has {}; move it away, or name an empty directory",
        directory.display(), found.display()
    )]
    NotEmpty {
        /// The data directory.
        directory: PathBuf,
        /// One of the things in it.
        found: PathBuf,
    },

    /// Data without an identity.
    #[error(
        "data directory {} holds {found} but no identity file; refusing to start as a new node beside existing \
        data; put the identity file back, or {REBUILD}", directory.display()
    )]
    IdentityMissing {
        directory: PathBuf,
        /// What is there.
        found: String,
    },

    /// An identity that can't be read.
    #[error(
        "identity file {} is damaged: {what}; refusing to guess which cluster and node this is; put the file \
        back, or {REBUILD}", file.display()
    )]
    IdentityDamaged {
        file: PathBuf,
        /// What is wrong with it.
        what: String,
    },

    /// A later version wrote it.
    #[error(
        "{} has format {found}, this version reads up to format {known}; start the version that wrote it, or \
        a later one", file.display()
    )]
    NewerFormat {
        file: PathBuf,
        /// The format it says it has.
        found: u32,
        /// The newest format known here.
        known: u32,
    },

    /// The directory of another node.
    #[error(
        "data directory {} belongs to node {found}, the configuration says node {expected}; correct the node id \
        or the data directory", directory.display()
    )]
    OtherNode {
        directory: PathBuf,
        /// The node in the identity.
        found: NodeId,
        /// The node that was asked for.
        expected: NodeId,
    },

    /// Data of another cluster.
    #[error("{} belongs to cluster {found}, expected cluster {expected}; correct the data directory", file.display())]
    OtherCluster {
        /// The file or directory.
        file: PathBuf,
        found: ClusterId,
        expected: ClusterId,
    },

    /// The node took part in a cluster, and its vote is gone.
    #[error(
        "data directory {} belongs to a node that has voted, but its log holds no vote ({found}); without it the \
        node could vote twice in one term, so it refuses to start; put DATA/log back, or {REBUILD}",
        directory.display()
    )]
    VoteMissing {
        directory: PathBuf,
        /// What the log holds instead.
        found: String,
    },

    /// A record in the log is damaged.
    #[error(
        "log file {} is damaged at byte {at}: {what}; an entry there may have been acknowledged, so it isn't \
        cut; check the disk, then {REBUILD}", file.display()
    )]
    LogDamaged {
        file: PathBuf,
        /// Where the damaged record begins.
        at: u64,
        /// What is wrong with it.
        what: String,
    },

    /// The node's state differed from that of a majority.
    #[error(
        "data directory {} can't be trusted: {what}; check this machine's memory, keep the directory for a bug report, and {REBUILD}",
        directory.display()
    )]
    Diverged {
        directory: PathBuf,
        /// At which log index the state differed, and from which members.
        what: String,
    },

    /// No snapshot reaches to where the log begins.
    #[error(
        "the log begins after index {purged}, and {found} in {}; the entries before can't be recovered here; \
        check the disk, then {REBUILD}", directory.display()
    )]
    SnapshotMissing {
        /// The directory of the snapshots.
        directory: PathBuf,
        /// The last index that the log doesn't have any more.
        purged: u64,
        /// What the snapshots are.
        found: String,
    },

    /// A file operation failed.
    #[error("{what} {}: {source}", path.display())]
    Io {
        /// The operation that failed, such as "read log file".
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's answer.
        source: io::Error,
    },
}

/// Wraps a failed file operation with a description of it.
pub(crate) fn doing(what: &'static str, path: &Path) -> impl Fn(io::Error) -> DirectoryError {
    move |source| DirectoryError::Io { what, path: path.to_owned(), source }
}
