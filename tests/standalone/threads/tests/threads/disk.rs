//! A disk in memory for the log's writer. It knows which bytes are synced, and other threads go on during a sync.

use crate::scheduled::switch;
use kunci_process::files::Access;
use std::future::{Ready, ready};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

/// The methods of the product's trait that the writer uses.
pub(crate) trait Files: Send + Sync {
    fn blocks(&self) -> bool;
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn OpenFile>>;
    fn remove(&self, path: &Path) -> io::Result<()>;
}

/// The methods of the product's trait that the writer uses.
pub(crate) trait OpenFile: Send + Sync {
    fn append(&self, bytes: &[u8]) -> io::Result<()>;
    fn pad(&self, bytes: u64) -> io::Result<()>;
    fn cut(&self, bytes: u64) -> io::Result<()>;
    fn sync_data(&self) -> Ready<io::Result<()>>;
}

/// Both the disk and its newest file.
#[derive(Clone, Default)]
pub(crate) struct Disk(Arc<Mutex<Content>>);

#[derive(Default)]
pub(crate) struct Content {
    /// The bytes of all files.
    bytes: Vec<u8>,
    pub(crate) synced: Vec<u8>,
    pub(crate) is_padded: bool,
    /// The first sync of this byte fails. Later ones succeed, as they may on Linux.
    pub(crate) bad_byte: Option<u8>,
}

impl Disk {
    pub(crate) fn content(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap()
    }
}

impl Files for Disk {
    fn blocks(&self) -> bool {
        true
    }

    fn open(&self, path: &Path, _: Access) -> io::Result<Arc<dyn OpenFile>> {
        let synced = self.content().synced.len();
        assert!(
            path.ends_with(synced.to_string()),
            "out of order: file {path:?} begins after {synced} bytes"
        );
        Ok(Arc::new(self.clone()))
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl OpenFile for Disk {
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        self.content().bytes.extend(bytes);
        Ok(())
    }

    fn pad(&self, _: u64) -> io::Result<()> {
        self.content().is_padded = true;
        Ok(())
    }

    fn cut(&self, _: u64) -> io::Result<()> {
        switch();
        self.content().is_padded = false;
        Ok(())
    }

    fn sync_data(&self) -> Ready<io::Result<()>> {
        let bytes = self.content().bytes.clone();
        switch();
        let mut content = self.content();
        if content.bad_byte.take_if(|bad| bytes.contains(bad)).is_some() {
            return ready(Err(io::Error::other("a bad block")));
        }
        content.synced = bytes;
        ready(Ok(()))
    }
}
