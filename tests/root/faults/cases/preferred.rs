//! A node that is preferred as leader.

use super::scene::Scene;
use crate::clock::{ms, now_us, pause, wait_for};
use crate::run::Run;
use crate::testbed::Testbed;
use kunci_harness::assert_latency;
use std::time::Duration;

/// Leadership moves to the healthy voter with the highest priority, also after it was away. Clients don't notice.
#[test]
fn the_lead_goes_to_the_preferred_node_and_returns_to_it() {
    let run = Run::begin("the_lead_goes_to_the_preferred_node_and_returns_to_it");
    let mut testbed = Testbed::prepare(&run, 3);
    for number in 1..=3 {
        testbed.node(number).set(&["--priority", if number == 3 { "200" } else { "10" }]);
        testbed.node(number).start();
    }
    testbed.form(3);
    let mut scene = Scene::of(run, testbed);
    scene.load_lightly();
    leads_in_the_end(&scene, 3);
    let killed_us = now_us();
    scene.testbed.node(3).kill();
    assert_ne!(scene.testbed.leader(), 3);
    pause(1_000);
    println!("from the kill to the next grant: {:?} ms", scene.next_grant_ms(killed_us));

    scene.testbed.revive(3);
    let back_us = now_us();
    leads_in_the_end(&scene, 3);
    let gap = scene.longest_gap_ms(back_us);
    println!("longest time without a grant while the lead returned: {gap} ms");
    assert_latency!(ms(gap), ms(500));
    scene.expect_service();
    let before = scene.takeovers();
    pause(4_000);
    assert_eq!(scene.takeovers(), before, "the lead doesn't rest");
    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
}

fn leads_in_the_end(scene: &Scene, number: usize) {
    let leads = || (scene.testbed.leader_now() == Some(number)).then_some(());
    wait_for(Duration::from_secs(30), leads)
        .unwrap_or_else(|| panic!("node {number} doesn't get the lead in 30 s"));
}
