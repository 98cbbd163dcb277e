//! Type-checks and lints the code for macOS, on Linux.

use crate::platform::Platform;
use crate::repo::Repo;
use crate::{dist, run};

/// Checks kunci-process, which has no C code to compile, or else all crates that ship.
pub(crate) fn run(repo: &Repo, all: bool) -> anyhow::Result<()> {
    Platform::MacosArm.provide_target(repo.root())?;
    let (mut cargo, package) = if all {
        (dist::cross_cargo(repo.root(), &repo.target())?, "kunci-cli")
    } else {
        (run::cargo_command(repo), "kunci-process")
    };
    cargo.args(["clippy", "--locked", "--keep-going", "--target", Platform::MacosArm.target()]);
    cargo.args(["--package", package, "--", "-D", "warnings"]);
    run::shown(cargo)
}
