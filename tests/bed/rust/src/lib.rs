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
pub mod latency;
#[cfg(feature = "replica")]
pub mod log_store;
pub mod mysql;
#[cfg(feature = "server")]
pub mod native_node;
pub mod node;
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

pub use isolation::{is_in_own_process, is_in_own_process_under};

use std::sync::LazyLock;

/// The absolute path of the `kunci` to test: what `KUNCI_BIN` names, or else the one that cargo built with this test.
pub fn program() -> &'static str {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| {
        // Cargo puts a test into `deps`, one directory below the programs.
        let built = || std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("kunci");
        let path = std::env::var_os("KUNCI_BIN").map_or_else(built, Into::into);
        assert!(path.is_file(), "{} is missing: run this test by `cargo xtask system`", path.display());
        std::path::absolute(path).unwrap().into_os_string().into_string().unwrap()
    });
    &PROGRAM
}
