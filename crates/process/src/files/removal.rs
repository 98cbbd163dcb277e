//! Removes a large file's name at once, and frees its blocks in small steps.
//!
//! While a file system frees and discards a hundred megabytes, every sync on the same disk can wait for hundreds of milliseconds.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::LazyLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

const STEP_BYTES: u64 = 1 << 20;
const PAUSE: Duration = Duration::from_millis(4);
/// More files than these don't wait, and are freed at once.
const WAITING_MAX: usize = 128;
/// With less free space, the caller probably removes the file because it needs the room.
const FREE_BYTES_MIN: u64 = 2 << 30;

static TO_FREE: LazyLock<SyncSender<RemovedFile>> = LazyLock::new(|| {
    let (sender, files) = sync_channel::<RemovedFile>(WAITING_MAX);
    // After any error the file is closed, which frees all of it.
    let run = move || files.into_iter().for_each(|removed| drop(removed.shrink()));
    drop(std::thread::Builder::new().name("remover".to_owned()).spawn(run));
    sender
});

pub(super) fn remove(path: &Path) -> io::Result<()> {
    let large = RemovedFile::open_if_large(path);
    fs::remove_file(path)?;
    if let Some(large) = large {
        drop(TO_FREE.try_send(large));
    }
    Ok(())
}

struct RemovedFile {
    file: File,
    directory: File,
}

impl RemovedFile {
    fn open_if_large(path: &Path) -> Option<Self> {
        fs::symlink_metadata(path).ok().filter(|found| found.is_file() && found.len() > STEP_BYTES)?;
        rustix::fs::statvfs(path)
            .ok()
            .filter(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) >= FREE_BYTES_MIN)?;
        Some(Self {
            file: OpenOptions::new().write(true).open(path).ok()?,
            directory: File::open(path.parent()?).ok()?,
        })
    }

    /// Empties the file, unless somebody can still read it.
    fn shrink(&self) -> io::Result<()> {
        // Otherwise a power cut could bring the name back, with a part of the content.
        self.directory.sync_all()?;
        let found = self.file.metadata()?;
        if found.nlink() == 0 && self.is_only_handle() {
            for steps_left in (0..found.len().div_ceil(STEP_BYTES)).rev() {
                self.file.set_len(steps_left * STEP_BYTES)?;
                std::thread::sleep(PAUSE);
            }
        }
        Ok(())
    }

    /// Linux grants a write lease only on a file that nobody else has open.
    #[expect(unsafe_code, reason = "rustix has no file leases")]
    fn is_only_handle(&self) -> bool {
        // SAFETY: The descriptor is open, and this command takes an integer.
        let set = |lease: i32| unsafe { libc::fcntl(self.file.as_raw_fd(), libc::F_SETLEASE, lease) } == 0;
        set(libc::F_WRLCK) && set(libc::F_UNLCK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: u64 = 2 * STEP_BYTES + 1;

    /// The length of a file after its removal, if `keep` got its path before.
    fn bytes_left<T>(keep: impl FnOnce(&Path) -> T) -> u64 {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let removed =
            RemovedFile { file: File::create(&path).unwrap(), directory: File::open(&directory).unwrap() };
        removed.file.set_len(BYTES).unwrap();
        let _kept = keep(&path);
        fs::remove_file(&path).unwrap();
        removed.shrink().unwrap();
        removed.file.metadata().unwrap().len()
    }

    #[test]
    fn only_a_file_without_a_reader_or_another_name_shrinks() {
        assert_eq!(bytes_left(|_| ()), 0);
        assert_eq!(bytes_left(|path| File::open(path).unwrap()), BYTES);
        assert_eq!(bytes_left(|path| fs::hard_link(path, path.with_extension("copy")).unwrap()), BYTES);
    }
}
