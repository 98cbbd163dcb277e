//! Runs the benchmarks that need more than `cargo bench`.

mod growth;

use crate::repo::Repo;
use crate::{dist, foreign, programs, run};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit of release 0.4.0, with which two rows of the wide benchmark compare.
const RELEASED: &str = "40f60409a722636bdc9b540812f82c8d0dc72785";
/// Where `cargo install` puts the program below its root.
const INSTALLED: &str = "bin/kunci";

const WIDE_PROGRAMS: [&str; 10] = [
    "/usr/lib/*/ensurepip",
    "/usr/share/zookeeper/bin/zkCli.sh",
    "etcd",
    "etcdctl",
    "javac",
    "mvn",
    "node",
    "npm",
    "redis-server",
    "setpriv",
];

#[derive(clap::Subcommand)]
pub(crate) enum Benchmark {
    /// Measure kunci beside etcd, ZooKeeper and Redis on this machine, and write the figures of docs/performance.md.
    ///
    /// It takes a quarter of an hour after the builds. Let nothing else run. `--help` lists its options. With `--check` alone it is only compiled.
    #[command(disable_help_flag = true)]
    Peers {
        /// Arguments for the benchmark, such as `--only kunci,etcd --rounds 5`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Time each feature through each interface beside a comparison, and print the ratios, worst first.
    ///
    /// It takes up to 20 minutes after the builds. Let nothing else run. `--help` lists its options.
    #[command(disable_help_flag = true)]
    Wide {
        /// Arguments for the benchmark, such as `--only Python --seconds 2`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Compare the cost of each command on tables of 1,000 and 1,000,000 resources, and fail if it more than doubles.
    ///
    /// Instructions are counted under valgrind, so a busy machine changes nothing.
    Growth,
}

pub(crate) fn run(repo: &Repo, benchmark: &Benchmark) -> anyhow::Result<()> {
    match benchmark {
        Benchmark::Peers { arguments } => peers(repo, arguments),
        Benchmark::Wide { arguments } => wide(repo, arguments),
        Benchmark::Growth => growth::run(repo),
    }
}

/// Builds the benchmark, and runs it with `arguments`. Unless they name a `kunci`, it gets a source install and the shipped build.
/// With `--check` alone, it only checks that the benchmark compiles.
fn peers(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    // The Rust client of etcd is built with protoc.
    programs::provide_all(&[
        "/usr/include/google/protobuf/descriptor.proto",
        "etcd",
        "protoc",
        "redis-server",
    ])?;
    if arguments == ["--check"] {
        let mut command = cargo_in_peers(repo, "check");
        command.arg("--all-targets");
        return run::shown(command);
    }

    let mut command = cargo_in_peers(repo, "run");
    command.args(["--quiet", "--release", "--", "--disk"]).arg(repo.target()).args(arguments);
    if !arguments.iter().any(|argument| argument.starts_with("--kunci") || argument == "--help") {
        command.arg(named("source", &source_install(repo)?)).arg(named("shipped", &dist::kunci(repo)?));
    }
    run::shown(command)
}

/// Runs the wide benchmark with `arguments`. Unless they name a `kunci`, it gets source installs of the checkout and of
/// release 0.4.0.
fn wide(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    let has = |option: &str| arguments.iter().any(|argument| argument.split('=').next() == Some(option));
    let mut command = foreign::python(repo, "bench/wide/main.py");
    command.args(arguments);
    programs::require_python()?;
    if ["--help", "-h", "--list"].into_iter().any(has) {
        return run::shown(command);
    }

    programs::provide_all(&WIDE_PROGRAMS)?;
    if !has("--kunci") {
        command.arg("--kunci").arg(source_install(repo)?);
        if !has("--released") {
            command.arg("--released").arg(released_install(repo)?);
        }
    }
    run::shown(command)
}

/// Installs `kunci` below `target` with the README's command, and returns its path.
fn source_install(repo: &Repo) -> anyhow::Result<PathBuf> {
    install(run::cargo_command(repo), &repo.target().join("source-install"))
}

/// Installs the release that the aims refer to in the same way, once. The upgrade tests' build of it isn't optimised.
fn released_install(repo: &Repo) -> anyhow::Result<PathBuf> {
    let root = repo.target().join("released-install").join(RELEASED);
    if root.join(INSTALLED).is_file() {
        return Ok(root.join(INSTALLED));
    }
    let sources = root.join("sources");
    run::check_out(repo, RELEASED, &sources)?;
    let mut cargo = Command::new("cargo");
    // In a shared directory, Cargo would take the crates of one tree for those of the other.
    cargo.current_dir(&sources).env("CARGO_TARGET_DIR", sources.join("target"));
    install(cargo, &root)
}

fn install(mut cargo: Command, root: &Path) -> anyhow::Result<PathBuf> {
    cargo.args(["install", "--locked", "--path", "crates/cli", "--root"]).arg(root);
    run::shown(cargo)?;
    Ok(root.join(INSTALLED))
}

/// The argument that gives the benchmark a `kunci` under a name.
fn named(name: &str, program: &Path) -> OsString {
    let mut argument = OsString::from(format!("--kunci={name}="));
    argument.push(program);
    argument
}

fn cargo_in_peers(repo: &Repo, subcommand: &str) -> Command {
    let mut command = run::cargo_command(repo);
    command.args([subcommand, "--locked", "--manifest-path", "bench/peers/Cargo.toml"]);
    command.env("CARGO_TARGET_DIR", repo.target().join("peers"));
    command
}
