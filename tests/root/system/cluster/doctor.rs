//! `kunci doctor`, with real nodes. Its unit tests cover the findings that need a faulty machine or a day's wait.

use crate::helpers::until_seen;
use kunci_harness::cluster::{acquire, done, kunci, words};
use kunci_harness::node::{call, metrics_text};
use kunci_harness::{Cluster, root, until_some};
use serde_json::{Value, json};
use std::net::SocketAddr;

/// Each finding's kind and text, except for findings that may really be true of this machine.
fn findings(at: SocketAddr) -> Vec<String> {
    let ran = kunci(&format!("doctor --json --endpoints {at}"));
    let report: Value = serde_json::from_slice(&ran.stdout).unwrap();
    let all = report["findings"].as_array().unwrap_or_else(|| panic!("{}", words(&ran)));
    assert_eq!(ran.status.code(), Some(i32::from(!all.is_empty())));
    let own = all.iter().filter(|one| {
        !["disk", "disk_filling", "leader_changes", "swap", "open_files"]
            .iter()
            .any(|kind| one["kind"] == *kind)
    });
    own.map(|one| format!("{} {}: {}", one["kind"], one["nodeId"], one["found"]).replace('"', "")).collect()
}

#[track_caller]
fn has(findings: &[String], beginning: &str) {
    assert!(findings.iter().any(|finding| finding.starts_with(beginning)), "{beginning}: {findings:#?}");
}

#[test]
fn a_sound_cluster_has_no_finding_and_a_node_that_is_down_is_one() {
    let mut nodes = Cluster::of(3).each(|index, node| _ = node.arg(format!("--zone={index}"))).unformed();
    has(&findings(nodes.address(0)), "members null: this node belongs to no cluster");

    nodes.form("--open");
    acquire(nodes.address(0), "held", "a");
    until_seen("nothing is found", || findings(nodes.address(1)), Vec::is_empty);

    nodes.kill(2);
    has(&findings(nodes.address(1)), "not_checked 3: its machine can't be looked at");
}

#[test]
fn zones_long_ttls_and_long_queues_are_found() {
    let nodes = Cluster::of(3).each(|index, node| _ = node.args((index < 2).then_some("--zone=one"))).start();
    let at = nodes.address(0);
    for number in 0..100 {
        let lease = json!({ "leaseId": acquire(at, &format!("short-{number}"), "a")["leaseId"] });
        until_some("it is released", || {
            call(at, "POST", &format!("/locks/short-{number}/release"), Some(&lease))
                .ok()
                .filter(|(status, _)| *status == 200)
        });
    }
    done(&format!("acquire hot --ttl 1h --endpoints {at}"));
    let waiter = json!({ "clientId": "w", "waitTimeoutMs": 600_000 });
    for waiter in vec![waiter; 16] {
        // This thread ends when the nodes are killed.
        std::thread::spawn(move || drop(call(at, "POST", "/locks/hot/acquire", Some(&waiter))));
    }

    let found =
        until_seen("the queue is found", || findings(at), |found| found.concat().contains("16 requests"));

    has(&found, "members null: nodes 1 and 2 are voters in one zone");
    has(&found, "members 3: it names no zone");
    has(&found, "long_ttl null: hot has a TTL of 1h00m");
    has(&found, "hot_resource null: 16 requests wait for hot");
}

/// `kunci doctor` reads metrics by name, so renaming one would silently disable a check.
#[test]
fn a_node_has_every_metric_that_is_looked_at_and_tells_when_it_sent_a_backup() {
    let nodes = Cluster::of(1).start();
    let value = |name: &str| {
        let text = metrics_text(nodes.address(0));
        text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<f64>().ok()).unwrap()
    };
    let code = root().join("crates/cli/src/commands/doctor");
    let code =
        ["nodes.rs", "cluster.rs"].map(|name| std::fs::read_to_string(code.join(name)).unwrap()).concat();
    let is_name = |text: &&str| {
        ["kunci_", "process_"].iter().any(|first| text.starts_with(first)) && !text.contains([' ', '{'])
    };
    let (names, there): (Vec<_>, _) =
        (code.split('"').filter(is_name).collect(), metrics_text(nodes.address(0)));

    assert!(names.len() >= 12, "{names:?}");
    assert!(names.iter().all(|name| there.contains(&format!("# TYPE {name} "))), "{names:?}");
    assert!(value("kunci_backup_time_seconds") < 1.0);
    nodes.done("backup save backup");
    assert!((value("kunci_wall_time_seconds") - value("kunci_backup_time_seconds")).abs() < 60.0);
}
