//! A priority cluster: one living node is enough, and no token is granted twice. The simulator checks the promised times.

use super::asking::{Mine, ask};
use super::scene::Scene;
use crate::clock::pause;
use crate::testbed::{call, get, leads};
use crate::workload::Plan;
use kunci_harness::until;
use serde_json::json;

/// A priority cluster under a light load.
fn cluster(nodes: usize, preempt_ms: &str) -> Scene {
    let mut scene = Scene::prepare(nodes);
    scene.testbed.start_by_priority(preempt_ms);
    scene.under(Plan::LIGHT)
}

/// Takes a lock at one node.
#[track_caller]
fn take(scene: &Scene, number: usize, resource: &str) -> Mine {
    scene.acquire(&[number], ask(resource, &format!("at-{number}")))
}

#[track_caller]
fn await_only_leader(scene: &Scene, number: usize) {
    until(&format!("node {number} is the only leader"), || scene.testbed.leader_now() == Some(number));
}

/// No token is granted twice (P1), a new leader's tokens are larger (P2), one living node serves (P6), and the
/// nodes agree on one leader again (P7).
#[test]
fn the_first_living_node_leads_even_if_it_is_the_only_one_left() {
    let mut scene = cluster(3, "off");
    let first = take(&scene, 1, "first");
    [2, 3].into_iter().for_each(|number| scene.testbed.wait_in_sync(number));

    scene.testbed.node(1).kill();
    let second = take(&scene, 3, "second");
    await_only_leader(&scene, 2);
    scene.testbed.wait_in_sync(3);

    scene.testbed.node(2).pause();
    await_only_leader(&scene, 3);
    let third = take(&scene, 3, "third");
    scene.testbed.node(2).go_on();
    until("the node that woke up knows the last grant", || get(2, "/locks/third")["held"] == true);
    [2, 3].into_iter().for_each(|number| scene.testbed.wait_in_sync(number));

    scene.testbed.node(2).kill();
    let last = take(&scene, 3, "last");

    [&first, &second, &third].into_iter().for_each(|mine| scene.expect_held(&[3], mine));
    let tokens = [first.token, second.token, third.token, last.token];
    assert!(tokens.is_sorted(), "{tokens:?}");
    scene.close_best_effort();
}

/// No token is granted twice (P1), and all nodes follow one leader after the partition heals (P7).
#[test]
fn after_a_partition_the_larger_token_stays_and_other_leases_are_kept() {
    let mut scene = cluster(2, "off");
    let before = take(&scene, 1, "before");
    scene.testbed.wait_in_sync(2);

    scene.testbed.network().isolate(1, &[2]);
    until("node 2 takes over", || leads(2));
    let (smaller, larger) = (take(&scene, 1, "both"), take(&scene, 2, "both"));
    let (left, right) = (take(&scene, 1, "left"), take(&scene, 2, "right"));
    assert!(smaller.token < larger.token, "{smaller:?} {larger:?}");

    scene.testbed.network().heal();
    await_only_leader(&scene, 1);
    scene.testbed.wait_in_sync(2);

    [&before, &larger, &left, &right].into_iter().for_each(|mine| scene.expect_held(&[2], mine));
    let renew = |mine: &Mine| call(1, "POST", "/locks/both/renew", Some(&json!({ "leaseId": mine.lease })));
    assert_eq!((renew(&larger).unwrap().0, &renew(&smaller).unwrap().1["reason"]), (200, &json!("forced")));
    let history = get(1, "/locks/both/history");
    assert!(history.to_string().contains("another node was active too"), "{history}");
    assert!(take(&scene, 1, "after").token > right.token);
    scene.close_best_effort();
}

/// Acknowledged changes survive a hand-over (P5): with only graceful stops, the history passes the checks of a quorum cluster.
#[test]
fn a_rolling_restart_by_priority_loses_nothing_and_fails_no_request() {
    let mut scene = cluster(3, "500");
    let kept = take(&scene, 1, "kept");
    for number in 1..=3 {
        scene.work_on();
        assert!(scene.testbed.node(number).stop().success());
        scene.testbed.node(number).start();
        scene.testbed.wait_in_sync(number);
        await_only_leader(&scene, 1);
    }

    scene.expect_held(&[3], &kept);
    scene.close();
}

/// No token is granted twice (P1), and a new leader's tokens exceed the earlier ones (P2).
#[test]
fn an_emptied_node_never_leads_alone_and_all_go_on_after_a_power_cut() {
    let mut scene = cluster(2, "500");
    let kept = take(&scene, 1, "kept");
    scene.testbed.wait_in_sync(2);
    // That takes many times the setting `flush_ms`, so the first grant is on disk by then.
    (0..2).for_each(|_| scene.work_on());
    let unflushed = take(&scene, 1, "unflushed");
    scene.testbed.node(2).kill();
    scene.testbed.restart_empty(1);
    // A node that still had its data would lead alone after this time.
    pause(3_000);
    assert_eq!(call(1, "GET", "/readyz", None).unwrap().0, 503);

    scene.testbed.node(2).start();
    let second = take(&scene, 2, "second");
    await_only_leader(&scene, 1);
    let third = take(&scene, 1, "third");
    [2, 1].into_iter().for_each(|number| scene.testbed.node(number).kill());
    [1, 2].into_iter().for_each(|number| scene.testbed.node(number).start());
    let last = take(&scene, 2, "last");

    scene.expect_held(&[1], &kept);
    let tokens = [unflushed.token, second.token, third.token, last.token];
    assert!(tokens.is_sorted(), "{tokens:?}");
    scene.close_best_effort();
}
