//! Builds the simulator, the system tests and their nodes: optimised, with every assertion and with the injectable bugs.
//!
//! This is the profile `dev`, with the optimisations that `release` has for single packages. A profile of its own, or RUSTFLAGS,
//! would compile the macros, the C libraries and all other unoptimised dependencies of `cargo test` a second time.

use crate::repo::Repo;
use crate::run;
use anyhow::Context;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The members that are built in this way. Each command names all, so that all get the same features and share what is compiled.
pub(crate) const PACKAGES: [&str; 5] =
    ["kunci-cli", "kunci-conformance", "kunci-model", "kunci-sim", "kunci-system-tests"];

/// The packages that only tests spend much time in.
const ALSO_OPTIMISED: [&str; 6] =
    ["kunci-model", "kunci-oracle", "kunci-sim", "rustls-webpki", "stateright", "tracing-subscriber"];

/// It has hardly any code, and the build scripts of the C libraries depend on it, so they would run again.
const NOT_OPTIMISED: &str = "libc";

const WITHOUT_ASSERTIONS: [&str; 2] = [
    // With them the consensus library validates its whole state at each access, which takes a quarter of a simulation's time. The
    // library's own tests do that; its other assertions stay.
    "validit.debug-assertions = false",
    // With them each start of `kunci` checks the definitions of all commands, as `cargo test` has done.
    "clap_builder = { debug-assertions = false, opt-level = 1, codegen-units = 1 }",
];

/// The `kunci` for tests of real nodes: what `KUNCI_BIN` names, or else this build.
pub(crate) fn kunci(repo: &Repo) -> anyhow::Result<PathBuf> {
    run::given_kunci()?.map_or_else(|| build(repo, "kunci"), Ok)
}

/// Builds a program, and returns its path.
pub(crate) fn build(repo: &Repo, program: &str) -> anyhow::Result<PathBuf> {
    let mut command = cargo(repo, "build")?;
    command.args(["--bin", program]);
    run::shown(command)?;
    Ok(repo.target().join("optimised/debug").join(program))
}

/// Builds all programs that CI runs. Built one by one, each would leave a core idle at its end.
pub(crate) fn build_all(repo: &Repo) -> anyhow::Result<()> {
    let mut command = cargo(repo, "build")?;
    command.arg("--bins").args(["model", "system", "zombie", "faults"].map(|name| format!("--test={name}")));
    run::shown(command)
}

/// A command of cargo for this build. Its targets are still to be named.
pub(crate) fn cargo(repo: &Repo, subcommand: &str) -> anyhow::Result<Command> {
    let manifest = fs::read_to_string(repo.root().join("Cargo.toml")).context("read Cargo.toml")?;
    let fast = release_levels(&manifest).filter(|(name, level)| *level == '2' && *name != NOT_OPTIMISED);
    let fast = fast.map(|(name, _)| name).chain(ALSO_OPTIMISED);
    let settings = fast.map(|name| format!("{name} = {{ opt-level = 2, codegen-units = 1 }}"));
    let settings: Vec<_> = settings.chain(WITHOUT_ASSERTIONS.map(str::to_owned)).collect();

    // Other tasks may be reading the file, so it is replaced whole.
    let (output, own) = (repo.target().join("optimised"), format!("profile-{}", std::process::id()));
    fs::create_dir_all(&output)
        .and_then(|()| {
            fs::write(output.join(&own), format!("[profile.dev.package]\n{}\n", settings.join("\n")))
        })
        .and_then(|()| fs::rename(output.join(&own), output.join("profile.toml")))
        .with_context(|| format!("write into {}", output.display()))?;

    let mut command = run::cargo_command(repo);
    command.args([subcommand, "--locked", "--config"]).arg(output.join("profile.toml"));
    command.args(PACKAGES.map(|name| format!("--package={name}")));
    command.env("CARGO_BUILD_BUILD_DIR", repo.target()).env("CARGO_TARGET_DIR", output);
    command.env("RUSTC_WRAPPER", repo.root().join(".cargo/simulator-flags"));
    Ok(command)
}

/// Each package that has its own level in the profile `release`, with that level.
pub(crate) fn release_levels(manifest: &str) -> impl Iterator<Item = (&str, char)> {
    let lines = manifest.lines().skip_while(|line| *line != "[profile.release.package]").skip(1);
    lines.take_while(|line| !line.starts_with('[')).filter_map(|line| {
        let level = line.split_once("opt-level = ")?.1.trim_start_matches('"').chars().next()?;
        Some((line.split(['.', ' ']).next()?, level))
    })
}
