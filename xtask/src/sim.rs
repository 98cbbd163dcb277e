//! Builds and runs the simulator, with the profile and the flags that make a seed reproducible.

use crate::repo::Repo;
use crate::run;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Lets the simulator seed tokio's own generator (see tests/standalone/sim/src/runtime.rs), and inject bugs (tests/standalone/sim/src/bugs.rs).
const FLAG: &str = "--cfg tokio_unstable --cfg kunci_inject";

/// The members that are built in the profile `sim`. Each command names all, so that all get the same features and share what
/// is compiled.
pub(crate) const PACKAGES: [&str; 5] =
    ["kunci-cli", "kunci-conformance", "kunci-model", "kunci-sim", "kunci-system-tests"];

/// The checks of the simulator itself: whether a seed always gives the same run, and whether injected bugs are found.
const CHECKS: [&[&str]; 3] =
    [&["--meta", "0..4"], &["--cells", "--meta", "0..1"], &["--check-injected-bugs"]];

/// The seeds of every CI run.
const SEEDS: [&[&str]; 2] =
    [&["--seeds", "0..200", "--check-coverage"], &["--cells", "--seeds", "0..10", "--check-coverage"]];

/// The step of `ci --full` that runs further seeds.
pub(crate) const MORE_SEEDS: &str = "cargo xtask sim --seeds 200..1000 --check-coverage";

/// Builds the simulator and runs it with `arguments`; with none, what CI does.
pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    if arguments == ["--build-only"] {
        // All programs of this profile that CI runs. Built one by one, each would leave a core idle at its end.
        let mut all = cargo(repo, "build");
        all.arg("--bins")
            .args(["model", "system", "zombie", "faults"].iter().flat_map(|name| ["--test", name]));
        return run::shown(all);
    }
    if arguments.is_empty() {
        return CHECKS.into_iter().chain(SEEDS).try_for_each(|check| simulate(repo, check));
    }
    simulate(repo, arguments)
}

/// The `kunci` for tests of real nodes: what `KUNCI_BIN` names, or else an optimised build with every assertion.
pub(crate) fn kunci(repo: &Repo) -> anyhow::Result<PathBuf> {
    match std::env::var_os("KUNCI_BIN") {
        Some(given) => Ok(std::path::absolute(given)?),
        None => build(repo, "kunci"),
    }
}

fn simulate(repo: &Repo, arguments: &[impl AsRef<OsStr>]) -> anyhow::Result<()> {
    let mut command = Command::new(build(repo, "kunci-sim")?);
    command.args(arguments).current_dir(repo.root()).stdin(Stdio::null());
    run::shown(command)
}

/// Builds a program, optimised and with every assertion, and returns its path.
pub(crate) fn build(repo: &Repo, program: &str) -> anyhow::Result<PathBuf> {
    let mut command = cargo(repo, "build");
    command.args(["--bin", program]);
    run::shown(command)?;
    Ok(repo.target().join("sim").join(program))
}

/// A command of cargo in the profile `sim`. Its targets are still to be named.
pub(crate) fn cargo(repo: &Repo, subcommand: &str) -> Command {
    let mut command = run::cargo_command(repo);
    command.args([subcommand, "--locked", "--profile", "sim"]);
    command.args(PACKAGES.iter().flat_map(|name| ["--package", name]));
    let mut flags = std::env::var_os("RUSTFLAGS").unwrap_or_default();
    if !flags.is_empty() {
        flags.push(OsString::from(" "));
    }
    flags.push(FLAG);
    command.env("RUSTFLAGS", flags);
    command
}
