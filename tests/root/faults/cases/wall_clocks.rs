//! Wall clocks that jump by a day, each in its own direction.

use super::asking::{Ask, ask};
use super::scene::{ALL, Scene};
use crate::client::join;
use crate::clock::{ms, now_us, since};
use crate::testbed::{Node, get};
use crate::workload::Plan;

const DAY_S: i64 = 86_400;

/// Wall clock steps of a day, forwards on one node and back on another, neither shorten nor extend a lease, even when a node
/// with another wall clock becomes leader. Leases use the monotonic clocks, which the test leaves alone.
#[test]
fn a_wall_clock_step_moves_no_lease() {
    const TTL_MS: u64 = 3_000;
    let mut scene = Scene::with(3, Node::use_false_clock).under(Plan::USUAL);
    let (leader, kept) = (scene.testbed.leader(), scene.acquire(ALL, ask("kept", "a")));
    let day = || get(leader, "/locks/kept")["expiresAt"].as_str().unwrap()[..10].to_owned();
    let began_us = now_us();
    scene.acquire(ALL, Ask { ttl_ms: TTL_MS, ..ask("short", "a") });
    let b = scene.begin_acquire(ALL, ask("short", "b"));
    scene
        .testbed
        .nodes()
        .for_each(|node| node.shift_clock(if node.number() == leader { DAY_S } else { -DAY_S }));
    let ahead = day();
    scene.work_on();
    scene.testbed.node(leader).shift_clock(-DAY_S);
    assert_ne!(day(), ahead, "the leader's wall clock didn't jump");
    join(b);
    assert!(since(began_us) >= ms(TTL_MS), "the lease ended within {:?}", since(began_us));

    scene.testbed.node(leader).shift_clock(DAY_S);
    scene.testbed.node(leader).kill();
    (0..2).for_each(|_| scene.work_on());
    scene.testbed.revive(leader);
    scene.expect_held(ALL, &kept);
    scene.close();
}
