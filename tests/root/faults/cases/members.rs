//! Members that come, go, lose everything, never answer, or are preferred as leader.

use super::asking::ask;
use super::scene::{ALL, ELECTION_DUE, Scene};
use crate::clock::pause;
use crate::testbed::{Node, call, get};
use crate::workload::Plan;
use kunci_harness::until;
use kunci_oracle::History;
use serde_json::json;

/// Lets a follower lose its disk, and replaces its member by a new one. Returns the leader and that follower.
fn replace_a_follower(scene: &mut Scene) -> (usize, usize) {
    let (leader, lost) = scene.leader_and_follower();
    let (old, peer) = (scene.testbed.id_of(lost), scene.testbed.node(lost).peer());
    scene.testbed.restart_empty(lost);
    let answer = scene.testbed.change(leader, "/cluster/replace", &json!({ "nodeId": old, "peer": peer }));
    let new = answer["nodeId"].as_u64().unwrap();
    assert!(new > 3, "an id is never used twice: {answer}");
    scene.testbed.wait_voter(new);
    until("the old member is gone", || scene.testbed.member(leader, old).is_none());
    scene.testbed.node(lost).wait_ready();
    (leader, lost)
}

/// A member loses its disk under load. It can return only under a new id, as a learner that catches up before it votes. After
/// that the cluster survives the loss of another member.
#[test]
fn a_member_that_lost_its_disk_is_replaced_under_load() {
    let mut scene = Scene::busy();
    let (leader, _) = replace_a_follower(&mut scene);
    scene.work_on();

    // The new member counts: without the old leader, it and the third node are the quorum.
    scene.testbed.node(leader).kill();
    scene.work_on();
    scene.testbed.revive(leader);
    scene.close();
}

/// The log entries that a new member needs are purged. It catches up by a snapshot, under load, and then has the same state as
/// the others.
#[test]
#[ignore = "long"]
fn a_newcomer_is_caught_up_by_a_snapshot_once_the_log_is_gone() {
    /// More entries than are kept behind a snapshot (1,000), plus more than one purge removes at once (1,024).
    const ENTRIES: u64 = 2_300;
    let mut scene = Scene::busy();
    while get(1, "/cluster")["nodes"][0]["appliedIndex"].as_u64() < Some(ENTRIES) {
        scene.work_on();
    }
    let (mine, leader) = (scene.acquire(ALL, ask("kept/r", "a")), scene.testbed.leader());
    (0..30).for_each(|_| mine.fill_log(leader));
    // A node whose disk is low takes snapshots early, which is the only way to get one with so short a log. Each node needs one,
    // since any of them may lead when the newcomer comes.
    scene.testbed.nodes().for_each(|node| node.fill_disk(60 << 10));
    until("each node has a snapshot", || scene.testbed.nodes().all(|node| has_snapshot(node)));
    scene.testbed.nodes().for_each(|node| node.free_disk());

    let (leader, newcomer) = replace_a_follower(&mut scene);
    assert!(has_snapshot(scene.testbed.node(newcomer)), "the newcomer was caught up without a snapshot");

    // With the leader gone the newcomer's copy is one of the two that count.
    scene.testbed.node(leader).kill();
    scene.expect_held(ALL, &mine);
    scene.testbed.revive(leader);
    scene.close();
}

/// Whether a node has a complete snapshot. The log isn't purged while the snapshot is still being written.
fn has_snapshot(node: &Node) -> bool {
    let mut files = std::fs::read_dir(node.data().join("snapshots")).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|end| end != "tmp"))
}

/// A new cluster is formed at the same addresses, and reports that it is a different one. Leases of the old one are unknown,
/// tokens continue above the floor that the operator gave, and a node with the old cluster's data is refused.
#[test]
#[ignore = "long"]
fn a_rebuilt_cluster_has_a_new_id_and_refuses_old_leases_and_nodes() {
    const FLOOR: u64 = 2_000_000_000_000_000;
    let mut scene = Scene::quiet();
    let (mine, before) = (scene.acquire(ALL, ask("old/r", "a")), get(1, "/cluster"));
    scene.close();
    // The old cluster's log order doesn't apply to the new one.
    scene.history = History::default();
    scene.testbed.nodes().for_each(Node::kill);
    [1, 2].into_iter().for_each(|number| scene.testbed.restart_empty(number));
    scene.testbed.found(1, &json!({ "tokenFloor": FLOOR }));
    assert_ne!(get(1, "/cluster")["clusterId"], before["clusterId"]);
    // A lone node would end when the old node calls it.
    scene.testbed.add(1, 2);
    scene.testbed.node(3).start();
    scene.testbed.node(3).wait_answering();

    // Repeats a call while it gets the retriable status 503.
    let post = |node, path, body| {
        let answer = || call(node, "POST", path, Some(&body)).filter(|(status, _)| *status != 503);
        kunci_harness::until_some("the call is decided", answer)
    };
    let (status, answer) = post(1, "/cluster/add", json!({ "peer": scene.testbed.node(3).peer() }));
    assert_eq!((status, &answer["code"]), (409, &json!("other_cluster")), "{answer}");

    let (_, renewed) = post(2, "/locks/old%2Fr/renew", json!({ "leaseId": mine.lease }));
    assert!(renewed["code"] == "not_holder" && renewed["reason"] == "unknown_lease", "{renewed}");
    let theirs = scene.acquire(&[1, 2], ask("old/r", "b"));
    assert!(theirs.token > FLOOR && theirs.token > mine.token, "{theirs:?}");
    scene.close();
}

/// A member whose disk was emptied doesn't vote under its old id, and the cluster continues without it.
#[test]
#[ignore = "long"]
fn a_member_with_a_wiped_disk_does_not_vote() {
    let mut scene = Scene::quiet();
    let (leader, emptied) = scene.leader_and_follower();
    scene.testbed.restart_empty(emptied);
    let seen = get(emptied, "/cluster");
    assert!(seen["nodes"][0]["role"] == "new" && seen["clusterId"].is_null(), "{seen}");

    // The third node alone has no quorum, because the node with the emptied disk doesn't vote.
    scene.testbed.node(leader).kill();
    std::thread::sleep(ELECTION_DUE);
    assert_eq!(scene.testbed.leader_now(), None);
    scene.testbed.revive(leader);
    scene.close();
}

/// A member with a wrong address is refused before it can affect the quorum, and locks are still served.
#[test]
#[ignore = "long"]
fn adding_a_wrong_address_interrupts_nothing() {
    let mut scene = Scene::busy();
    let before @ (leader, _) = scene.leadership();
    for peer in ["10.77.0.1:9", "10.77.0.99:7401"] {
        let (status, answer) = call(leader, "POST", "/cluster/add", Some(&json!({ "peer": peer }))).unwrap();
        assert!(status == 503 && answer["code"] == "peer_unreachable", "{status} {answer}");
    }
    let cluster = get(leader, "/cluster");
    assert_eq!(cluster["nodes"].as_array().map(Vec::len), Some(3), "{cluster}");
    assert_eq!(scene.leadership(), before);
    scene.close();
}

/// A removed node that is left running doesn't depose the leader or disturb the three members.
#[test]
#[ignore = "long"]
fn a_removed_node_left_running_disturbs_nobody() {
    let mut scene = Scene::with(4, |_| {}).under(Plan::USUAL);
    let (before, (leader, removed)) = (scene.leadership(), scene.leader_and_follower());
    let id = scene.testbed.id_of(removed);
    scene.testbed.change(leader, "/cluster/remove", &json!({ "nodeId": id }));
    std::thread::sleep(ELECTION_DUE);
    scene.work_on();
    assert_eq!(scene.leadership(), before, "there was an election");
    assert!(scene.testbed.member(leader, id).is_none(), "member {id} is still there");
    scene.close();
}

/// A node that is killed and restarted repeatedly disturbs nobody.
#[test]
#[ignore = "long"]
fn a_node_that_restarts_in_a_loop_disturbs_nobody() {
    let mut scene = Scene::busy();
    let (before, (_, weak)) = (scene.leadership(), scene.leader_and_follower());
    for turn in 0..8 {
        scene.testbed.node(weak).kill();
        scene.testbed.node(weak).start();
        pause(150 + 100 * turn);
    }
    scene.testbed.node(weak).wait_ready();
    assert_eq!(scene.leadership(), before);
    scene.close();
}

/// A node with a slow link joins under load.
#[test]
#[ignore = "long"]
fn a_slow_newcomer_joins_without_holding_anybody_up() {
    let mut scene = Scene::prepare(4);
    scene.testbed.nodes().for_each(Node::start);
    scene.testbed.form(3);
    scene.load(Plan::USUAL);
    scene.testbed.network().slow(4, 2_000);
    scene.testbed.add(scene.testbed.leader(), 4);
    scene.close();
}

/// Leadership moves to the healthy voter with the highest priority, also after it was away. Clients don't notice.
#[test]
#[ignore = "long"]
fn the_lead_goes_to_the_preferred_node_and_returns_to_it() {
    let prefer = |node: &mut Node| node.set(&["--priority", if node.number() == 3 { "200" } else { "10" }]);
    let mut scene = Scene::with(3, prefer).under(Plan::LIGHT);
    until("the preferred node leads", || scene.testbed.leader() == 3);
    scene.testbed.node(3).kill();
    scene.work_on();

    scene.testbed.revive(3);
    until("the preferred node leads again", || scene.testbed.leader() == 3);
    scene.work_on();
    let before = scene.leadership();
    pause(4_000);
    assert_eq!(scene.leadership(), before, "the lead doesn't rest");
    scene.close();
}
