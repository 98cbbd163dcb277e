//! `kunci fence` and `kunci exec` with real databases, and docs/fencing.md.

pub(crate) mod page;
mod postgres_verbs;

use kunci_harness::node::{Node, free_port};
use kunci_harness::postgres::{Database, Server};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// The database server ends with this process: it stops when its standard input is closed.
static SERVER: OnceLock<Server> = OnceLock::new();

/// A new database.
fn empty(name: &str) -> Database {
    SERVER.get_or_init(|| Server::start(&[])).database(name)
}

/// Starts a single node, and waits until it serves.
fn started(data: &Path) -> Node {
    Node::serving(data, free_port(), &[])
}

/// A script as a reader would run it, with the built `kunci` first on the path, and its node and database in the
/// environment.
fn in_shell(script: &str, node: &Node, database: &Database) -> Command {
    let own = std::env::var_os("PATH").unwrap_or_default();
    let built = PathBuf::from(kunci_harness::program());
    let path = std::iter::once(built.parent().unwrap().to_owned()).chain(std::env::split_paths(&own));
    let mut shell = Command::new("timeout");
    shell.args(["60", "bash", "-c", script]).stdin(Stdio::null());
    shell.env("PATH", std::env::join_paths(path).unwrap());
    shell.env("KUNCI_ENDPOINTS", node.http().to_string()).envs(database.environment());
    shell
}
