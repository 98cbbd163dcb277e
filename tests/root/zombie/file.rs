//! The zombie test on a file. Workers open a `FileGate`, which keeps the largest token on disk, for each read and write.

use crate::target::{Fence, Handle, Rejected, Target};
use kunci_fence::{AdmitError, FileGate, OpenError};
use kunci_types::{FencingToken, ResourceName};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Guarantee S9: the fence rejects a late write with an older token. `run` has the steps.
#[test]
fn a_late_write_to_a_file_is_refused_in_every_round() {
    crate::run::run::<Files>();
}

/// A directory for each item: its value, and the gate that guards it.
pub(crate) struct Files(PathBuf);

impl Target for Files {
    const NAME: &'static str = "file";
    type Handle = FileHandle;

    fn start(directory: &Path) -> Self {
        Self(directory.to_owned())
    }

    fn address(&self) -> String {
        self.0.to_str().unwrap().to_owned()
    }

    async fn value(&self, item: &str) -> Option<String> {
        fs::read_to_string(self.0.join(item).join("value")).ok()
    }
}

pub(crate) struct FileHandle {
    directory: PathBuf,
    item: ResourceName,
}

impl FileHandle {
    /// Opens the gate, and waits while another process has it open.
    async fn gate(&self) -> FileGate {
        loop {
            match FileGate::open(&self.directory.join("gate")) {
                Ok(gate) => return gate,
                Err(OpenError::InUse { .. }) => tokio::time::sleep(Duration::from_millis(5)).await,
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// Does something to the file, if the token is admitted.
    async fn under<R>(&self, fence: Fence, token: u64, work: impl FnOnce() -> R) -> Result<R, Rejected> {
        if fence == Fence::Off {
            return Ok(work());
        }
        // Nobody else can have the gate until the work is done: the check and the work are one step.
        let gate = self.gate().await;
        match gate.admit(&self.item, FencingToken::presented(token).unwrap()).await {
            Ok(_) => Ok(work()),
            Err(AdmitError::Rejected(rejected)) => {
                Err(Rejected { found: rejected.found.get(), kept: rejected.kept.get() })
            }
            Err(error) => panic!("{error}"),
        }
    }

    fn put(&self, value: &str) {
        let new = self.directory.join("value.new");
        fs::write(&new, value).unwrap();
        fs::File::open(&new).unwrap().sync_all().unwrap();
        fs::rename(&new, self.directory.join("value")).unwrap();
    }
}

impl Handle for FileHandle {
    async fn open(address: &str, item: &str) -> Self {
        let directory = Path::new(address).join(item);
        fs::create_dir_all(&directory).unwrap();
        Self { directory, item: ResourceName::parse(item).unwrap() }
    }

    async fn write(&mut self, fence: Fence, token: u64, value: &str) -> Result<(), Rejected> {
        self.under(fence, token, || self.put(value)).await
    }

    async fn read(&mut self, fence: Fence, token: u64) -> Result<String, Rejected> {
        self.under(fence, token, || fs::read_to_string(self.directory.join("value")).unwrap()).await
    }
}
