//! Detects whether the previous proxy process may have left requests running.
//!
//! The file `running` in the gate's directory exists while a proxy runs, and stays after one that didn't stop
//! cleanly.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// The file `running`, and whether the previous process left it behind.
#[derive(Debug)]
pub(super) struct Doubt {
    path: PathBuf,
    was_there: bool,
}

impl Doubt {
    /// Creates the file, and notes whether it already existed. Returns once its name is on disk.
    pub(super) fn begin(directory: &Path) -> io::Result<Self> {
        let path = directory.join("running");
        let was_there = match OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path) {
            Ok(_) => false,
            Err(error) if error.kind() == ErrorKind::AlreadyExists => true,
            Err(error) => return Err(error),
        };
        File::open(directory)?.sync_all()?;
        Ok(Self { path, was_there })
    }

    pub(super) fn is_there(&self) -> bool {
        self.was_there
    }

    /// Removes the file; call it when no request is running any more. The removal isn't synced: if the file comes back
    /// after a crash, the next start only waits longer.
    pub(super) fn end(self) -> io::Result<()> {
        fs::remove_file(self.path)
    }
}
