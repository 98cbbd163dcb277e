//! The leader stands still for longer than leases last, and then goes on as if nothing had happened.

use super::scene::Scene;
use crate::clock::{ms, now_us, pause};
use kunci_harness::assert_latency;

/// A paused leader is replaced. When it wakes up, it acknowledges nothing as leader and serves no stale state. This tests the
/// guarantees S3 (only the current lease renews), S4 (quorum), S7 (no lease ends early) and S8 (no stale reads).
#[test]
fn a_leader_that_was_stopped_for_longer_than_a_lease_comes_back_as_a_follower() {
    let name = "a_leader_that_was_stopped_for_longer_than_a_lease_comes_back_as_a_follower";
    let mut scene = Scene::mixed(name, 3);
    for _ in 0..3 {
        pause(500);
        let leader = scene.testbed.leader();
        let paused_us = now_us();
        scene.testbed.node(leader).pause();
        pause(3_500);
        let served = scene.await_grant_ms(paused_us);
        println!("from the stall to the next grant: {served} ms");
        assert_latency!(ms(served), ms(1_500));
        assert_ne!(scene.testbed.leader(), leader);
        scene.testbed.node(leader).go_on();
        pause(1_000);
    }
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}
