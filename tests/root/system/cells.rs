//! `kunci cells`, and the other commands in a federation of one-node cells.

mod advice;
mod apply;
mod audit;
mod commands;
mod incomplete;
mod lost;
mod moves;
mod outdated;
mod partial;
mod restore;
mod secure;

use kunci_harness::cluster::{Dev, cluster, free_base_port, is_alive, signal, until};
use kunci_harness::node::{Node, free_port};
use kunci_harness::processes::{Background, Ran, kunci, run};
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

const WITH_KEYS: [&str; 2] = ["--protocols", "http,native,redis,etcd"];

/// A `kunci dev-cluster --cells` with one node in each cell, so no cell has elections.
struct DevCells {
    dev: Dev,
    directory: TempDir,
}

impl DevCells {
    fn start(count: &str) -> Self {
        let (directory, flags) = (kunci_harness::tempdir(), [["--cells", count], WITH_KEYS].concat());
        Self { dev: Dev::start_with(directory.path(), free_base_port(), 1, &flags), directory }
    }

    /// A command that knows only the address of this cell.
    fn at(&self, cell: u16, words: &str) -> Command {
        let mut command = kunci(Some(&self.dev.http(cell).to_string()), words);
        command.current_dir(&self.directory);
        command
    }

    #[track_caller]
    fn done(&self, cell: u16, words: &str) -> Ran {
        exits(0, &mut self.at(cell, words))
    }

    #[track_caller]
    fn json(&self, cell: u16, words: &str) -> Value {
        exits(0, self.at(cell, words).arg("--json")).json()
    }

    #[track_caller]
    fn fails(&self, cell: u16, words: &str, code: i32, message: &str) {
        let ran = exits(code, &mut self.at(cell, words));
        assert!(ran.stderr.contains(message), "{words}: {ran:?}");
    }

    fn kill(&self, cell: u16) {
        let pid = self.dev.pid(cell).unwrap();
        signal(pid, "KILL");
        until("the cell has ended", || (!is_alive(pid)).then_some(()));
    }
}

/// Starts a node that belongs to no cell, with the data directory `name` in `directory`, and waits until it answers.
fn lone_node(directory: &Path, name: &str, flags: &[&str]) -> Node {
    let peer = format!("--peer=127.0.0.1:{}", free_port());
    let mut node =
        Node::spawn(&directory.join(name), free_port(), &[&[&peer, "--wait-for-cluster"], flags].concat());
    node.until("the node answers", |node| cluster(node.http()).is_some());
    node
}

/// The same for a directory with a restored backup, once the node leads.
fn restored_node(directory: &Path, name: &str, flags: &[&str]) -> Node {
    let mut node = lone_node(directory, name, flags);
    node.until("it leads", |node| cluster(node.http()).is_some_and(|body| body["leader"].is_u64()));
    node
}

#[track_caller]
fn exits(code: i32, command: &mut Command) -> Ran {
    let ran = run(command);
    assert_eq!(ran.code, Some(code), "{command:?}: {ran:?}");
    ran
}

fn token(grant: &Value) -> u64 {
    grant["fencingToken"].as_u64().unwrap()
}

/// The flag that proves this grant.
fn lease(grant: &Value) -> String {
    format!("--lease={}", grant["leaseId"].as_str().unwrap())
}

/// Two text fields of each item, with a space between them.
fn pairs(items: &Value, fields: [&str; 2]) -> Vec<String> {
    let pair = |item: &Value| fields.map(|field| item[field].as_str().unwrap_or("-")).join(" ");
    items.as_array().unwrap().iter().map(pair).collect()
}

#[test]
fn a_dev_cluster_restarts_with_its_placements_and_may_gain_cells_but_not_change_their_size() {
    let mut cells = DevCells::start("2");
    cells.done(0, "cells assign eu cell-1");
    let grant = cells.json(0, "acquire eu/1 --ttl 10m");
    cells.dev.signal("TERM");
    assert_eq!(cells.dev.wait().code(), Some(0));

    let port = cells.dev.http(0).port();
    let again = format!("dev-cluster --data dev --base-port {port} --nodes 2");
    cells.fails(0, &again, 1, "made with --cells 2 --nodes 1");
    cells.fails(0, &format!("{again} --cells 2"), 1, "made with --cells 2 --nodes 1");
    cells.fails(0, &format!("{again} --cells 2 --replication priority"), 2, "a cell is a quorum cluster");
    cells.dev = Dev::start_with(cells.directory.path(), port, 1, &["--cells", "3"]);

    let states = pairs(&cells.json(2, "cells")["cells"], ["name", "state"]);
    assert_eq!(states, ["root serving", "cell-1 serving", "cell-2 serving"]);
    assert_eq!(token(&cells.json(2, "status eu/1")), token(&grant));
}
