//! A disk that is slow, or fails: the node's own syncs are held back or refused by `strace`.
//!
//! Only the threads that sync the log are traced, so that the node serves its clients at full speed.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The threads that sync the log. A follower uses its replication thread while syncs are quick.
const LOG_THREADS: [&str; 2] = ["log-writer", "replication"];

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
        let threads = log_threads(process);
        assert!(!threads.is_empty(), "the node has no thread that syncs the log");
        let inject = match fault {
            DiskFault::Slow(by) => format!("inject=fdatasync,fsync:delay_enter={}", by.as_micros()),
            DiskFault::Fails => "inject=fdatasync,fsync:error=EIO".to_owned(),
        };
        let words = File::options().create(true).append(true).open(log).unwrap();
        let mut tracer = Command::new("strace");
        for thread in &threads {
            tracer.arg("-p").arg(thread.file_name().unwrap());
        }
        tracer.args(["-e", "trace=fdatasync,fsync", "-e", &inject]);
        let tracer = tracer.stdin(Stdio::null()).stdout(Stdio::null()).stderr(words).spawn();
        let tracer = tracer.expect("this test needs the program strace");
        let is_traced = |thread: &PathBuf| match std::fs::read_to_string(thread.join("status")) {
            Ok(status) => !status.contains("TracerPid:\t0\n"),
            // The node was traced, and exited at its first failed sync.
            Err(_) => true,
        };
        kunci_harness::until("strace attaches to the node", || threads.iter().all(is_traced));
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

/// The directories of these threads in `/proc`.
pub(super) fn log_threads(process: u32) -> Vec<PathBuf> {
    let tasks = std::fs::read_dir(format!("/proc/{process}/task")).expect("the node doesn't run");
    let syncs = |task: &PathBuf| {
        std::fs::read_to_string(task.join("comm")).is_ok_and(|name| LOG_THREADS.contains(&name.trim()))
    };
    tasks.flatten().map(|task| task.path()).filter(syncs).collect()
}
