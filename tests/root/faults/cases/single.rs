//! Tests on one node, which check the harness, the workload, the checks and each fault separately.

use super::scene::Scene;
use crate::checks;
use crate::clock::{ms, pause};
use crate::testbed::{DiskFault, Node};
use crate::workload::Plan;

/// The safety guarantees S1 to S8 (docs/guarantees.md) hold without any fault: a failure here is a bug in the checks, or a basic
/// one in the product. The checks also find each corruption of this history.
#[test]
#[ignore = "long"]
fn a_node_without_faults_keeps_its_promises() {
    let mut scene = Scene::with(1, |_| {}).under(Plan::USUAL);
    (0..15).for_each(|_| scene.work_on());
    scene.close();
    checks::expect_falsifications_found(&scene.history.calls());
}

/// Killed again and again under load, a node loses nothing that it acknowledged (S4), and grants no request twice (S5).
#[test]
fn a_node_that_is_killed_again_and_again_keeps_its_promises() {
    let mut scene = Scene::with(1, Node::use_default_timeouts).under(Plan::MIXED);
    for _ in 0..5 {
        scene.testbed.node(1).kill();
        scene.testbed.node(1).start();
        (0..2).for_each(|_| scene.work_on());
    }
    scene.close();
}

/// The time guarantees of docs/guarantees.md hold on one node whose wall clock jumps by a day, whose machine stalls and whose
/// disk is slow.
#[test]
#[ignore = "long"]
fn a_node_forgives_a_jumping_clock_a_stall_and_a_slow_disk() {
    let mut scene = Scene::with(1, Node::use_false_clock).under(Plan::USUAL);
    for seconds in [86_400, -86_400, 0] {
        scene.testbed.node(1).shift_clock(seconds);
        scene.work_on();
        scene.testbed.node(1).pause();
        pause(1_500);
        scene.testbed.node(1).go_on();
        scene.work_on();
    }
    let slow = scene.testbed.node(1).spoil_disk(DiskFault::Slow(ms(50)));
    scene.work_on();
    drop(slow);
    scene.close();
}
