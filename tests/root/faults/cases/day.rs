//! A day's operations by the commands of docs/operations.md and docs/upgrades.md, while clients work.
//!
//! The nodes begin with the release that `KUNCI_BEFORE` names, which may have the same feature level as this one.

use super::scene::Scene;
use crate::clock::{now_us, pause};
use crate::earlier_release;
use crate::testbed::{Node, address, command, endpoints, get};
use crate::workload::Plan;
use kunci_harness::node::metrics_text;
use kunci_harness::{program, until};
use kunci_oracle::History;
use std::path::PathBuf;
use std::process::{Child, Stdio};

/// Nodes of the earlier release, not yet started.
fn machines(count: usize) -> Scene {
    let mut scene = Scene::prepare(count);
    scene.testbed.nodes().for_each(|node| node.set_program(earlier_release()));
    scene
}

/// Runs a command of the operator with the first `nodes` as its endpoints, and returns its exit code.
fn try_kunci(scene: &Scene, nodes: usize, words: &str) -> Option<i32> {
    let mut command = command(program());
    command.args(words.split(' ')).env("KUNCI_ENDPOINTS", endpoints(1..=nodes));
    let output = command.current_dir(scene.testbed.directory()).output().unwrap();
    println!("$ kunci {words}\n{}", String::from_utf8_lossy(&[output.stderr, output.stdout].concat()));
    output.status.code()
}

#[track_caller]
fn kunci(scene: &Scene, nodes: usize, words: &str) {
    assert_eq!(try_kunci(scene, nodes, words), Some(0), "kunci {words}");
}

/// Repeats a command that is refused while a node lags, as an operator does. On a busy machine, a node may lag at any time.
#[track_caller]
fn insist(scene: &Scene, nodes: usize, words: &str) {
    until(&format!("`kunci {words}` succeeds"), || {
        pause(200);
        try_kunci(scene, nodes, words) == Some(0)
    });
}

/// Starts the nodes from `first` on, and makes all up to `last` voters.
fn form(scene: &mut Scene, first: usize, last: usize) {
    (first..=last).for_each(|number| scene.testbed.node(number).start());
    insist(scene, last, "cluster form --open --retry-timeout 30s");
}

fn restart_with(scene: &mut Scene, number: usize, program: impl Into<PathBuf>) {
    assert!(scene.testbed.node(number).stop().success());
    scene.testbed.node(number).set_program(program);
    scene.testbed.revive(number);
    scene.work_on();
}

fn term(node: usize) -> u64 {
    let metrics = metrics_text(address(node));
    metrics.lines().find_map(|line| line.strip_prefix("kunci_term ")).unwrap().parse().unwrap()
}

/// Hands the lead over in one election. If the voters didn't understand the successor's request, it would take two or more. On a busy
/// machine that can happen too, so the hand-over is repeated.
fn hand_over(scene: &Scene, from: usize, to: usize) {
    let transfer =
        |to| insist(scene, scene.testbed.count(), &format!("cluster transfer {to} --retry-timeout 30s"));
    until(&format!("node {from} hands the lead to node {to} in one election"), || {
        transfer(from);
        let before = term(from);
        transfer(to);
        term(to) == before + 1
    });
}

/// Upgrades the nodes so that each release leads nodes of the other release at some time. The first node is downgraded once.
fn upgrade(scene: &mut Scene) {
    let count = scene.testbed.count();
    restart_with(scene, 1, program());
    hand_over(scene, 2, 1);
    insist(scene, count, "cluster status");
    scene.work_on();
    hand_over(scene, 1, 2);
    hand_over(scene, 2, 1);
    restart_with(scene, 1, earlier_release());
    (1..=count).for_each(|number| restart_with(scene, number, program()));
    insist(scene, count, "cluster raise-level --yes --retry-timeout 30s");
}

#[test]
#[ignore = "needs KUNCI_BEFORE: `cargo xtask upgrade` runs it"]
fn a_rolling_upgrade_and_its_way_back_are_noticed_by_nobody() {
    let mut scene = machines(3);
    form(&mut scene, 1, 3);
    scene.load(Plan::LIGHT);

    upgrade(&mut scene);

    scene.close();
}

/// A job that runs again and again under one lock, and appends its fencing token to a file.
struct Job {
    shell: Child,
    file: PathBuf,
}

impl Job {
    fn start(scene: &Scene) -> Self {
        const SCRIPT: &str = r#"while :; do
            "$0" exec day/job --ttl 10s --wait 15s -- sh -c 'echo "$KUNCI_FENCING_TOKEN" >>"$0"' "$1"; sleep 0.3
        done"#;
        let file = scene.testbed.directory().join("tokens");
        std::fs::write(&file, "").unwrap();
        let mut shell = command("sh");
        shell.args(["-c", SCRIPT]).arg(program()).arg(&file).stderr(Stdio::null());
        Self { shell: shell.env("KUNCI_ENDPOINTS", endpoints(1..=5)).spawn().unwrap(), file }
    }

    fn tokens(&self) -> Vec<u64> {
        std::fs::read_to_string(&self.file).unwrap().lines().map(|line| line.parse().unwrap()).collect()
    }

    /// Fails unless the job still runs. It waits for two runs, because the first may have got its lock before this call.
    fn goes_on(&self, after: &str) {
        let before = self.tokens().len();
        until(&format!("the job runs after {after}"), || self.tokens().len() >= before + 2);
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        drop(self.shell.kill());
        drop(self.shell.wait());
    }
}

/// Each cluster's history of calls is checked, and the job's tokens show that tokens also grow across the restore.
#[test]
#[ignore = "needs KUNCI_BEFORE: `cargo xtask upgrade` runs it"]
fn a_day_of_operations_breaks_no_guarantee() {
    let mut scene = machines(5);
    form(&mut scene, 1, 3);
    kunci(&scene, 3, "backup save nightly.backup");
    let job = Job::start(&scene);
    scene.load(Plan::LIGHT);
    job.goes_on("forming");

    form(&mut scene, 4, 5);
    job.goes_on("growing");

    upgrade(&mut scene);
    job.goes_on("the upgrade");

    scene.testbed.restart_empty(2);
    // `cluster repair` doesn't replace a member that the leader heard from a moment ago, so it is repeated.
    until("node 2 is replaced", || {
        try_kunci(&scene, 5, "cluster repair --after 0s");
        get(2, "/cluster")["nodeId"] == 6
    });
    scene.testbed.wait_voter(6);
    job.goes_on("replacing a node");

    (3..=5).for_each(|number| scene.testbed.node(number).kill());
    let lost_us = now_us();
    assert_ne!(try_kunci(&scene, 2, "acquire day/minority --try --retry-timeout 1s"), Some(0));
    assert_eq!(scene.grants_after(lost_us), 0);
    scene.testbed.revive(3);
    job.goes_on("the quorum's return");
    scene.close();

    restore(&mut scene);
    job.goes_on("the restore");
    scene.close();
    let tokens = job.tokens();
    assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?}");
    assert!(tokens.last() > Some(&(1 << 40)), "{tokens:?}");
}

/// All data is lost, and three nodes begin again from the backup.
fn restore(scene: &mut Scene) {
    scene.testbed.nodes().for_each(Node::kill);
    scene.testbed.nodes().for_each(Node::wipe);
    kunci(scene, 1, "backup verify nightly.backup");
    kunci(
        scene,
        1,
        &format!("backup restore nightly.backup --data {} --close-for 1h", scene.testbed.data_of(1)),
    );
    scene.testbed.node(1).start();
    scene.testbed.node(1).wait_ready();
    form(scene, 2, 3);
    assert_eq!(try_kunci(scene, 3, "acquire day/early --try"), Some(1));
    kunci(scene, 3, "open --all");
    // The new cluster's log positions start again, so it needs a separate history.
    scene.history = History::default();
    scene.load(Plan::LIGHT);
}
