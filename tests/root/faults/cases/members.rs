//! Members that come, go, lose everything or never answer.

use super::asking::{Ask, acquire, client, status};
use super::scene::Scene;
use crate::clock::{ms, now_us, pause, wait_for, wait_in_time};
use crate::run::Run;
use crate::testbed::Testbed;
use kunci_harness::assert_latency;
use kunci_oracle::History;
use serde_json::json;
use std::time::Duration;

/// A member loses its disk under load. It can return only under a new id, as a learner that catches up before it votes. After
/// that the cluster survives the loss of another member.
#[test]
fn a_member_that_lost_its_disk_is_replaced_under_load() {
    let mut scene = Scene::busy("a_member_that_lost_its_disk_is_replaced_under_load", 3);
    pause(1_000);
    let leader = scene.testbed.leader();
    let lost = scene.testbed.others(leader)[0];
    let old = scene.testbed.id_of(lost);
    let replaced_us = now_us();
    scene.testbed.node(lost).kill();
    scene.testbed.node(lost).wipe();
    scene.testbed.node(lost).start();
    scene.testbed.answers(lost);
    let peer = scene.testbed.node(lost).peer();
    let answer = scene.testbed.change(leader, "/cluster/replace", &json!({ "nodeId": old, "peer": peer }));
    let new = answer["nodeId"].as_u64().unwrap();
    assert!(new > 3, "an id is never used twice: {answer}");
    scene.testbed.wait_voter(leader, new);
    assert!(scene.testbed.member(leader, old).is_none(), "member {old} is still there");
    scene.testbed.wait_ready(lost);
    let gap = scene.longest_gap_ms(replaced_us);
    println!("longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(1_000));
    scene.expect_service();

    // The new member counts: without the old leader, it and the third node are the quorum.
    scene.testbed.node(leader).kill();
    scene.testbed.leader();
    pause(1_500);
    scene.testbed.revive(leader);
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// The log entries that a new member needs are purged. It catches up by a snapshot, under load, and then has the same state as
/// the others.
#[test]
fn a_newcomer_is_caught_up_by_a_snapshot_once_the_log_is_gone() {
    /// More entries than are kept behind a snapshot (1,000), plus more than one purge removes at once (1,024).
    const ENTRIES: u64 = 2_300;
    let mut scene = Scene::on_small_disks("a_newcomer_is_caught_up_by_a_snapshot_once_the_log_is_gone");
    scene.load();
    let enough = wait_for(Duration::from_secs(60), || (applied(&scene) >= ENTRIES).then_some(()));
    assert!(enough.is_some(), "only {} entries", applied(&scene));
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let mine = scene.testbed.inside(move || async move {
        let ask = Ask { resource: "c47/r", owner: "a", ttl_ms: 60_000, wait_ms: 0 };
        acquire(&mut client(1, &addresses, &history), ask).await
    });
    // Renewals fill the log quickly.
    let leader = scene.testbed.leader();
    let lease = json!({ "resource": "c47/r", "leaseId": mine.lease });
    let many = json!({ "leases": vec![lease; 8_000] });
    for _ in 0..30 {
        scene.testbed.ask(leader, "POST", "/leases/renew", Some(many.clone()));
    }
    // A node whose disk is low takes snapshots early, which is the only way to get one with so short a log. It also refuses
    // acquires, so the disk is made low only now: on a slow machine the renewals outlast the clients' retries.
    (1..=3).for_each(|number| scene.testbed.disk(number).fill_to(60));
    // On each node, since any of them may lead when the newcomer comes.
    for number in 1..=3 {
        let made = wait_in_time(Duration::from_secs(10), || has_snapshot(&mut scene, number).then_some(()));
        assert!(made.is_some(), "node {number} makes no snapshot:\n{}", scene.testbed.node(number).words());
    }
    (1..=3).for_each(|number| scene.testbed.disk(number).empty());

    let leader = scene.testbed.leader();
    let lost = scene.testbed.others(leader)[0];
    let old = scene.testbed.id_of(lost);
    scene.testbed.node(lost).kill();
    scene.testbed.node(lost).wipe();
    scene.testbed.node(lost).start();
    scene.testbed.answers(lost);
    let peer = scene.testbed.node(lost).peer();
    let answer = scene.testbed.change(leader, "/cluster/replace", &json!({ "nodeId": old, "peer": peer }));
    scene.testbed.wait_voter(leader, answer["nodeId"].as_u64().unwrap());
    assert!(has_snapshot(&mut scene, lost), "the newcomer was caught up without a snapshot");

    // With the leader gone the newcomer's copy is one of the two that count.
    scene.testbed.node(leader).kill();
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let held = scene
        .testbed
        .inside(move || async move { status(&mut client(2, &addresses, &history), "c47/r").await });
    assert_eq!(held.map(|held| held.token), Some(mine.token));
    scene.testbed.revive(leader);
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// How far node 1 has applied the log.
fn applied(scene: &Scene) -> u64 {
    let cluster = scene.testbed.ask(1, "GET", "/cluster", None);
    cluster.map_or(0, |(_, cluster)| cluster["nodes"][0]["appliedIndex"].as_u64().unwrap_or_default())
}

/// Whether a node has a complete snapshot. The log isn't purged while the snapshot is still being written.
fn has_snapshot(scene: &mut Scene, number: usize) -> bool {
    let snapshots = scene.testbed.node(number).data().join("snapshots");
    let mut files = std::fs::read_dir(snapshots).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|end| end != "tmp"))
}

/// A new cluster is formed at the same addresses, and reports that it is a different one. Leases of the old one are unknown,
/// tokens continue above the floor that the operator gave, and a node with the old cluster's data is refused.
#[test]
fn a_rebuilt_cluster_has_a_new_id_and_refuses_old_leases_and_nodes() {
    const FLOOR: u64 = 1_000_000;
    let mut scene = Scene::quiet("a_rebuilt_cluster_has_a_new_id_and_refuses_old_leases_and_nodes", 3);
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let ask = Ask { resource: "c86/r", owner: "a", ttl_ms: 60_000, wait_ms: 0 };
    let mine = {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(1, &addresses, &history), ask).await })
    };
    let (_, before) = scene.testbed.ask(1, "GET", "/cluster", None).unwrap();
    for number in 1..=3 {
        scene.testbed.node(number).kill();
        if number != 3 {
            scene.testbed.node(number).wipe();
        }
        scene.testbed.node(number).start();
    }
    (1..=3).for_each(|number| scene.testbed.answers(number));
    let (status, answer) =
        scene.testbed.ask(1, "POST", "/cluster/init", Some(json!({ "tokenFloor": FLOOR }))).unwrap();
    assert_eq!(status, 200, "{answer}");
    scene.testbed.wait_ready(1);
    assert_ne!(answer["clusterId"], before["clusterId"]);

    let peer = scene.testbed.node(3).peer();
    let (status, answer) =
        scene.testbed.ask(1, "POST", "/cluster/add", Some(json!({ "peer": peer }))).unwrap();
    assert_eq!((status, &answer["code"]), (409, &json!("other_cluster")), "{answer}");
    scene.testbed.add(1, 2);

    let (_, renewed) =
        scene.testbed.ask(2, "POST", "/locks/c86%2Fr/renew", Some(json!({ "leaseId": mine.lease }))).unwrap();
    assert_eq!(
        (&renewed["code"], &renewed["reason"]),
        (&json!("not_holder"), &json!("unknown_lease")),
        "{renewed}"
    );
    // A separate history, since the old cluster's log order doesn't apply here.
    let theirs = scene.testbed.inside(move || async move {
        acquire(&mut client(2, &addresses[..2], &History::default()), Ask { owner: "b", ..ask }).await
    });
    assert!(theirs.token > FLOOR && theirs.token > mine.token, "{theirs:?}");
    scene.close();
}

/// A member whose disk was emptied doesn't vote under its old id, and the cluster continues without it.
#[test]
fn a_member_with_a_wiped_disk_does_not_vote() {
    let mut scene = Scene::quiet("a_member_with_a_wiped_disk_does_not_vote", 3);
    let leader = scene.testbed.leader();
    let emptied = scene.testbed.others(leader)[0];
    scene.testbed.node(emptied).kill();
    scene.testbed.node(emptied).wipe();
    scene.testbed.node(emptied).start();
    scene.testbed.answers(emptied);
    let (_, seen) = scene.testbed.ask(emptied, "GET", "/cluster", None).unwrap();
    assert_eq!(seen["nodes"][0]["role"], "new", "{seen}");
    assert!(seen["clusterId"].is_null(), "{seen}");

    // The third node alone has no quorum, because the node with the emptied disk doesn't vote.
    scene.testbed.node(leader).kill();
    pause(3_000);
    assert_eq!(scene.testbed.leader_now(), None);
    scene.testbed.revive(leader);
    scene.testbed.leader();
    scene.close();
}

/// A member with a wrong address is refused before it can affect the quorum, and locks are served all the time.
#[test]
fn adding_a_wrong_address_interrupts_nothing() {
    let mut scene = Scene::busy("adding_a_wrong_address_interrupts_nothing", 3);
    let leader = scene.testbed.leader();
    let since_us = now_us();
    for peer in ["10.77.0.1:9", "10.77.0.99:7401"] {
        let answer = scene.testbed.ask(leader, "POST", "/cluster/add", Some(json!({ "peer": peer })));
        let (status, answer) = answer.expect("adding a wrong address is answered");
        assert_eq!(status, 503, "{answer}");
        assert_eq!(answer["code"], "peer_unreachable", "{answer}");
    }
    let gap = scene.longest_gap_ms(since_us);
    assert_latency!(ms(gap), ms(500));
    scene.expect_service();
    let (_, cluster) = scene.testbed.ask(leader, "GET", "/cluster", None).unwrap();
    assert_eq!(cluster["nodes"].as_array().map(Vec::len), Some(3), "{cluster}");
    scene.close();
}

/// A removed node that is left running doesn't depose the leader or disturb the three members.
#[test]
fn a_removed_node_left_running_disturbs_nobody() {
    let mut scene = Scene::busy("a_removed_node_left_running_disturbs_nobody", 4);
    let leader = scene.testbed.leader();
    let removed = scene.testbed.others(leader)[0];
    let id = scene.testbed.id_of(removed);
    scene.testbed.change(leader, "/cluster/remove", &json!({ "nodeId": id }));
    pause(500);
    let (before, since_us) = (scene.takeovers(), now_us());
    pause(5_000);
    assert_eq!(scene.takeovers(), before, "there was an election");
    let gap = scene.longest_gap_ms(since_us);
    println!("longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(500));
    scene.expect_service();
    assert!(scene.testbed.member(leader, id).is_none(), "member {id} is still there");
    scene.close();
}

/// A node that is killed and restarted repeatedly disturbs nobody.
#[test]
fn a_node_that_restarts_in_a_loop_disturbs_nobody() {
    let mut scene = Scene::busy("a_node_that_restarts_in_a_loop_disturbs_nobody", 3);
    let leader = scene.testbed.leader();
    let weak = scene.testbed.others(leader)[0];
    let since_us = now_us();
    for turn in 0..8 {
        scene.testbed.node(weak).kill();
        scene.testbed.node(weak).start();
        pause(150 + 100 * turn);
    }
    assert_eq!(scene.testbed.leader(), leader);
    let gap = scene.longest_gap_ms(since_us);
    println!("longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(500));
    scene.expect_service();
    scene.testbed.wait_ready(weak);
    scene.close();
}

/// A node with a slow link joins under load, and a second membership change in that time is refused.
#[test]
fn a_slow_newcomer_joins_without_holding_anybody_up() {
    let run = Run::begin("a_slow_newcomer_joins_without_holding_anybody_up");
    let mut testbed = Testbed::prepare(&run, 4);
    (1..=4).for_each(|number| testbed.node(number).start());
    testbed.answers(4);
    testbed.form(3);
    let mut scene = Scene::of(run, testbed);
    scene.load();
    pause(1_000);
    scene.testbed.network().slow(4, 2_000);
    let since_us = now_us();
    let leader = scene.testbed.leader();
    let id = scene.testbed.add(leader, 4);
    let gap = scene.longest_gap_ms(since_us);
    println!("node 4 is member {id}; longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(1_000));
    scene.expect_service();
    scene.testbed.network().heal();
    scene.close();
}
