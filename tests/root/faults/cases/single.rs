//! Tests on one node, which check the harness, the workload, the checks and each fault separately.

use super::scene::Scene;
use crate::checks;
use crate::clock::{HANGS_AFTER, ms, now_us, pause, since, wait_for, wait_in_time};
use kunci_harness::assert_latency;
use std::time::Duration;

/// The safety guarantees S1 to S8 (docs/guarantees.md) hold without any fault: a failure here is a bug in the checks, or a basic
/// one in the product. Guarantee L1 holds too: a resource whose holder lets its lease expire reaches the next waiter in time.
#[test]
fn a_node_without_faults_keeps_its_promises() {
    let mut scene = Scene::busy("a_node_without_faults_keeps_its_promises", 1);
    let began_us = now_us();
    let has_granted = |count| (scene.grants_after(0).len() > count).then_some(());
    wait_in_time(Duration::from_secs(6), || has_granted(100)).expect("the node grants 100 locks");
    std::thread::sleep(Duration::from_secs(6).saturating_sub(since(began_us)));
    // A slow machine needs longer for a history that can be corrupted in every way.
    wait_for(2 * HANGS_AFTER, || has_granted(400)).expect("the node grants 400 locks");
    let tally = scene.rest();
    tally.expect_nothing_noticed();
    let hand_overs = kunci_oracle::hand_overs(&scene.run.history.calls());
    println!("{hand_overs:?}");
    // An expired lock must reach its waiter within 250 ms (L1). The other 150 ms are for the response on a busy machine.
    for hand_over in &hand_overs {
        assert_latency!(ms(hand_over.delay_ms), ms(250 + 150), "{hand_over:?}");
    }
    let (_, summary) = scene.close();
    assert!(summary.grants > 100, "{summary:?}");
    checks::expect_falsifications_found(&scene.run.history.calls());
}

/// Killed again and again under load, a node loses nothing that it acknowledged (S4), and grants no request twice (S5).
#[test]
fn a_node_that_is_killed_again_and_again_keeps_its_promises() {
    let mut scene = Scene::mixed("a_node_that_is_killed_again_and_again_keeps_its_promises", 1);
    for _ in 0..5 {
        pause(1_200);
        scene.testbed.node(1).kill();
        scene.testbed.node(1).start();
        scene.testbed.wait_ready(1);
    }
    scene.close();
}

/// The time guarantees of docs/guarantees.md hold on one node whose wall clock jumps by a day, whose machine stalls and whose
/// disk is slow.
#[test]
fn a_node_forgives_a_jumping_clock_a_stall_and_a_slow_disk() {
    use crate::testbed::{DiskFault, FalseTime, Testbed};
    let run = crate::run::Run::begin("a_node_forgives_a_jumping_clock_a_stall_and_a_slow_disk");
    let clock = FalseTime::new(run.directory(), "node-1");
    let mut testbed = Testbed::prepare(&run, 1);
    testbed.node(1).set_clock(clock.clone());
    testbed.node(1).start();
    testbed.form(1);
    let mut scene = Scene::of(run, testbed);
    scene.load();
    for seconds in [86_400, -86_400, 0] {
        pause(700);
        clock.jump(seconds);
        pause(300);
        scene.testbed.node(1).pause();
        pause(1_500);
        scene.testbed.node(1).go_on();
    }
    {
        let _slow = scene.testbed.node(1).spoil_disk(DiskFault::Slow(Duration::from_millis(50)));
        pause(1_500);
    }
    pause(500);
    scene.close();
}
