//! Builds and runs the simulator.

use crate::repo::Repo;
use crate::{optimised, run};
use std::ffi::OsStr;
use std::process::{Command, Stdio};

/// What CI runs: fixed seeds, and the check that a seed always gives the same run.
const IN_CI: [&[&str]; 3] = [
    &["--meta", "0..2"],
    &["--seeds", "0..100", "--check-coverage"],
    &["--cells", "--seeds", "5..10", "--check-coverage"],
];

/// Runs the simulator with `arguments`; with none, as CI does.
pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    match arguments {
        [] => IN_CI.into_iter().try_for_each(|check| simulate(repo, check)),
        [only] if only == "--build-only" => optimised::build_all(repo),
        _ => simulate(repo, arguments),
    }
}

fn simulate(repo: &Repo, arguments: &[impl AsRef<OsStr>]) -> anyhow::Result<()> {
    let mut command = Command::new(optimised::build(repo, "kunci-sim")?);
    command.args(arguments).current_dir(repo.root()).stdin(Stdio::null());
    run::shown(command)
}
