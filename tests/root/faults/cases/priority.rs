//! A priority cluster: one living node is enough, and no token is granted twice.
//!
//! The time limits leave room for a slow machine. The simulator checks the exact ones.

use super::asking::{Ask, Mine, acquire, client, status};
use super::scene::Scene;
use crate::client::Caller;
use crate::clock::{HANGS_AFTER, now_us, pause, since, wait_in_time};
use kunci_harness::assert_latency;
use serde_json::json;
use std::time::Duration;

/// Twice the 3 s in which a living node must serve (promise P6), and all nodes must follow one leader after a partition (P7).
const WITHIN: Duration = Duration::from_secs(6);

/// Runs a client that asks only this node.
fn at<T: Send + 'static>(
    scene: &Scene,
    number: usize,
    work: impl AsyncFnOnce(&mut Caller) -> T + Send + 'static,
) -> T {
    let (address, history) = (scene.testbed.addresses()[number - 1], scene.run.history.clone());
    scene.testbed.inside(move || async move { work(&mut client(1, &[address], &history)).await })
}

/// Takes a lock at a node, which has to serve in time.
fn take(scene: &Scene, number: usize, resource: &'static str) -> Mine {
    let (began_us, owner) = (now_us(), format!("at-{number}"));
    let mine = at(scene, number, async move |caller| {
        acquire(caller, Ask { resource, owner: &owner, ttl_ms: 120_000, wait_ms: 0 }).await
    });
    println!("node {number} granted {resource} after {:?}", since(began_us));
    assert_latency!(since(began_us), WITHIN, "the grant at node {number}");
    mine
}

fn expect_held(scene: &Scene, number: usize, leases: &[&Mine]) {
    for mine in leases {
        let resource = mine.resource.clone();
        let held = at(scene, number, async move |caller| status(caller, &resource).await);
        assert_eq!(held.map(|held| held.token), Some(mine.token), "{mine:?} at node {number}");
    }
}

fn expect_only_leader(scene: &Scene, number: usize) {
    let leads = wait_in_time(WITHIN, || scene.testbed.leader_now().filter(|leader| *leader == number));
    assert!(leads.is_some(), "node {number} isn't the only leader: {:?}", scene.testbed.leader_now());
}

/// No token is granted twice (P1), a new leader's tokens are larger (P2), one living node serves (P6), and the
/// nodes agree on one leader again (P7).
#[test]
fn the_first_living_node_leads_even_if_it_is_the_only_one_left() {
    let mut scene =
        Scene::by_priority("the_first_living_node_leads_even_if_it_is_the_only_one_left", 3, "off");
    let first = take(&scene, 1, "first");
    [2, 3].into_iter().for_each(|number| scene.testbed.wait_in_sync(number));

    scene.testbed.node(1).kill();
    let second = take(&scene, 3, "second");
    expect_only_leader(&scene, 2);
    scene.testbed.wait_in_sync(3);

    scene.testbed.node(2).pause();
    expect_only_leader(&scene, 3);
    let third = take(&scene, 3, "third");
    scene.testbed.node(2).go_on();
    let knows_third =
        || scene.testbed.ask(2, "GET", "/locks/third", None).filter(|(_, lock)| lock["held"] == true);
    assert!(wait_in_time(WITHIN, knows_third).is_some(), "the node that woke up goes on alone");
    [2, 3].into_iter().for_each(|number| scene.testbed.wait_in_sync(number));

    scene.testbed.node(2).kill();
    let last = take(&scene, 3, "last");

    expect_held(&scene, 3, &[&first, &second, &third]);
    let tokens = [first.token, second.token, third.token, last.token];
    assert!(tokens.is_sorted(), "{tokens:?}");
    scene.close_best_effort();
}

/// No token is granted twice (P1), and all nodes follow one leader after the partition heals (P7).
#[test]
fn after_a_partition_the_larger_token_stays_and_other_leases_are_kept() {
    let mut scene =
        Scene::by_priority("after_a_partition_the_larger_token_stays_and_other_leases_are_kept", 2, "off");
    let before = take(&scene, 1, "before");
    scene.testbed.wait_in_sync(2);

    scene.testbed.network().isolate(1, &[2]);
    assert!(
        wait_in_time(WITHIN, || scene.testbed.leads(2).then_some(())).is_some(),
        "node 2 doesn't take over"
    );
    let (smaller, larger) = (take(&scene, 1, "both"), take(&scene, 2, "both"));
    let (left, right) = (take(&scene, 1, "left"), take(&scene, 2, "right"));
    assert!(smaller.token < larger.token, "{smaller:?} {larger:?}");

    let healed_us = now_us();
    scene.testbed.network().heal();
    expect_only_leader(&scene, 1);
    println!("one leader after {:?}", since(healed_us));
    scene.testbed.wait_in_sync(2);

    expect_held(&scene, 2, &[&before, &larger, &left, &right]);
    let renew = |mine: &Mine| {
        scene.testbed.ask(1, "POST", "/locks/both/renew", Some(json!({ "leaseId": mine.lease }))).unwrap()
    };
    assert_eq!((renew(&larger).0, &renew(&smaller).1["reason"]), (200, &json!("forced")));
    let (_, history) = scene.testbed.ask(1, "GET", "/locks/both/history", None).unwrap();
    assert!(history.to_string().contains("another node was active too"), "{history}");
    assert!(take(&scene, 1, "after").token > right.token);
    scene.close_best_effort();
}

/// Acknowledged changes survive a hand-over (P5): with only graceful stops, the history passes the checks of a quorum cluster.
#[test]
fn a_rolling_restart_by_priority_loses_nothing_and_fails_no_request() {
    let mut scene =
        Scene::by_priority("a_rolling_restart_by_priority_loses_nothing_and_fails_no_request", 3, "500");
    let kept = take(&scene, 1, "kept");
    for number in 1..=3 {
        pause(300);
        let stopped_us = now_us();
        assert!(scene.testbed.node(number).stop(HANGS_AFTER).success());
        assert_latency!(since(stopped_us), WITHIN);
        scene.testbed.node(number).start();
        scene.testbed.wait_in_sync(number);
        expect_only_leader(&scene, 1);
    }

    expect_held(&scene, 3, &[&kept]);
    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
}

/// No token is granted twice (P1), and a new leader's tokens exceed the earlier ones (P2).
#[test]
fn an_emptied_node_never_leads_alone_and_all_go_on_after_a_power_cut() {
    let mut scene =
        Scene::by_priority("an_emptied_node_never_leads_alone_and_all_go_on_after_a_power_cut", 2, "500");
    let kept = take(&scene, 1, "kept");
    scene.testbed.wait_in_sync(2);
    // Many times the setting `flush_ms`, so the first grant is on disk by then.
    pause(1_000);
    let unflushed = take(&scene, 1, "unflushed");
    [2, 1].into_iter().for_each(|number| scene.testbed.node(number).kill());

    scene.testbed.node(1).wipe();
    scene.testbed.node(1).start();
    scene.testbed.answers(1);
    // A node that still had its data would lead alone after this time.
    pause(3_000);
    assert_eq!(scene.testbed.ask(1, "GET", "/readyz", None).unwrap().0, 503);

    scene.testbed.node(2).start();
    let second = take(&scene, 2, "second");
    expect_only_leader(&scene, 1);
    let third = take(&scene, 1, "third");
    [2, 1].into_iter().for_each(|number| scene.testbed.node(number).kill());
    [1, 2].into_iter().for_each(|number| scene.testbed.node(number).start());
    let last = take(&scene, 2, "last");

    expect_held(&scene, 1, &[&kept]);
    let tokens = [unflushed.token, second.token, third.token, last.token];
    assert!(tokens.is_sorted(), "{tokens:?}");
    scene.close_best_effort();
}
