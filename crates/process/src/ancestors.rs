//! Identifies the running process and its ancestors through `/proc`. A simulated process has neither an id nor ancestors.

use crate::proc_stat::ProcStat;
use crate::process::current;
use std::io;
use std::iter::successors;

/// The most ancestors that are read. Process ids that are reused during the walk could form a circle.
const ANCESTORS_MAX: usize = 4_096;

/// One process of this machine. The start time tells it from a later process with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessIdentity {
    pid: u32,
    start: u64,
}

impl ProcessIdentity {
    /// The process with this id and this start time, which is field 22 of `/proc/<pid>/stat`.
    pub const fn new(pid: u32, start: u64) -> Self {
        Self { pid, start }
    }

    /// The caller's process.
    ///
    /// # Errors
    /// An I/O error if `/proc/self/stat` can't be read, and `Unsupported` in a simulated process and on macOS.
    pub fn current() -> io::Result<Self> {
        read("self").map(|(identity, _)| identity)
    }

    /// The process id.
    pub const fn pid(self) -> u32 {
        self.pid
    }

    /// The start time, in clock ticks after the boot.
    pub const fn start(self) -> u64 {
        self.start
    }

    /// Whether this is the parent of the caller's process, or an ancestor of that parent. False if `/proc` can't tell.
    pub fn is_ancestor(self) -> bool {
        let line = successors(read("self").ok(), |(_, parent)| read(&parent.to_string()).ok());
        line.skip(1).take(ANCESTORS_MAX).any(|(ancestor, _)| ancestor == self)
    }
}

/// Reads a process, and the id of its parent.
fn read(pid: &str) -> io::Result<(ProcessIdentity, u32)> {
    if current::look(|_| ()).is_some() {
        return Err(io::Error::new(io::ErrorKind::Unsupported, "a simulated process has no process id"));
    }
    if cfg!(not(target_os = "linux")) {
        return Err(io::Error::new(io::ErrorKind::Unsupported, "a process can be a guardian only on Linux"));
    }
    let path = format!("/proc/{pid}/stat");
    identity_and_parent(&ProcStat::read(&path)?)
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, format!("{path} lacks the usual fields")))
}

fn identity_and_parent(stat: &ProcStat) -> Option<(ProcessIdentity, u32)> {
    Some((ProcessIdentity { pid: stat.field(1)?, start: stat.field(22)? }, stat.field(4)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_programs_name_is_not_taken_for_fields() {
        let parse = |stat: &str| identity_and_parent(&ProcStat::parse(stat.as_bytes()).unwrap());
        let stat = "12 (a) S 1 (b) R 7 12 12 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 1 0 4711 0 0\n";
        assert_eq!(parse(stat), Some((ProcessIdentity::new(12, 4_711), 7)));
        assert_eq!(parse("12 (a) R 7"), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn an_ancestor_needs_both_its_id_and_its_start_time() {
        let (own, parent) = read("self").unwrap();
        let (parent, _) = read(&parent.to_string()).unwrap();
        assert!(parent.is_ancestor());
        assert!(!ProcessIdentity::new(parent.pid, parent.start + 1).is_ancestor());
        assert!(!own.is_ancestor());
    }
}
