//! Whenever a whole cluster refuses ordinary acquires, every tool says so, and gives the same reason.
//!
//! The dashboard shows the verdict of `GET /cluster`, which is checked here. Its tests in a browser are in ui/tests.

use crate::helpers::{AtNode as _, has, side_by_side, until_seen};
use kunci_api::wire::{Code, VerdictReason};
use kunci_harness::node::{call, metrics_text};
use kunci_harness::processes::run;
use kunci_harness::small_disk::SmallDisk;
use kunci_harness::{Cluster, root, tempdir};
use serde_json::{Value, json};
use std::process::Command;

/// The reason, and a function that causes it and passes the node to ask to a check.
type Outage = (VerdictReason, fn(&dyn Fn(&Cluster, usize)));

/// The ways in which a whole cluster comes to refuse an ordinary acquire with this code. A new code has to be decided here.
fn outages(code: Code) -> Vec<Outage> {
    match code {
        Code::NoLeader => vec![(VerdictReason::NoCluster, unformed), (VerdictReason::Removed, removed)],
        Code::NoQuorum => vec![(VerdictReason::NoQuorum, lost_quorum), (VerdictReason::CellUnconfirmed, restored_cell)],
        Code::StorageLow => vec![(VerdictReason::StorageLow, full_disks)],
        Code::Closed => vec![(VerdictReason::Closed, closed), (VerdictReason::Closed, restored)],
        Code::OverLimit => vec![(VerdictReason::OverLimit, all_leases), (VerdictReason::OverLimit, all_bytes)],
        // The request, or the way in which its client sent it.
        Code::Invalid
        | Code::TlsRequired
        | Code::HostNotAllowed
        | Code::NotFound
        | Code::MethodNotAllowed
        | Code::TooSlow
        | Code::TooLarge
        | Code::UnsupportedMediaType
        | Code::OutOfPolicy
        | Code::BestEffort
        | Code::OtherHistory
        | Code::RequestIdReused
        | Code::TimedOut
        | Code::Cancelled
        | Code::Superseded
        | Code::OtherSchedule
        | Code::LeaseEnded
        | Code::OutcomeUnknown
        // One caller, or its share of a node's connections and queues.
        | Code::Unauthenticated
        | Code::Forbidden
        | Code::RateLimited
        | Code::Overloaded
        // One resource or namespace.
        | Code::Held
        | Code::LockDelay
        | Code::Done
        | Code::AttemptsUsed
        | Code::WaitersAhead
        | Code::OtherMode
        | Code::OtherCluster
        | Code::NotReady
        // Only other calls get these, and acquires in a session.
        | Code::NotHolder
        | Code::NotEnabled
        | Code::ClosureIdTaken
        | Code::PolicyChanged
        | Code::AccessChanged
        | Code::LastAdmin
        | Code::ChangeInProgress
        | Code::UnsafeChange
        | Code::AlreadyFormed
        | Code::VersionTooOld
        | Code::UnknownNode
        | Code::PeerUnreachable
        | Code::Compacted => Vec::new(),
    }
}

fn unformed(check: &dyn Fn(&Cluster, usize)) {
    check(&Cluster::of(2).unformed(), 0);
}

fn removed(check: &dyn Fn(&Cluster, usize)) {
    let mut nodes = Cluster::of(2).start();
    nodes.done("cluster remove 2");
    nodes.node_mut(1).until_logged("was removed from cluster");
    let status = nodes.done_at(1, "cluster status");
    assert!(status.starts_with("NO LOCK IS GRANTED: this node was removed"), "{status}");
    // Otherwise `top` would show the cluster that goes on without the node.
    nodes.kill(0);
    check(&nodes, 1);
}

fn lost_quorum(check: &dyn Fn(&Cluster, usize)) {
    let mut nodes = Cluster::of(2).start();
    nodes.kill(0);
    check(&nodes, 1);
}

/// A follower is asked, which knows of the other disks only from the leader's reports.
fn full_disks(check: &dyn Fn(&Cluster, usize)) {
    let directory = tempdir();
    let disk = SmallDisk::mount(directory.path(), 600 << 10);
    let nodes = Cluster::of(3).directory(&disk.path).start();
    let shrunk = Command::new("mount").args(["-o", "remount,size=60m"]).arg(&disk.path).status();
    assert!(shrunk.unwrap().success());
    check(&nodes, (nodes.leader() + 1) % 3);
}

fn closed(check: &dyn Fn(&Cluster, usize)) {
    let nodes = Cluster::of(1).start();
    nodes.done("close --all --reason move");
    check(&nodes, 0);
    nodes.done("open --all");
    nodes.done("close orders/ --prefix --reason move");
    assert_eq!(nodes.status(0)["verdict"]["granting"], true);
    has(&metrics_text(nodes.address(0)), "\nkunci_granting 1\n");
    assert!(nodes.done_at(0, "cluster status").starts_with("cluster "));
}

/// Replaces the only node by one that is restored from its backup.
fn restore(nodes: &mut Cluster, flags: &str) {
    nodes.done("backup save backup");
    nodes.kill(0);
    std::fs::remove_dir_all(nodes.data(0)).unwrap();
    nodes.done(&format!("backup restore backup --data {} {flags}", nodes.data(0).display()));
    nodes.start_node(0);
}

fn restored(check: &dyn Fn(&Cluster, usize)) {
    let mut nodes = Cluster::of(1).start();
    restore(&mut nodes, "--close-for 1h");
    check(&nodes, 0);
}

fn restored_cell(check: &dyn Fn(&Cluster, usize)) {
    let [mut first, second] = [(); 2].map(|()| Cluster::of(1).start());
    first.done(&format!("cells join eu {}", second.address(0)));
    restore(&mut first, "--close-for 0s");
    check(&first, 0);
}

fn at_limit(policy: &str, check: &dyn Fn(&Cluster, usize)) {
    let nodes = Cluster::of(1).start();
    for namespace in ["a", "b"] {
        nodes.done(&format!("acquire {namespace}/1 --ttl 1h"));
    }
    nodes.done(&format!("policy {policy}"));
    check(&nodes, 0);
}

fn all_leases(check: &dyn Fn(&Cluster, usize)) {
    at_limit("leasesMax=2", check);
}

fn all_bytes(check: &dyn Fn(&Cluster, usize)) {
    at_limit("stateBytesMax=2000", check);
}

/// Runs the shipped alert rules on a node's real metrics.
fn check_alert(metrics: &str, reason: &str) {
    let ours = metrics.lines().filter(|line| line.starts_with("kunci_") && line.contains("granting"));
    let series: Vec<_> = ours
        .filter_map(|line| line.rsplit_once(' '))
        .map(|(series, value)| json!({ "series": series, "values": format!("{value}x20") }))
        .collect();
    let firing = format!("ALERTS{{alertname='KunciNotGranting', alertstate='firing', reason='{reason}'}}");
    let check = json!({ "expr": format!("count({firing})"), "eval_time": "11s", "exp_samples": [{ "labels": "{}", "value": 1 }] });
    let test = json!({
        "rule_files": [root().join("deploy/prometheus/kunci-rules.yml")],
        "evaluation_interval": "1s",
        "tests": [{ "interval": "1s", "input_series": series, "promql_expr_test": [check] }],
    });
    let directory = tempdir();
    std::fs::write(directory.path().join("test.yml"), test.to_string()).unwrap();
    let mut promtool = Command::new("promtool");
    let ran = promtool.args(["test", "rules", "test.yml"]).current_dir(directory.path()).output().unwrap();
    assert!(ran.status.success(), "{reason}: {ran:?}");
}

fn check_every_tool(nodes: &Cluster, index: usize, code: Code, reason: VerdictReason) {
    let (at, reason) = (nodes.address(index), reason.as_str());
    let is_it = |verdict: &Value| {
        verdict["granting"] == false
            && verdict["reasons"].as_array().is_some_and(|all| all.len() == 1 && all[0]["code"] == reason)
    };
    let verdict = until_seen(reason, || nodes.status(index)["verdict"].clone(), is_it);
    let refuse = || {
        call(at, "POST", "/locks/free/acquire", Some(&json!({ "clientId": "w" }))).map(|(_, body)| body).ok()
    };
    until_seen(code.as_str(), refuse, |body| body.as_ref().is_some_and(|body| body["code"] == code.as_str()));

    // What follows the first words may be a time, which goes on.
    let words: String = verdict["reasons"][0]["message"].as_str().unwrap().chars().take(24).collect();
    let headline = format!("NO LOCK IS GRANTED: {words}");
    let ask = |words: &str| run(&mut nodes.command(&format!("{words} --endpoints {at}")));
    side_by_side(["cluster status", "doctor", "top --once", "top --json", "cluster status --json"], |tool| {
        let ran = until_seen(
            &format!("{tool} gives {reason}"),
            || ask(tool),
            |ran| match tool {
                "top --once" => ran.stdout.lines().nth(1).is_some_and(|alarm| alarm.starts_with("! NO ")),
                _ if tool.ends_with("--json") => {
                    serde_json::from_str::<Value>(&ran.stdout).is_ok_and(|body| is_it(&body["verdict"]))
                }
                _ => ran.stdout.starts_with(&headline),
            },
        );
        assert!(tool.starts_with("top") || ran.code == Some(i32::from(tool == "doctor")), "{ran:?}");
    });
    let series = format!("\nkunci_not_granting{{reason=\"{reason}\"}} 1\n");
    check_alert(&until_seen(&series, || metrics_text(at), |metrics| metrics.contains(&series)), reason);
}

#[test]
fn every_tool_gives_the_reason_for_which_a_cluster_refuses_all_acquires() {
    let cases: Vec<_> =
        Code::ALL.iter().flat_map(|code| outages(*code).into_iter().map(|outage| (*code, outage))).collect();
    // An election doesn't last, but every lost quorum begins with one.
    for reason in VerdictReason::ALL.iter().filter(|reason| **reason != VerdictReason::NoLeader) {
        assert!(
            cases.iter().any(|(code, (found, _))| found == reason && *code == reason.error()),
            "{reason:?}"
        );
    }

    side_by_side(cases, |(code, (reason, cause))| {
        cause(&|nodes, index| check_every_tool(nodes, index, code, reason));
    });
}
