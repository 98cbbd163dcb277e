//! Measures the memory, open files and CPU time of a process.

use std::fmt;
use std::path::Path;

/// The resource usage of one process at one time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Vitals {
    /// Memory that it has, in MiB.
    pub(crate) memory_mib: u64,
    /// Open files and sockets.
    pub(crate) files: usize,
    pub(crate) threads: u64,
    /// CPU time since it started, in seconds.
    pub(crate) cpu_s: u64,
}

impl fmt::Display for Vitals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { memory_mib, files, threads, cpu_s } = self;
        write!(f, "{memory_mib:>5} MiB {files:>5} files {threads:>3} threads {cpu_s:>5} s on a core")
    }
}

impl Vitals {
    /// Measures that process. Returns `None` if it is gone.
    pub(crate) fn of(process: u32) -> Option<Self> {
        let directory = Path::new("/proc").join(process.to_string());
        let status = std::fs::read_to_string(directory.join("status")).ok()?;
        let field = |name: &str| -> Option<u64> {
            let line = status.lines().find_map(|line| line.strip_prefix(name))?;
            line.trim_start_matches(':').split_whitespace().next()?.parse().ok()
        };
        let files = std::fs::read_dir(directory.join("fd")).ok()?.count();
        let stat = std::fs::read_to_string(directory.join("stat")).ok()?;
        // Parse after the name, which may contain spaces. The kernel counts 100 ticks per second.
        let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
        let cpu_s = times.filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>() / 100;
        Some(Self { memory_mib: field("VmRSS")? / 1_024, files, threads: field("Threads")?, cpu_s })
    }

    /// Measures this process.
    pub(crate) fn own() -> Self {
        Self::of(std::process::id()).unwrap_or_default()
    }
}
