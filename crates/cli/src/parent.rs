//! Ties processes to their parents, with Linux's prctl.

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, getppid, set_child_subreaper, set_parent_process_death_signal};
use std::io;

/// Has the kernel kill this process when `parent` ends. To be called in a child between fork and exec.
///
/// The kernel watches the thread that forked, so that thread has to run as long as the child is needed. This only makes
/// system calls: it allocates nothing and takes no lock.
pub(crate) fn die_with(parent: Pid) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have died before the line above.
    if getppid() == Some(parent) { Ok(()) } else { Err(Errno::SRCH.into()) }
}

/// Makes this process the parent of each descendant whose own parent ends.
pub(crate) fn adopt_orphans() -> io::Result<()> {
    Ok(set_child_subreaper(Some(getpid()))?)
}
