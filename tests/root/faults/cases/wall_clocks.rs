//! Wall clocks that jump by a day, each in its own direction.

use super::asking::{Ask, acquire, client};
use super::scene::Scene;
use crate::clock::{ms, now_us, pause, since};
use crate::run::Run;
use crate::testbed::{FalseTime, Testbed};
use kunci_harness::assert_latency;

const DAY_S: i64 = 86_400;

/// The lease as a node shows it, with its wall-clock time.
fn shown(scene: &Scene, node: usize) -> serde_json::Value {
    let (status, shown) = scene.testbed.ask(node, "GET", "/locks/c22%2Fr", None).unwrap();
    assert_eq!(status, 200, "{shown}");
    shown
}

/// Wall clock steps of a day, forwards on one node and back on another, neither shorten nor extend a lease, even when a node
/// with another wall clock becomes leader. Leases use the monotonic clocks, which the test leaves alone.
#[test]
fn a_wall_clock_step_moves_no_lease() {
    const TTL_MS: u64 = 3_000;
    let run = Run::begin("a_wall_clock_step_moves_no_lease");
    let mut testbed = Testbed::prepare(&run, 3);
    let clocks: Vec<FalseTime> =
        (1..=3).map(|number| FalseTime::new(run.directory(), &format!("node-{number}"))).collect();
    for (number, clock) in (1..=3).zip(&clocks) {
        testbed.node(number).set_clock(clock.clone());
        testbed.node(number).start();
    }
    testbed.form(3);
    let mut scene = Scene::of(run, testbed);
    scene.load();
    let ask = Ask { resource: "c22/r", owner: "a", ttl_ms: TTL_MS, wait_ms: 0 };
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let begun_us = now_us();
    {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(1, &addresses, &history), ask).await });
    }
    let b = scene.testbed.begin_inside(move || async move {
        let ask = Ask { owner: "b", wait_ms: 20_000, ..ask };
        acquire(&mut client(2, &addresses, &history), ask).await
    });
    let leader = scene.testbed.leader();
    for (number, clock) in (1..=3).zip(&clocks) {
        clock.jump(if number == leader { DAY_S } else { -DAY_S });
    }
    let day = |shown: &serde_json::Value| shown["expiresAt"].as_str().unwrap_or_default()[..10].to_owned();
    let ahead = shown(&scene, leader);
    pause(1_000);
    clocks.iter().for_each(|clock| clock.jump(-DAY_S));
    let back = shown(&scene, leader);
    assert_ne!(day(&ahead), day(&back), "the leader's wall clock didn't jump: {ahead} {back}");
    b.join().unwrap();
    let lasted_ms = u64::try_from(since(begun_us).as_millis()).unwrap();
    println!("a lease of {TTL_MS} ms went on to the next after {lasted_ms} ms");
    assert!(lasted_ms >= TTL_MS, "{lasted_ms} ms");
    assert_latency!(ms(lasted_ms), ms(TTL_MS + 600));

    let hand_overs = kunci_oracle::hand_overs(&scene.run.history.calls());
    println!("{hand_overs:?}");
    for hand_over in &hand_overs {
        assert_latency!(ms(hand_over.delay_ms), ms(600), "{hand_over:?}");
    }
    clocks[leader - 1].jump(DAY_S);
    scene.testbed.node(leader).kill();
    pause(2_500);
    scene.testbed.revive(leader);
    pause(1_000);
    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
}
