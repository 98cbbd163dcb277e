//! A member that starts from an old copy of its data directory is reported.

use crate::helpers::{AtNode as _, has, until_seen};
use kunci_harness::node::metrics_text;
use kunci_harness::processes::run;
use kunci_harness::{Cluster, until};
use std::process::Command;
use std::time::Duration;

const LOGGED: &str = "node 3 had stored the log up to entry";

/// Three nodes. The file `old` is a copy of the last one's directory, which has been restarted since.
fn with_old_copy() -> Cluster {
    let mut nodes = Cluster::of(3).start();
    nodes.kill(2);
    let copied = Command::new("cp").arg("-a").arg(nodes.data(2)).arg(nodes.directory().join("old")).status();
    assert!(copied.unwrap().success());
    nodes.restart(2);
    nodes
}

/// Takes a lock, and waits until node 0 knows that node 2 has applied it.
fn write(nodes: &Cluster, name: &str) {
    until("the lock is taken", || run(&mut nodes.command(&format!("exec {name} -- true"))).code == Some(0));
    let applied = |member: usize| nodes.status(0)["nodes"][member]["appliedIndex"].as_u64();
    let written = applied(0);
    until("it is applied", || applied(2) >= written);
}

fn start_from_copy(nodes: &mut Cluster) {
    assert!(!(nodes.log(0) + &nodes.log(1)).contains(LOGGED), "a plain restart is reported");
    nodes.kill(2);
    std::fs::remove_dir_all(nodes.data(2)).unwrap();
    std::fs::rename(nodes.directory().join("old"), nodes.data(2)).unwrap();
    nodes.start_node(2);
    until("it is logged", || (nodes.log(0) + &nodes.log(1)).contains(LOGGED));
}

fn doctor(nodes: &Cluster) -> String {
    run(&mut nodes.command("doctor")).stdout
}

#[test]
fn a_follower_with_old_data_is_in_the_log_a_metric_and_doctor_until_it_is_replaced() {
    let mut nodes = with_old_copy();
    write(&nodes, "a");
    write(&nodes, "b");

    start_from_copy(&mut nodes);

    let metrics = metrics_text(nodes.address(0)) + &metrics_text(nodes.address(1));
    has(&metrics, "\nkunci_member_log_losses_total 1\n");
    let found = until_seen("it is found", || doctor(&nodes), |said| said.contains(LOGGED));
    let finding = found.split("\n\n").find(|finding| finding.starts_with("old_data, ")).unwrap();
    has(finding, "`kunci cluster replace ID PEER`");

    nodes.start_node(3);
    nodes.done(&format!("cluster replace 3 {}", nodes.peer(3)));
    until_seen(
        "it is cured",
        || doctor(&nodes),
        |said| said.contains("looked at 3") && !said.contains(LOGGED),
    );
}

#[test]
fn a_leader_with_old_data_is_reported_by_its_successor() {
    let mut nodes = with_old_copy();
    until("it leads", || run(&mut nodes.command("cluster transfer 3")).code == Some(0));
    // The followers believe the leader's report once it is two seconds old.
    for name in ["a", "b", "c", "d"] {
        write(&nodes, name);
        std::thread::sleep(Duration::from_secs(1));
    }

    start_from_copy(&mut nodes);
}
