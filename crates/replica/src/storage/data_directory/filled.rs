//! Creates a data directory that has a state before its node starts, for a restore.
//!
//! A restore first makes the file `restoring`, and writes the identity last. A directory with that file and no identity has an
//! unfinished restore. No node starts there, no backup is made from it, and the restore can be repeated.

use super::lock::DirectoryLock;
use super::{DataDirectory, Stores, private};
use crate::storage::directory_error::{DirectoryError, doing};
use crate::storage::durable::{make_directory, settle_names, sync_directory};
use crate::storage::identity::Identity;
use crate::storage::log_store::{LogOptions, LogStore};
use crate::storage::snapshot_store::SnapshotStore;
use kunci_process::files::{self, Access, Files};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A new file system has this directory, and a data directory is often a volume of its own.
const OF_FILE_SYSTEM: &str = "lost+found";

impl DataDirectory {
    /// Makes the directory at `path`, and lets `fill` write its log and its snapshot. The directory must be empty or missing,
    /// unless `old_data` names a directory to which the files of an earlier node or of an unfinished restore are moved.
    pub(crate) async fn make_filled(
        path: &Path,
        identity: Identity,
        old_data: Option<&Path>,
        fill: impl AsyncFnOnce(Stores) -> Result<(), DirectoryError>,
    ) -> Result<(), DirectoryError> {
        let disk = files::current();
        let files = &*disk;
        make_directory(files, path)?;
        if old_data.is_none() {
            check_is_empty(files, path)?;
        }
        let lock = DirectoryLock::take(files, path)?;
        if old_data.is_none() {
            // Another process may have filled the directory before the lock was taken.
            check_is_empty(files, path)?;
        }
        let mark = path.join(private::RESTORING);
        files.open(&mark, Access::Replace).map_err(doing("make file", &mark))?;
        sync_directory(files, path).await?;
        if let Some(old_data) = old_data {
            move_node_files(files, path, old_data).await?;
        }
        private::close(files, path);
        let directory = Self { files: Arc::clone(&disk), path: path.to_owned(), identity, lock };
        directory.fill(fill).await.map_err(|cause| DirectoryError::RestoreFailed {
            old_data: old_data.filter(|old| files.exists(old)).map(Path::to_owned),
            cause: Box::new(cause),
        })?;
        // Beside an identity the file has no meaning, so the restore has succeeded even if it stays.
        drop(files.remove(&mark));
        Ok(())
    }

    async fn fill(
        &self,
        fill: impl AsyncFnOnce(Stores) -> Result<(), DirectoryError>,
    ) -> Result<(), DirectoryError> {
        let (files, path, identity) = (&*self.files, self.path(), self.identity);
        let (log_directory, snapshots_directory) = (self.log_directory(), self.snapshots_directory());
        make_directory(files, &log_directory)?;
        make_directory(files, &snapshots_directory)?;
        settle_names(files, path).await?;
        let (log, _) = LogStore::open(&log_directory, &LogOptions::default()).await?;
        let snapshots = SnapshotStore::open(&snapshots_directory, identity.cluster_id, None).await?;
        fill(Stores { log, snapshots }).await?;
        identity.write(files, path).await
    }
}

/// The identity is moved first, so that no node starts from a part of the old files. The lock file stays, since it is held.
/// If a file can't be moved, the others are put back.
async fn move_node_files(files: &dyn Files, from: &Path, to: &Path) -> Result<(), DirectoryError> {
    let mut old = files.list(from).map_err(doing("list directory", from))?;
    old.retain(|path| private::is_of_node(path) && !path.ends_with("lock"));
    old.sort_by_key(|path| !path.ends_with("identity"));
    let moved = |path: &Path| to.join(path.file_name().unwrap_or_default());
    for (count, path) in old.iter().enumerate() {
        make_directory(files, to)?;
        if let Err(error) = files.rename(path, &moved(path)) {
            for path in old[..count].iter().rev() {
                files.rename(&moved(path), path).map_err(doing("put back old data", &moved(path)))?;
            }
            return Err(doing("move old data", path)(error));
        }
        sync_directory(files, to).await?;
        sync_directory(files, from).await?;
    }
    Ok(())
}

/// Fails if a restore has begun in the data directory `path`, and hasn't finished.
pub(crate) fn check_no_unfinished_restore(files: &dyn Files, path: &Path) -> Result<(), DirectoryError> {
    if files.exists(&path.join(private::RESTORING)) && !files.exists(&path.join("identity")) {
        return Err(DirectoryError::RestoreUnfinished { directory: path.to_owned() });
    }
    Ok(())
}

/// The directories that may have files of the last node of the data directory `path`: that directory itself and, after an unfinished
/// restore, those to which restores have moved files.
pub fn directories_of_old_node(path: &Path) -> Vec<PathBuf> {
    let files = &*files::current();
    let is_unfinished = check_no_unfinished_restore(files, path).is_err();
    let mut all = files.list(path).unwrap_or_default();
    all.retain(|found| is_unfinished && private::is_old_data(found));
    all.push(path.to_owned());
    all
}

/// The lock file doesn't count, since a restore that has failed at once leaves it.
fn check_is_empty(files: &dyn Files, directory: &Path) -> Result<(), DirectoryError> {
    let all = files.list(directory).map_err(doing("list directory", directory))?;
    match all.into_iter().filter(|path| !path.ends_with(OF_FILE_SYSTEM) && !path.ends_with("lock")).min() {
        Some(found) => Err(DirectoryError::NotEmpty { directory: directory.to_owned(), found }),
        None => Ok(()),
    }
}
