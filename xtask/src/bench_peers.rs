//! Builds and runs `bench/peers`, which measures kunci beside etcd, ZooKeeper and Redis.

use crate::repo::Repo;
use crate::{programs, run, shipped};
use std::process::Command;

/// Builds everything optimised, and runs it with `arguments`. `KUNCI_BIN` names a `kunci` to take instead of building one.
/// With `--check` alone, it only checks that the benchmark compiles.
pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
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
    let kunci = shipped::kunci(repo)?;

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
