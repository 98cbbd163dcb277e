//! `kunci fence` and `kunci exec` with real databases, and docs/fencing.md.

pub(crate) mod page;
mod postgres_verbs;

use crate::shell;
use kunci_harness::Cluster;
use kunci_harness::postgres::{Database, Server};
use std::process::Command;
use std::sync::OnceLock;

/// The database server ends with this process: it stops when its standard input is closed.
static SERVER: OnceLock<Server> = OnceLock::new();

/// A new database.
fn empty(name: &str) -> Database {
    SERVER.get_or_init(|| Server::start(&[])).database(name)
}

/// A script as a reader would run it, with the built `kunci` first on the path, and its node and database in the
/// environment.
fn in_shell(script: &str, nodes: &Cluster, database: &Database) -> Command {
    let mut shell = shell::script(script);
    shell.env("KUNCI_ENDPOINTS", nodes.endpoints()).envs(database.environment());
    shell
}
