//! The leader stands still for longer than leases last, and then goes on as if nothing had happened.

use super::scene::Scene;
use crate::clock::pause;
use crate::testbed::Node;
use crate::workload::Plan;

/// A paused leader is replaced. When it wakes up, it acknowledges nothing as leader and serves no stale state. This tests the
/// guarantees S3 (only the current lease renews), S4 (quorum), S7 (no lease ends early) and S8 (no stale reads).
#[test]
fn a_leader_that_was_stopped_for_longer_than_a_lease_comes_back_as_a_follower() {
    let mut scene = Scene::with(3, Node::use_default_timeouts).under(Plan::MIXED);
    for _ in 0..3 {
        let leader = scene.testbed.leader();
        scene.testbed.node(leader).pause();
        pause(3_500);
        scene.work_on();
        scene.testbed.node(leader).go_on();
        scene.work_on();
    }
    scene.close();
}
