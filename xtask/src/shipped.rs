//! Runs another task against `kunci` as it is shipped.
//!
//! That program is linked statically, so no library can be preloaded into it. The few tests that need one, for a false clock or
//! a slow resolver, are left out here, and run against the build with assertions.

use crate::platform::Platform;
use crate::repo::Repo;
use crate::{dist, run};
use std::path::PathBuf;
use std::process::Command;

/// The system and fault tests that preload a library, by the beginning of their names.
pub(crate) const PRELOADING_TESTS: [&str; 7] = [
    "a_backup_is_saved_and_restored_with_expect_data",
    "a_lookup_of_five_seconds",
    "a_node_forgives_a_jumping_clock",
    "a_node_keeps_its_certificate_if",
    "a_renewal_keeps_names_and_locks",
    "a_wall_clock_step",
    "client_certificates_are_turned_on",
];

/// Builds the shipped program, and runs `cargo xtask TASK` with it as `KUNCI_BIN`.
pub(crate) fn run(repo: &Repo, task: &[String]) -> anyhow::Result<()> {
    let mut command = Command::new(repo.xtask());
    command.args(task).env("KUNCI_BIN", build(repo)?);
    run::shown(command)
}

/// Builds the shipped program for Linux on x86-64, and returns its path.
pub(crate) fn build(repo: &Repo) -> anyhow::Result<PathBuf> {
    let shipped = dist::build(repo.root(), &repo.target(), &[Platform::LinuxX86])?;
    Ok(dist::program(&shipped, Platform::LinuxX86))
}

/// What `KUNCI_BIN` names, or else the shipped program.
pub(crate) fn kunci(repo: &Repo) -> anyhow::Result<PathBuf> {
    std::env::var_os("KUNCI_BIN").map_or_else(|| build(repo), |given| Ok(std::path::absolute(given)?))
}

/// Whether `KUNCI_BIN` names a result of `cargo xtask dist`.
pub(crate) fn is_under_test() -> bool {
    let program = std::env::var_os("KUNCI_BIN").map(PathBuf::from);
    program.is_some_and(|program| program.with_file_name(dist::COMMIT_FILE).is_file())
}
