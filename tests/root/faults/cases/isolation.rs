//! A node is cut off from the other nodes, and clients still reach it.

use super::asking::{Ask, ask};
use super::scene::{ALL, ELECTION_DUE, Scene, is_grant};
use crate::client::join;
use crate::clock::{now_us, pause};
use crate::testbed::{CutDirection, Node, call};
use crate::workload::Plan;
use kunci_harness::until;
use kunci_oracle::Operation;

/// Waits until a node knows that it has no quorum. It must then refuse every request, even one that would wait without an end.
fn expect_refusals(scene: &Scene, alone: usize) {
    let is_unready = || call(alone, "GET", "/readyz", None).is_some_and(|(status, _)| status == 503);
    until("the node without a quorum isn't ready", is_unready);
    let tries = Ask { ttl_ms: 2_000, wait_ms: 0, ..ask("alone/r", "a") };
    let read = Operation::Status { resource: "alone/r".to_owned() };
    for op in [tries.op(), ask("alone/s", "a").op(), read].iter().cycle().take(12) {
        let answer = scene.once(alone, op).expect("a node without a quorum answers");
        assert_eq!(answer.status, 503, "{answer:?}");
        assert!(matches!(answer.code(), Some("no_quorum" | "no_leader")), "{answer:?}");
        assert!(answer.body["retryAfterMs"].is_u64(), "{answer:?}");
    }
}

/// Lets a fault of the network last until a follower could have stood for election, and heals it. Clients must be served, and the
/// leader must stay, also when that follower is back.
#[track_caller]
fn expect_no_election(scene: &mut Scene, fault: impl FnOnce(&Scene, usize, usize)) {
    let (before, (leader, follower)) = (scene.leadership(), scene.leader_and_follower());
    fault(scene, leader, follower);
    std::thread::sleep(ELECTION_DUE);
    scene.work_on();
    scene.testbed.network().heal();
    scene.testbed.node(follower).wait_ready();
    scene.testbed.wait_voter(scene.testbed.id_of(follower));
    scene.work_on();
    assert_eq!(scene.leadership(), before, "there was an election");
}

/// A leader that lost its quorum acknowledges no more renewals. A holder that reaches only this node passes its own deadline
/// before anybody else gets the lock. With the default timeouts, the next leader serves before the old one has given up.
#[test]
fn an_isolated_leader_acknowledges_nothing() {
    let mut scene = Scene::with(3, Node::use_default_timeouts).under(Plan::MIXED);
    let mine = scene.acquire(ALL, Ask { ttl_ms: 2_000, ..ask("cut/r", "a") });
    let leader = scene.testbed.leader();
    let others = scene.testbed.others(leader);
    scene.testbed.network().isolate(leader, &others);

    let b = scene.begin_acquire(&others, ask("cut/r", "b"));
    until("the next holder has the lock", || {
        let (has_lock, answer) = (b.is_finished(), scene.once(leader, &mine.renewal()));
        assert!(answer.as_ref().is_none_or(|answer| answer.status != 200), "renewed: {answer:?}");
        has_lock
    });
    assert!(join(b).token > mine.token);
    expect_refusals(&scene, leader);
    scene.testbed.network().heal();
    scene.testbed.node(leader).wait_ready();
    scene.close();
}

/// Guarantee S4 (nothing is acknowledged without a quorum): a minority refuses every request, and the majority continues.
#[test]
fn a_minority_refuses_at_once_and_the_majority_goes_on() {
    let mut scene = Scene::busy();
    let (_, alone) = scene.leader_and_follower();
    scene.testbed.network().isolate(alone, &scene.testbed.others(alone));
    expect_refusals(&scene, alone);
    scene.work_on();
    scene.testbed.network().heal();
    scene.testbed.node(alone).wait_ready();
    scene.close();
}

/// A node that returns from isolation becomes a follower. It starts no election, and the leader stays.
#[test]
#[ignore = "long"]
fn isolation_heals_without_a_leader_change() {
    let mut scene = Scene::busy();
    expect_no_election(&mut scene, |scene, _, alone| {
        scene.testbed.network().isolate(alone, &scene.testbed.others(alone));
    });
    scene.close();
}

/// S4: three nodes of which none reaches another acknowledge nothing, and refuse every request; together again they go on.
#[test]
fn three_lonely_nodes_acknowledge_nothing() {
    let mut scene = Scene::with(3, Node::use_default_timeouts).under(Plan::USUAL);
    scene.testbed.network().isolate(1, &[2, 3]);
    scene.testbed.network().isolate(2, &[3]);
    // Packets that were sent before the cut may still arrive.
    pause(50);
    let cut_us = now_us();
    // Each node stands for election several times meanwhile.
    pause(3_000);
    (1..=3).for_each(|alone| expect_refusals(&scene, alone));
    assert_eq!(scene.grants_after(cut_us), 0, "grants without a quorum");
    scene.testbed.network().heal();
    scene.close();
}

/// Two of three nodes see the leader. The third sees only one of them, or loses a third of its packets. The leader stays, and
/// clients are served.
#[test]
fn a_partial_cut_leaves_a_stable_leader() {
    use CutDirection::{Both, There};
    let mut scene = Scene::quiet().under(Plan::LIGHT);
    expect_no_election(&mut scene, |scene, leader, blind| scene.testbed.network().cut(leader, blind, Both));
    expect_no_election(&mut scene, |scene, leader, deaf| scene.testbed.network().cut(leader, deaf, There));
    expect_no_election(&mut scene, |scene, leader, mute| scene.testbed.network().cut(mute, leader, There));
    expect_no_election(&mut scene, |scene, leader, weak| scene.testbed.network().lose(leader, weak, 30));
    scene.close();
}

/// A node that can send but not receive doesn't depose the leader.
#[test]
#[ignore = "long"]
fn a_node_that_only_sends_changes_no_leader() {
    let mut scene = Scene::busy();
    expect_no_election(&mut scene, |scene, _, deaf| {
        for other in scene.testbed.others(deaf) {
            scene.testbed.network().cut(other, deaf, CutDirection::There);
        }
    });
    scene.close();
}

/// Clients skip the nodes that they can't reach, and continue with the others.
#[test]
#[ignore = "long"]
fn clients_that_lose_the_leader_are_served_through_the_others() {
    let mut scene = Scene::busy();
    expect_no_election(&mut scene, |scene, leader, _| {
        scene.testbed.network().cut_clients(leader);
        let cut_us = now_us();
        for other in scene.testbed.others(leader) {
            let grants =
                || scene.history.count(|call| call.began_us > cut_us && call.node == other && is_grant(call));
            until("the follower passes a grant on", || grants() > 0);
        }
    });
    scene.close();
}
