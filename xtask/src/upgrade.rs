//! Builds an earlier release, and tests the upgrade of real nodes from it. The steps are in tests/faults/cases/day.rs.

use crate::repo::Repo;
use crate::{run, system};
use anyhow::Context;
use std::path::PathBuf;
use std::process::Command;

/// Runs a rolling upgrade and a day's operations, beginning with a build of `from`: a tag, or any other commit.
pub(crate) fn run(repo: &Repo, from: &str) -> anyhow::Result<()> {
    let mut command = system::with_nodes(repo, "--test faults")?;
    command.arg(system::UPGRADE_FAULTS).env("KUNCI_BEFORE", build(repo, from)?);
    run::shown(command)
}

fn build(repo: &Repo, commit: &str) -> anyhow::Result<PathBuf> {
    let directory = repo.target().join("before");
    let sources = directory.join("sources");
    run::check_out(repo, commit, &sources).context("`git tag` lists the releases")?;
    let mut cargo = Command::new("cargo");
    cargo
        .args(["build", "--locked", "--package", "kunci-cli", "--target-dir"])
        .arg(&directory)
        .current_dir(&sources);
    cargo.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
    run::shown(cargo)?;
    Ok(directory.join("debug/kunci"))
}
