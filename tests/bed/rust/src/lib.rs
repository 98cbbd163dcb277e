//! Fixtures that the tests of several crates share: real nodes and clusters, other servers, and the commands in the docs.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a fixture fails its test by a panic"
)]
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "it is the output of a test")]

pub mod cluster;
#[cfg(feature = "replica")]
pub mod commands;
pub mod console;
#[cfg(feature = "server")]
pub mod fake;
pub mod fence_proxy;
#[cfg(feature = "server")]
pub mod http_node;
mod isolation;
mod launcher;
#[cfg(feature = "replica")]
pub mod log_store;
pub mod mysql;
#[cfg(feature = "server")]
pub mod native_node;
pub mod node;
mod ports;
pub mod postgres;
pub mod processes;
#[cfg(feature = "redis")]
pub mod redis_server;
pub mod releases;
#[cfg(feature = "replica")]
pub mod replica;
#[cfg(feature = "replica")]
pub mod replica_cluster;
pub mod server;
pub mod small_disk;
#[cfg(target_os = "linux")]
pub mod stalls;
#[cfg(feature = "replica")]
pub mod stopped_node;
#[cfg(feature = "virtual-time")]
pub mod virtual_time;
mod wait;

pub use isolation::{is_in_own_process, is_in_own_process_under};
pub use launcher::{Cluster, ClusterBuilder};
pub use ports::{free_base_port, free_port};
pub use wait::{HANG, eventually, finished, until, until_some};

use rustix::fs::statvfs;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;
use tempfile::TempDir;

/// The election timeout of the fixtures. It is the longest that a node accepts, so that a stalled machine causes no election.
/// A killed leader is still replaced within a second, because its followers see its connections close.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).unwrap()
}

/// A temporary directory in memory, so that no test waits for a busy disk. A test of disks uses [`tempfile::tempdir`].
pub fn tempdir() -> TempDir {
    const MEMORY: &str = "/dev/shm";
    /// Linux's `ST_NOEXEC`.
    const NO_EXEC: u64 = 8;
    // macOS has no such directory. In a container it is often small, and forbids running the scripts that tests write.
    static IS_USABLE: LazyLock<bool> = LazyLock::new(|| {
        statvfs(MEMORY).is_ok_and(|memory| {
            let is_executable = memory.f_flag.bits() & NO_EXEC == 0;
            is_executable && memory.f_bavail.saturating_mul(memory.f_frsize) >= 1 << 30
        })
    });
    IS_USABLE
        .then(|| tempfile::tempdir_in(MEMORY).ok())
        .flatten()
        .unwrap_or_else(|| tempfile::tempdir().unwrap())
}

/// The absolute path of the `kunci` to test: what `KUNCI_BIN` names, or else the one that cargo built with this test.
pub fn program() -> &'static str {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| {
        // Cargo puts a test into `deps`, one directory below the programs.
        let built = || std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("kunci");
        let path = std::env::var_os("KUNCI_BIN").map_or_else(built, Into::into);
        assert!(
            path.is_file(),
            "{} is missing: run this test by `cargo test` in the root, or set KUNCI_BIN",
            path.display()
        );
        std::path::absolute(path).unwrap().into_os_string().into_string().unwrap()
    });
    &PROGRAM
}

/// The commands that a help lists. Below `Commands by task:`, a line has a task and several names.
pub fn listed_commands(help: &str) -> Vec<&str> {
    let (described, by_task) = help.split_once("\nCommands by task:\n").unwrap_or((help, ""));
    let lines =
        described.split("\n\n").filter(|section| section.starts_with("Commands")).flat_map(str::lines);
    // The next line of a wrapped description is indented further.
    let names =
        lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).filter(|name| !name.is_empty());
    let of_tasks = by_task.lines().map_while(|line| line.split_once(':'));
    names.chain(of_tasks.flat_map(|(_, names)| names.split(',').map(str::trim))).collect()
}
