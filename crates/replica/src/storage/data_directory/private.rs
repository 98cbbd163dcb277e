//! No other account on the machine may read a data directory, because a lease id in it lets its reader release the lock.
//!
//! This file removes other accounts' permissions from a directory that an earlier version or a person left readable. It
//! changes only the node's own files, and never stops a node from starting.

use super::diverged::DIVERGED;
use kunci_process::files::Files;
use std::io;
use std::path::Path;

/// The node's own files and directories, in the order in which they are made private.
const OWN: [&str; 8] =
    ["log", "snapshots", "identity", "identity.tmp", "lock", DIVERGED, RESTORED_FROM, "restored-from.tmp"];
/// The prefix of the audit log's files.
const AUDIT: &str = "audit";
/// The prefix of a directory to which a restore has moved an earlier node's files.
pub(crate) const OLD_DATA: &str = "replaced-by-";
/// The file in which a restore records which clusters the new one continues.
pub(crate) const RESTORED_FROM: &str = "restored-from";
/// The file that a restore makes before it changes anything else.
pub(super) const RESTORING: &str = "restoring";

/// Removes the permissions of other accounts, and logs that.
pub(super) fn close(files: &dyn Files, directory: &Path) {
    match try_close(files, directory) {
        Ok(false) => {}
        Ok(true) => tracing::warn!(
            "data directory {} was open to other accounts of this machine, who could read lease ids there and release \
             locks with them; it is closed now",
            directory.display()
        ),
        Err(error) => tracing::warn!(
            "data directory {} is open to other accounts of this machine, who can read lease ids there and release locks \
             with them; closing it failed: {error}; give the directory to the account that runs the node",
            directory.display()
        ),
    }
}

fn try_close(files: &dyn Files, directory: &Path) -> io::Result<bool> {
    let there = files.list(directory)?;
    let mut was_open = false;
    for path in OWN.map(|name| directory.join(name)).iter().filter(|path| there.contains(path)) {
        was_open |= files.make_private(path)?;
        if files.is_directory(path) {
            for file in files.list(path)? {
                was_open |= files.make_private(&file)?;
            }
        }
    }
    // The directory itself stays readable if it holds other people's files, or is the root of a volume that another account owns.
    // The node's own files are private by now.
    if there.iter().all(|path| is_expected(path)) {
        was_open |= files.make_private(directory).unwrap_or(false);
    }
    Ok(was_open)
}

/// Whether a node has written this file or directory.
pub(super) fn is_of_node(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    OWN.contains(&&*name) || name.starts_with(AUDIT)
}

/// Whether a restore has moved an earlier node's files into this directory.
pub(super) fn is_old_data(path: &Path) -> bool {
    path.file_name().unwrap_or_default().to_string_lossy().starts_with(OLD_DATA)
}

fn is_expected(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    is_of_node(path) || name.starts_with("lost+found") || is_old_data(path) || name == RESTORING
}

#[cfg(test)]
mod tests {
    use crate::storage::data_directory::{DataDirectory, Expected};
    use crate::storage::log_store::LogOptions;
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;
    use std::path::Path;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    fn open_to_all(directory: &Path) {
        for item in fs::read_dir(directory).unwrap() {
            let path = item.unwrap().path();
            if path.is_dir() {
                open_to_all(&path);
            } else {
                fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
            }
        }
        fs::set_permissions(directory, Permissions::from_mode(0o755)).unwrap();
    }

    async fn life(data: &Path) {
        let directory = DataDirectory::open(data, Expected::default()).await.unwrap();
        drop(directory.open_stores(&LogOptions::default()).await.unwrap());
    }

    #[tokio::test]
    async fn nobody_else_may_read_a_data_directory_not_even_one_that_was_open() {
        let machine = kunci_harness::tempdir();
        let data = machine.path().join("data");
        life(&data).await;
        assert_eq!((mode(&data), mode(&data.join("log"))), (0o700, 0o700));
        assert_eq!((mode(&data.join("identity")), mode(&data.join("lock"))), (0o600, 0o600));

        open_to_all(&data);
        life(&data).await;
        for path in ["", "log", "snapshots"] {
            assert_eq!(mode(&data.join(path)), 0o700, "{path:?}");
        }
        for file in fs::read_dir(data.join("log")).unwrap() {
            assert_eq!(mode(&file.unwrap().path()), 0o600);
        }
    }

    #[tokio::test]
    async fn a_data_directory_that_holds_other_files_keeps_its_permissions() {
        let shared = kunci_harness::tempdir();
        fs::write(shared.path().join("theirs"), "").unwrap();
        fs::set_permissions(shared.path(), Permissions::from_mode(0o755)).unwrap();
        life(shared.path()).await;
        assert_eq!((mode(shared.path()), mode(&shared.path().join("log"))), (0o755, 0o700));
    }
}
