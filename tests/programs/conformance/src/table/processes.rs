//! Finds the processes of a program in `/proc`.

use anyhow::Context;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::fs;
use std::io::BufRead;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

pub(super) struct ProgramProcess {
    pub(super) id: u32,
    pub(super) handle: OwnedFd,
}

/// The processes of the program with this directory. They are found by a variable that they inherit, since they may have left
/// their parent, their group and their session.
pub(super) fn find(directory: &Path) -> Vec<ProgramProcess> {
    let variable = format!("directory={}", directory.display());
    let open = |entry: fs::DirEntry| {
        let id: u32 = entry.file_name().to_str()?.parse().ok()?;
        // The descriptor comes first, so the id can't pass to another process after the check.
        let handle = pidfd_open(Pid::from_raw(id.try_into().ok()?)?, PidfdFlags::empty()).ok()?;
        let variables = fs::read(entry.path().join("environ")).ok()?;
        BufRead::split(&variables[..], 0).flatten().find(|found| *found == variable.as_bytes())?;
        Some(ProgramProcess { id, handle })
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(open).collect()
}

impl ProgramProcess {
    /// Returns whether the process still existed.
    pub(super) fn signal(&self, signal: Signal) -> bool {
        pidfd_send_signal(&self.handle, signal).is_ok()
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.id).into()
    }

    /// The last number in a line of its file `status`.
    pub(super) fn status(&self, field: &str) -> anyhow::Result<u64> {
        let status = fs::read_to_string(self.file("status"))?;
        let values = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        let number =
            values.and_then(|values| values.split_whitespace().rev().find_map(|value| value.parse().ok()));
        number.with_context(|| format!("the status of process {} has no number for {field}", self.id))
    }

    pub(super) fn is_child_of(&self, parent: u32) -> bool {
        self.status("PPid").is_ok_and(|found| found == u64::from(parent))
    }

    /// A hook that still waits for its start has that name too, but isn't the wrapper's child.
    pub(super) fn is_named_reaper(&self) -> bool {
        fs::read(self.file("cmdline")).is_ok_and(|line| line.starts_with(b"lock-reaper\0"))
    }
}
