//! The files of a test in virtual time. They are the system's, and a test can make their syncs hang.

use kunci_process::files::{Access, FileLock, Files, OpenFile, Synced};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use tokio::sync::watch;

/// The directories in which no sync of a file's data ends.
static HUNG: LazyLock<watch::Sender<BTreeSet<PathBuf>>> = LazyLock::new(watch::Sender::default);

/// Makes the syncs of the log in a data directory hang, until it is dropped.
pub struct HungDisk(PathBuf);

impl HungDisk {
    pub fn under(directory: &Path) -> Self {
        HUNG.send_modify(|hung| hung.extend([directory.to_owned()]));
        Self(directory.to_owned())
    }
}

impl Drop for HungDisk {
    fn drop(&mut self) {
        HUNG.send_modify(|hung| hung.retain(|directory| *directory != self.0));
    }
}

/// The system's files, used on the caller's thread. Virtual time would pass while another thread works.
#[derive(Debug)]
pub(super) struct InlineFiles(pub(super) Arc<dyn Files>);

#[derive(Debug)]
struct InlineFile(Arc<dyn OpenFile>, PathBuf);

macro_rules! delegate {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, $($argument: $type),*) -> $result { self.0.$name($($argument),*) })*
    };
}

impl Files for InlineFiles {
    fn blocks(&self) -> bool {
        false
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>> {
        Ok(Arc::new(InlineFile(self.0.open(path, access)?, path.to_owned())))
    }

    delegate! {
        exists(path: &Path) -> bool;
        is_directory(path: &Path) -> bool;
        make_directory(path: &Path) -> io::Result<()>;
        list(directory: &Path) -> io::Result<Vec<PathBuf>>;
        read(path: &Path) -> io::Result<Vec<u8>>;
        rename(from: &Path, to: &Path) -> io::Result<()>;
        remove(path: &Path) -> io::Result<()>;
        sync_directory(directory: &Path) -> Synced;
        sync_way_to(directory: &Path) -> Synced;
        lock(path: &Path) -> io::Result<FileLock>;
        make_private(path: &Path) -> io::Result<bool>;
        free_bytes(directory: &Path) -> io::Result<u64>;
    }
}

impl OpenFile for InlineFile {
    fn sync_data(&self) -> Synced {
        let (file, path) = (Arc::clone(&self.0), self.1.clone());
        Box::pin(async move {
            let is_working =
                |hung: &BTreeSet<PathBuf>| !hung.iter().any(|directory| path.starts_with(directory));
            // The wait must not yield to other tasks unless the disk hangs.
            if !is_working(&HUNG.borrow()) {
                drop(HUNG.subscribe().wait_for(is_working).await);
            }
            file.sync_data().await
        })
    }

    delegate! {
        bytes() -> io::Result<u64>;
        read_at(into: &mut [u8], offset: u64) -> io::Result<usize>;
        append(bytes: &[u8]) -> io::Result<()>;
        pad(bytes: u64) -> io::Result<()>;
        write_at_start(bytes: &[u8]) -> io::Result<()>;
        write_again(bytes: &[u8], offset: u64) -> io::Result<()>;
        cut(bytes: u64) -> io::Result<()>;
        sync_all() -> Synced;
    }
}
