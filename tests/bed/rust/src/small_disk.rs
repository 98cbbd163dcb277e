//! A small file system in memory, for tests that fill a disk.

use std::path::{Path, PathBuf};
use std::process::Command;

/// A mounted tmpfs; unmounted when dropped.
pub struct SmallDisk {
    pub path: PathBuf,
}

impl SmallDisk {
    /// Mounts one of this size at a new directory in `parent`.
    pub fn mount(parent: &Path, size_kib: usize) -> Self {
        let path = parent.join("disk");
        std::fs::create_dir(&path).unwrap();
        let size = format!("size={size_kib}k");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(&path).output();
        assert!(
            mounted.as_ref().is_ok_and(|output| output.status.success()),
            "this test mounts a small disk: run it as root, with `mount` (package mount): {mounted:?}"
        );
        Self { path }
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(Command::new("umount").arg("--lazy").arg(&self.path).status());
    }
}
