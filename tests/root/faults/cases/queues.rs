//! Waiters that move between nodes, lose their connection or their leader.
//!
//! Most leases here don't run out, so a grant to the wrong waiter leaves the right one waiting until the test fails.

use super::asking::{Mine, ask};
use super::scene::{ALL, Scene};
use crate::client::{begin, join};
use crate::clock::{ms, now_us, pause, since};
use crate::testbed::{Node, address};
use kunci_oracle::RecordedOutcome;
use std::io::Write as _;
use std::net::TcpStream;
use tokio_util::sync::CancellationToken;

const RESOURCE: &str = "queue/r";

/// A cluster whose lock is held, and the holder's lease.
fn held() -> (Scene, Mine) {
    let scene = Scene::quiet();
    let mine = scene.acquire(ALL, ask(RESOURCE, "holder"));
    (scene, mine)
}

/// Waits at a node as the first in the queue, and then hangs up.
fn hang_up(scene: &Scene, node: usize, owner: &str) {
    let (mut caller, ask, gone) = (scene.client(&[node]), ask(RESOURCE, owner), CancellationToken::new());
    let hangs_up = gone.clone().drop_guard();
    let waiting = begin(async move || gone.run_until_cancelled(ask.acquire(&mut caller)).await);
    scene.await_queue(ALL, RESOURCE, &[(owner, true)]);
    drop(hangs_up);
    assert_eq!(join(waiting), None);
    scene.await_queue(ALL, RESOURCE, &[(owner, false)]);
}

/// A waiter whose connection breaks keeps its place, and resumes waiting through another node.
#[test]
fn a_waiter_keeps_its_place_when_it_moves_to_another_node() {
    let (mut scene, mine) = held();
    hang_up(&scene, 1, "b");
    let c = scene.begin_acquire(&[3], ask(RESOURCE, "c"));
    scene.await_queue(ALL, RESOURCE, &[("b", false), ("c", true)]);
    let b = scene.begin_acquire(&[2], ask(RESOURCE, "b"));
    scene.await_queue(ALL, RESOURCE, &[("b", true), ("c", true)]);

    scene.release(ALL, &mine);
    let first = join(b);
    scene.release(ALL, &first);
    assert!(join(c).token > first.token);
    scene.close();
}

/// The same request waits through two nodes at once and has one place. The older call gets an error that says so, and the newer
/// one gets the grant.
#[test]
fn the_newer_of_two_calls_of_one_request_gets_the_answer() {
    let (mut scene, mine) = held();
    let mut caller = scene.client(&[1]);
    let older = begin(async move || caller.once(&ask(RESOURCE, "b").op()).await);
    scene.await_queue(ALL, RESOURCE, &[("b", true)]);
    let newer = scene.begin_acquire(&[2], ask(RESOURCE, "b"));
    let RecordedOutcome::Answer(answer) = join(older) else { panic!("the older call has no answer") };
    assert_eq!(answer.code(), Some("superseded"), "{answer:?}");
    scene.await_queue(ALL, RESOURCE, &[("b", true)]);
    scene.release(ALL, &mine);
    join(newer);
    scene.close();
}

/// Lets so many requests wait while the leader ends. All reconnect to any node, keep their places, and are served in order.
fn expect_places_kept(count: usize, end: fn(&mut Node)) {
    let (mut scene, mut holder) = held();
    let owners: Vec<_> = (1..=count).map(|number| format!("waiter-{number}")).collect();
    let (mut queue, mut waiters) = (Vec::new(), Vec::new());
    for owner in &owners {
        waiters.push(scene.begin_acquire(ALL, ask(RESOURCE, owner)));
        queue.push((owner.as_str(), true));
        scene.await_queue(ALL, RESOURCE, &queue);
    }
    let leader = scene.testbed.leader();
    end(scene.testbed.node(leader));
    scene.testbed.leader();
    // A new leader counts each waiter as attached for 2 s. After that, only those are that have reconnected.
    pause(2_500);
    scene.await_queue(ALL, RESOURCE, &queue);
    for waiter in waiters {
        scene.release(ALL, &holder);
        let next = join(waiter);
        assert!(next.token > holder.token, "{next:?} after {holder:?}");
        holder = next;
    }
    scene.close();
}

/// Guarantee S6 (waiters are served in order).
#[test]
fn waiters_keep_their_places_when_the_leader_dies() {
    expect_places_kept(2, Node::kill);
}

#[test]
#[ignore = "long"]
fn waiters_of_a_stopping_leader_keep_their_places() {
    expect_places_kept(20, |leader| assert!(leader.stop().success()));
}

/// Guarantee L3 (gone waiters leave), through a follower: a waiter whose client is gone is skipped.
#[test]
fn a_waiter_that_hangs_up_at_a_follower_holds_nobody_up() {
    let (mut scene, mine) = held();
    let (_, follower) = scene.leader_and_follower();
    hang_up(&scene, follower, "gone");
    let c = scene.begin_acquire(&[follower], ask(RESOURCE, "c"));
    scene.await_queue(ALL, RESOURCE, &[("gone", false), ("c", true)]);
    scene.release(ALL, &mine);
    join(c);
    scene.close();
}

/// Guarantees L1 (a dead holder's lock is freed) and L3 over the native protocol: a waiter's host vanishes without sending a
/// packet. The next waiter is delayed by the vanished one's lease, and not at all once the dead connection is detected.
#[test]
fn a_waiter_whose_host_vanishes_holds_nobody_up_for_long() {
    let (mut scene, mine) = held();
    // Only those who wait at the leader vanish; the others are served through a follower.
    let (leader, follower) = scene.leader_and_follower();
    let through = &[follower];
    let vanish_before = |next: &str, gone: &str, ttl_s: u64| {
        let mut connection = TcpStream::connect(address(leader)).unwrap();
        writeln!(connection, "A {RESOURCE} {ttl_s} 1800 req={gone}-{RESOURCE} owner={gone}").unwrap();
        scene.await_queue(through, RESOURCE, &[(gone, true)]);
        let waiter = scene.begin_acquire(through, ask(RESOURCE, next));
        scene.await_queue(through, RESOURCE, &[(gone, true), (next, true)]);
        scene.testbed.network().cut_clients(leader);
        (connection, waiter)
    };

    // First case: the vanished waiter is granted the lock before the node can know that it is gone.
    let (gone, c) = vanish_before("c", "gone", 3);
    let began_us = now_us();
    scene.release(through, &mine);
    let mine = join(c);
    assert!(since(began_us) > ms(2_900), "the grant was to go to the one who vanished");
    scene.testbed.network().heal();
    drop(gone);

    // Second case: the node detects the dead connection while the request still waits.
    let (_gone, d) = vanish_before("d", "gone-too", 1_800);
    scene.await_queue(through, RESOURCE, &[("gone-too", false), ("d", true)]);
    scene.release(through, &mine);
    scene.release(through, &join(d));
    scene.close();
}
