//! Builds and runs the simulator.
//!
//! Owns: the profile and the flag that a reproducible world needs. Never: an argument's meaning; the simulator has its own
//! `--help`.

use crate::repo::Repo;
use crate::run;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Lets the simulator seed tokio's own generator (see crates/sim/src/runtime.rs), and plant bugs (crates/sim/src/plants.rs).
const FLAG: &str = "--cfg tokio_unstable --cfg kunci_plants";

/// The checks of the simulator itself: whether a seed always gives the same world, and whether planted bugs are found.
const CHECKS: [&[&str]; 2] = [&["--meta", "0..4"], &["--check-plants"]];

/// The worlds of every CI run, a third of which get their seeds from the commit. The run also fails when a change makes it smaller than these minimums.
const BUDGET: [&str; 24] = [
    "--seeds",
    "0..2000",
    "--seeds-least",
    "800",
    "--hours-least",
    "30",
    "--fives-least",
    "50",
    "--operations-least",
    "10",
    "--faults-a-seed-least",
    "40",
    "--faults-least",
    "375",
    "--log-steps-least",
    "900",
    "--kinds-least",
    "300",
    "--keys-least",
    "400",
    "--paths-least",
    "150",
    "--mixed-minutes-least",
    "60",
];

/// The file that CI makes when the machine is too slow for all worlds.
pub(crate) fn stop_file(repo: &Repo) -> PathBuf {
    repo.target().join("stop-worlds")
}

/// Builds the simulator and runs it with `arguments`; with none, what CI does.
pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    if arguments.is_empty() {
        // A run of CI that was killed may have left it. If it stays, the simulator names it.
        drop(std::fs::remove_file(stop_file(repo)));
        CHECKS.into_iter().try_for_each(|check| simulate(repo, check))?;
        let commit = run::line_in(repo.root(), &["git", "rev-parse", "HEAD"])?;
        let more = ["--stop-file".into(), stop_file(repo).into(), "--commit".into(), commit.into()];
        return simulate(repo, &[&BUDGET.map(OsString::from)[..], &more].concat());
    }
    simulate(repo, arguments)
}

fn simulate(repo: &Repo, arguments: &[impl AsRef<OsStr>]) -> anyhow::Result<()> {
    let mut command = Command::new(build(repo, "kunci-sim")?);
    command.args(arguments).current_dir(repo.root()).stdin(Stdio::null());
    run::shown(command)
}

/// Builds `kunci-sim` or `kunci`, optimised and with every assertion, and returns its path.
pub(crate) fn build(repo: &Repo, program: &str) -> anyhow::Result<PathBuf> {
    run::shown(building(repo, &[program]))?;
    Ok(repo.target().join("sim").join(program))
}

/// The command that builds these programs so.
pub(crate) fn building(repo: &Repo, programs: &[&str]) -> Command {
    let mut command = run::cargo_command(repo);
    command.args(["build", "--locked", "--profile", "sim"]);
    command.args(programs.iter().flat_map(|program| ["--bin", program]));
    // With both packages named, both programs get the same features, and share what is compiled.
    command.args(["--package", "kunci-sim", "--package", "kunci-cli"]);
    let mut flags = std::env::var_os("RUSTFLAGS").unwrap_or_default();
    if !flags.is_empty() {
        flags.push(OsString::from(" "));
    }
    flags.push(FLAG);
    command.env("RUSTFLAGS", flags);
    command
}
