//! Builds and runs `bench/peers`, which measures kunci beside etcd, ZooKeeper and Redis.
//!
//! Owns: what is built. Never: a load, or a figure.

use crate::repo::Repo;
use crate::{programs, run};

/// Builds everything optimised, and runs it with `arguments`. `KUNCI_BIN` names a `kunci` to take instead of building one.
pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    // The Rust client of etcd is built with protoc.
    programs::provide_all(&[
        "/usr/include/google/protobuf/descriptor.proto",
        "etcd",
        "protoc",
        "redis-server",
    ])?;
    let kunci = if let Some(given) = std::env::var_os("KUNCI_BIN") {
        std::path::absolute(given)?
    } else {
        run::cargo(repo, &["build", "--release", "--locked", "--package", "kunci-cli"])?;
        repo.target().join("release/kunci")
    };

    let mut command = run::cargo_command(repo);
    command.args(["run", "--quiet", "--release", "--locked", "--", "--kunci"]).arg(kunci);
    command.arg("--disk").arg(repo.target());
    command.args(arguments);
    command.current_dir(repo.root().join("bench/peers")).env("CARGO_TARGET_DIR", repo.target().join("peers"));
    run::shown(command)
}
