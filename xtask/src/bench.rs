//! Runs the benchmarks that need more than `cargo bench`.

mod growth;

use crate::repo::Repo;
use crate::{dist, programs, run};
use std::process::Command;

#[derive(clap::Subcommand)]
pub(crate) enum Benchmark {
    /// Measure kunci beside etcd, ZooKeeper and Redis on this machine, and write one table. Takes a quarter of an hour.
    ///
    /// Let nothing else run. `--help` lists its options. With `--check` alone it is only compiled.
    #[command(disable_help_flag = true)]
    Peers {
        /// Arguments for the benchmark, such as `--rounds 5 --out docs/peers.md`.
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
        Benchmark::Growth => growth::run(repo),
    }
}

/// Builds everything optimised, and runs it with `arguments`. `KUNCI_BIN` names a `kunci` to take instead of building one.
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
        let mut command = cargo_in_peers(repo);
        command.args(["check", "--locked", "--all-targets"]);
        return run::shown(command);
    }
    let kunci = dist::kunci(repo)?;

    let mut command = cargo_in_peers(repo);
    command.args(["run", "--quiet", "--release", "--locked", "--", "--kunci"]).arg(kunci);
    command.arg("--disk").arg(repo.target());
    command.args(arguments);
    run::shown(command)
}

fn cargo_in_peers(repo: &Repo) -> Command {
    let mut command = run::cargo_command(repo);
    command.current_dir(repo.root().join("bench/peers")).env("CARGO_TARGET_DIR", repo.target().join("peers"));
    command
}
