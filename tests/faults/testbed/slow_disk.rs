//! A disk that is slow, or fails: the node's own syncs are held back or refused by `strace`.
//!
//! Only the log's thread is traced, so the rest of the node, including its heartbeats, runs at full speed.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The thread that writes and syncs the log.
const LOG_THREAD: &str = "log-writer";

/// What a sync does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskFault {
    /// Each sync takes this much longer.
    Slow(Duration),
    /// Fails with an I/O error.
    Fails,
}

/// An injected disk fault, which lasts until this is dropped.
pub(crate) struct SlowDisk {
    tracer: Child,
}

impl SlowDisk {
    /// Injects the fault into the log syncs of a process. The output of `strace` goes to `log`.
    pub(super) fn of(process: u32, fault: DiskFault, log: &Path) -> Self {
        let thread = log_thread(process).expect("the node has no thread that syncs the log");
        let inject = match fault {
            DiskFault::Slow(by) => format!("inject=fdatasync,fsync:delay_enter={}", by.as_micros()),
            DiskFault::Fails => "inject=fdatasync,fsync:error=EIO".to_owned(),
        };
        let words = File::options().create(true).append(true).open(log).unwrap();
        let mut tracer = Command::new("strace");
        tracer.args(["-p", &thread.to_string(), "-e", "trace=fdatasync,fsync", "-e", &inject]);
        let tracer = tracer.stdin(Stdio::null()).stdout(Stdio::null()).stderr(words).spawn().unwrap();
        let traced = Path::new("/proc").join(process.to_string()).join("task").join(thread.to_string());
        let is_traced = || match std::fs::read_to_string(traced.join("status")) {
            Ok(status) => (!status.contains("TracerPid:\t0\n")).then_some(()),
            // The node was traced, and exited at its first failed sync.
            Err(_) => Some(()),
        };
        crate::clock::wait_for(Duration::from_secs(5), is_traced).expect("strace doesn't attach to the node");
        Self { tracer }
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // TERM, so that `strace` detaches from the node cleanly.
        let process = rustix::process::Pid::from_child(&self.tracer);
        rustix::process::kill_process(process, rustix::process::Signal::TERM).ok();
        drop(self.tracer.wait());
    }
}

fn log_thread(process: u32) -> Option<u32> {
    let tasks = std::fs::read_dir(Path::new("/proc").join(process.to_string()).join("task")).ok()?;
    let is_it = |task: &std::path::PathBuf| {
        std::fs::read_to_string(task.join("comm")).is_ok_and(|name| name.trim() == LOG_THREAD)
    };
    let task = tasks.flatten().map(|task| task.path()).find(is_it)?;
    task.file_name()?.to_str()?.parse().ok()
}
