//! Nodes whose standard error has a reader that never reads.

use crate::helpers::AtNode as _;
use kunci_harness::cluster::{acquire, holder};
use kunci_harness::node::{call, metrics_text};
use kunci_harness::{Cluster, ELECTION_TIMEOUT, HANG, until, until_some};
use serde_json::json;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

/// How many requests are sent before an answer is read.
const ASKED_AT_ONCE: usize = 1_000;

/// Nodes that log as much as they can, into a pipe that nobody reads. The pipe stays open for as long as the file does.
fn unread(size: usize) -> (Cluster, File) {
    let redirect = |_| ["sh", "-c", r#"exec "$0" "$@" 2>pipe"#].map(Into::into).into();
    let mut nodes = Cluster::of(size).flags("--log-level trace --trace-one-in 1").wrapper(redirect).stopped();
    assert!(Command::new("mkfifo").arg("pipe").current_dir(nodes.directory()).status().unwrap().success());
    let pipe = File::options().read(true).write(true).open(nodes.directory().join("pipe")).unwrap();
    nodes.start_all();
    nodes.form("--open");
    (nodes, pipe)
}

/// Makes a node log so much that the pipe and the queue before it are full, and lines are dropped. It answers all the while.
fn talk(http: SocketAddr) {
    let mut native = BufReader::new(TcpStream::connect(http).unwrap());
    native.get_ref().set_read_timeout(Some(HANG)).unwrap();
    until("lines are dropped", || {
        native.get_mut().write_all("A talk 30 try\n".repeat(ASKED_AT_ONCE).as_bytes()).unwrap();
        native.by_ref().lines().take(ASKED_AT_ONCE).for_each(|answer| drop(answer.unwrap()));
        metrics_text(http)
            .split_once("\nkunci_log_lines_dropped_total ")
            .is_some_and(|(_, count)| !count.starts_with('0'))
    });
}

fn stop(nodes: &mut Cluster, index: usize) {
    nodes.node(index).signal("TERM");
    assert_eq!(nodes.node_mut(index).wait().code(), Some(0));
}

/// Locks, probes and TERM work even if nobody reads the log.
#[test]
fn a_node_whose_log_nobody_reads_serves_and_stops() {
    let (mut nodes, _pipe) = unread(1);
    talk(nodes.address(0));

    assert_eq!(nodes.node(0).call("GET", "/livez", None).unwrap().0, 200);
    acquire(nodes.address(0), "by-http", "w");
    nodes.done("acquire by-native");
    stop(&mut nodes, 0);
}

/// If the log collector of three nodes is stuck, they lose log lines but no leader.
#[test]
fn a_cluster_whose_log_nobody_reads_keeps_its_leader_and_hands_over() {
    let (mut nodes, _pipe) = unread(3);
    let leader = nodes.leader();
    let (second, third) = ((leader + 1) % 3, nodes.address((leader + 2) % 3));
    talk(nodes.address(leader));
    let before = nodes.status(second)["term"].clone();

    let grant = acquire(third, "a", "w");
    // A leader that hung would be replaced in this time.
    std::thread::sleep(3 * ELECTION_TIMEOUT);
    assert_eq!(nodes.status(second)["term"], before, "the leader is still there");

    stop(&mut nodes, leader);
    assert_eq!(until_some("another one leads", || holder(nodes.address(second), "a")).0, "w");
    let renewal = json!({ "leaseId": grant["leaseId"] });
    assert_eq!(call(third, "POST", "/locks/a/renew", Some(&renewal)).unwrap().0, 200);
}
