//! Planned restarts and hand-overs, and a power cut for all.

use super::asking::ask;
use super::scene::{ALL, Scene};
use crate::client::join;
use crate::clock::pause;
use crate::testbed::Node;
use crate::workload::Plan;
use serde_json::json;

/// A rolling restart by TERM under load, which mostly hits the current leader. A client with retries notices no loss and no
/// error, and a stopping leader hands over.
#[test]
fn a_rolling_restart_is_noticed_by_nobody() {
    let mut scene = Scene::quiet().under(Plan::LIGHT);
    for turn in 0..10 {
        let number = if turn % 2 == 0 { scene.testbed.leader() } else { turn % 3 + 1 };
        let node = scene.testbed.node(number);
        assert!(node.stop().success(), "{}", node.words());
        scene.work_on();
        scene.testbed.revive(number);
    }
    assert!(scene.testbed.nodes().any(|node| node.words().contains("handed leadership over")));
    scene.close();
}

/// All three nodes are killed at once and started in another order, repeatedly. Holders, queue, outcomes and tokens all survive.
#[test]
fn a_power_cut_for_all_loses_nothing() {
    let mut scene = Scene::busy();
    let mine = scene.acquire(ALL, ask("power/r", "a"));
    let waiting = scene.begin_acquire(ALL, ask("power/r", "b"));
    scene.await_queue(ALL, "power/r", &[("b", true)]);
    for order in [[3, 1, 2], [2, 3, 1]] {
        scene.testbed.nodes().for_each(Node::kill);
        for number in order {
            pause(150);
            scene.testbed.node(number).start();
        }
        scene.testbed.nodes().for_each(Node::wait_ready);
        scene.work_on();
    }
    scene.expect_held(ALL, &mine);
    scene.renew(&mine);
    assert_eq!(scene.acquire(ALL, ask("power/r", "a")), mine);
    scene.release(ALL, &mine);
    join(waiting);
    scene.close();
}

/// Leadership is transferred repeatedly under load. No acknowledged operation is lost, and no request fails permanently.
#[test]
fn a_hundred_hand_overs_lose_nothing() {
    let mut scene = Scene::busy();
    for turn in 0..100 {
        scene.testbed.change(turn % 3 + 1, "/cluster/transfer", &json!({}));
        pause(100);
    }
    scene.close();
}
