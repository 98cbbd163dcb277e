//! A day's operations by the commands of docs/operations.md and docs/upgrades.md, while clients work.
//!
//! `cargo xtask upgrade` runs these with the release before; otherwise both releases are this build.

use super::scene::Scene;
use crate::clock::{now_us, pause, since, wait_for};
use crate::run::Run;
use crate::testbed::{Testbed, programs};
use kunci_oracle::History;
use std::path::PathBuf;
use std::process::{Child, Output, Stdio};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(30);

/// Nodes of the previous release, not yet started.
fn machines(name: &'static str, count: usize) -> Scene {
    let run = Run::begin(name);
    let mut testbed = Testbed::prepare(&run, count);
    (1..=count).for_each(|number| testbed.node(number).set_program(programs::kunci_before()));
    Scene::of(run, testbed)
}

/// Runs a command of the operator with the first `nodes` as its endpoints.
fn try_kunci(scene: &Scene, nodes: usize, words: &str) -> Output {
    let mut command = scene.testbed.command_inside(&programs::kunci());
    command.args(words.split(' ')).env("KUNCI_ENDPOINTS", scene.testbed.endpoints()[..nodes].join(","));
    let output = command.current_dir(scene.run.directory()).output().unwrap();
    println!(
        "$ kunci {words}\n{}{}",
        String::from_utf8_lossy(&output.stderr),
        String::from_utf8_lossy(&output.stdout)
    );
    output
}

fn kunci(scene: &Scene, nodes: usize, words: &str) {
    assert!(try_kunci(scene, nodes, words).status.success(), "kunci {words}");
}

/// Repeats a command that is refused while a node lags, as an operator does. On a busy machine, a node may lag at any time.
fn insist(scene: &Scene, nodes: usize, words: &str) {
    let began_us = now_us();
    while !try_kunci(scene, nodes, words).status.success() {
        assert!(since(began_us) < 2 * WITHIN, "kunci {words}");
        pause(200);
    }
}

/// Starts the nodes from `first` on, and makes all up to `last` voters.
fn form(scene: &mut Scene, first: usize, last: usize) {
    (first..=last).for_each(|number| scene.testbed.node(number).start());
    insist(scene, last, "cluster form --open --retry-timeout 30s");
}

fn restart_with(scene: &mut Scene, number: usize, program: PathBuf) {
    assert!(scene.testbed.node(number).stop(WITHIN).success());
    scene.testbed.node(number).set_program(program);
    scene.testbed.revive(number);
    pause(300);
}

/// Upgrades the nodes so that each release leads nodes of the other release at some time. The first node is downgraded once.
fn upgrade(scene: &mut Scene) {
    let count = scene.testbed.count();
    restart_with(scene, 1, programs::kunci());
    insist(scene, count, "cluster transfer 1 --retry-timeout 30s");
    insist(scene, count, "cluster status");
    pause(300);
    restart_with(scene, 1, programs::kunci_before());
    (1..=count).for_each(|number| restart_with(scene, number, programs::kunci()));
    insist(scene, count, "cluster raise-level --yes --retry-timeout 30s");
    pause(300);
}

#[test]
fn a_rolling_upgrade_and_its_way_back_are_noticed_by_nobody() {
    let mut scene = machines("a_rolling_upgrade_and_its_way_back_are_noticed_by_nobody", 3);
    form(&mut scene, 1, 3);
    scene.load_lightly();

    upgrade(&mut scene);

    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
}

/// A job that runs again and again under one lock, and appends its fencing token to a file.
struct Job {
    shell: Child,
    file: PathBuf,
}

impl Job {
    fn start(scene: &Scene) -> Self {
        const SCRIPT: &str = r#"while :; do
            "$0" exec day/job --ttl 2s --wait 5s -- sh -c 'echo "$KUNCI_FENCING_TOKEN" >>"$0"' "$1"; sleep 0.1
        done"#;
        let file = scene.run.directory().join("tokens");
        std::fs::write(&file, "").unwrap();
        let mut shell = scene.testbed.command_inside("sh".as_ref());
        shell.args(["-c", SCRIPT]).arg(programs::kunci()).arg(&file).stderr(Stdio::null());
        Self {
            shell: shell.env("KUNCI_ENDPOINTS", scene.testbed.endpoints().join(",")).spawn().unwrap(),
            file,
        }
    }

    fn tokens(&self) -> Vec<u64> {
        std::fs::read_to_string(&self.file).unwrap().lines().map(|line| line.parse().unwrap()).collect()
    }

    /// Fails unless the job still runs. It waits for two runs, because the first may have got its lock before this call.
    fn goes_on(&self, after: &str) {
        let before = self.tokens().len();
        let ran = wait_for(WITHIN, || (self.tokens().len() >= before + 2).then_some(()));
        assert!(ran.is_some(), "the job doesn't run after {after}");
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
fn a_day_of_operations_breaks_no_guarantee() {
    let mut scene = machines("a_day_of_operations_breaks_no_guarantee", 5);
    form(&mut scene, 1, 3);
    kunci(&scene, 3, "backup save nightly.backup");
    let job = Job::start(&scene);
    scene.load_lightly();
    job.goes_on("forming");

    form(&mut scene, 4, 5);
    job.goes_on("growing");

    upgrade(&mut scene);
    job.goes_on("the upgrade");

    scene.testbed.node(2).kill();
    scene.testbed.node(2).wipe();
    scene.testbed.node(2).start();
    scene.testbed.answers(2);
    let is_replaced =
        |scene: &Scene| scene.testbed.ask(2, "GET", "/cluster", None).filter(|(_, body)| body["nodeId"] == 6);
    // `cluster mend` doesn't replace a member that the leader heard from a moment ago, so it is repeated.
    let mended = wait_for(WITHIN, || {
        try_kunci(&scene, 5, "cluster mend --after 0s");
        is_replaced(&scene)
    });
    assert!(mended.is_some(), "node 2 isn't replaced");
    scene.testbed.wait_voter(2, 6);
    job.goes_on("replacing a node");

    (3..=5).for_each(|number| scene.testbed.node(number).kill());
    let lost_us = now_us();
    assert!(!try_kunci(&scene, 2, "acquire day/minority --try --retry-timeout 1s").status.success());
    assert_eq!(scene.next_grant_ms(lost_us), None);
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
    for number in 1..=5 {
        scene.testbed.node(number).kill();
        scene.testbed.node(number).wipe();
    }
    kunci(scene, 1, "backup verify nightly.backup");
    kunci(scene, 1, "backup restore nightly.backup --data data-1 --close-for 1h");
    scene.testbed.node(1).start();
    scene.testbed.wait_ready(1);
    form(scene, 2, 3);
    assert_eq!(try_kunci(scene, 3, "acquire day/early --try").status.code(), Some(1));
    kunci(scene, 3, "open --all");
    // The new cluster's log positions start again, so it needs a separate history.
    scene.run.history = History::default();
    scene.load_lightly();
    pause(2_000);
}
