//! Builds an earlier release, and tests the upgrade of real nodes from it. The steps are in tests/root/faults/cases/day.rs.

use crate::repo::Repo;
use crate::{release, run, system};
use anyhow::Context;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The one test of `--rolling`.
const ROLLING: &str = "a_rolling_upgrade_and_its_way_back";

/// Which upgrade is tested.
#[derive(clap::Args)]
pub(crate) struct UpgradeArgs {
    /// The tag or the commit to upgrade from. By default it is the last release.
    #[arg(value_name = "TAG", default_value = release::BASELINE)]
    from: String,
    /// Run only the rolling upgrade, without the day's operations.
    #[arg(long)]
    rolling: bool,
    /// Only build the earlier release, and print the path of its program.
    #[arg(long, conflicts_with = "rolling")]
    build_only: bool,
}

/// Runs a rolling upgrade and a day's operations, beginning with a build of the earlier release.
pub(crate) fn run(repo: &Repo, args: &UpgradeArgs) -> anyhow::Result<()> {
    let before = build(repo, &args.from)?;
    if args.build_only {
        println!("{}", before.display());
        return Ok(());
    }
    let mut command = system::with_nodes(repo, "--test faults")?;
    command
        .arg("--ignored")
        .arg(if args.rolling { ROLLING } else { system::UPGRADE_FAULTS })
        .env("KUNCI_BEFORE", before);
    run::shown(command)
}

/// Returns the `kunci` of a commit or a tag, in the profile `dev`. It is built once, and kept in `target/before/COMMIT`.
pub(crate) fn build(repo: &Repo, commit: &str) -> anyhow::Result<PathBuf> {
    let id = run::commit_id(repo.root(), commit)?;
    let directory = repo.target().join("before");
    let (sources, kept) = (directory.join("sources"), directory.join(&id));
    let program = kept.join("kunci");
    if !program.is_file() {
        run::check_out(repo, &id, &sources)?;
        compile(repo, &sources, &directory)?;
        // A copy that is interrupted must not pass for the program.
        let partial = program.with_extension("partial");
        fs::create_dir_all(&kept)
            .and_then(|()| fs::copy(directory.join("debug/kunci"), &partial))
            .and_then(|_| fs::rename(&partial, &program))
            .with_context(|| format!("write {}", program.display()))?;
    }
    Ok(program)
}

/// Builds `debug/kunci` in `output`, with the third-party crates that `cargo test` has compiled for the working tree.
fn compile(repo: &Repo, sources: &Path, output: &Path) -> anyhow::Result<()> {
    // With an example among the targets, those crates have the features that they have in `cargo test`.
    let examples = sources.join("crates/cli/examples");
    fs::create_dir_all(&examples)
        .and_then(|()| fs::write(examples.join("empty.rs"), "fn main() {}\n"))
        .with_context(|| format!("write an example into {}", examples.display()))?;
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--locked", "--bin", "kunci", "--example", "empty"]);
    cargo.env("CARGO_BUILD_BUILD_DIR", repo.target()).env("CARGO_TARGET_DIR", output);
    // Cargo would give the crates of both trees the same file names, and take one for the other. A wrapper, even one that does
    // nothing, gives other names to the members of the workspace, and to no other crate.
    cargo.env("RUSTC_WORKSPACE_WRAPPER", "/usr/bin/env");
    cargo.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
    cargo.current_dir(sources).stdin(Stdio::null());
    run::shown(cargo)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test that was renamed would leave CI unnoticed.
    #[test]
    fn the_rolling_upgrade_is_a_test() {
        let tests = fs::read_to_string(Repo::find().unwrap().root().join("tests/root/faults/cases/day.rs"));

        assert!(tests.unwrap().contains(&format!("\nfn {ROLLING}")));
    }
}
