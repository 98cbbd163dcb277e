//! Waiters that move between nodes, lose their connection or their leader.

use super::asking::{Ask, acquire, client, release};
use super::scene::Scene;
use crate::clock::{HANGS_AFTER, now_us, pause, since, wait_for, wait_in_time};
use kunci_harness::assert_latency;
use kunci_oracle::{Operation, ParsedAnswer, RecordedOutcome};
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::thread::JoinHandle;
use std::time::Duration;

const RESOURCE: &str = "queue/r";

fn ask(owner: &str) -> Ask<'_> {
    Ask { resource: RESOURCE, owner, ttl_ms: 20_000, wait_ms: 30_000 }
}

/// Waits at one node with one call, and returns the outcome.
fn wait_at(scene: &Scene, number: u64, owner: &'static str, node: usize) -> JoinHandle<RecordedOutcome> {
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    scene.testbed.begin_inside(move || async move {
        client(number, &addresses, &history).at(node, &ask(owner).op()).await
    })
}

fn parse_response(owner: &str, outcome: RecordedOutcome) -> ParsedAnswer {
    let RecordedOutcome::Answer(answer) = outcome else { panic!("{owner} has no answer: {outcome:?}") };
    ParsedAnswer::read(&ask(owner).op(), &answer).unwrap()
}

fn token(owner: &str, outcome: RecordedOutcome) -> u64 {
    match parse_response(owner, outcome) {
        ParsedAnswer::Granted { token, .. } => token,
        other => panic!("{owner} isn't granted: {other:?}"),
    }
}

/// Owners in the queue, in order, and whether each is attached.
fn queue(scene: &Scene) -> Vec<(String, bool)> {
    queue_through(scene, scene.testbed.addresses())
}

fn queue_through(scene: &Scene, addresses: Vec<SocketAddr>) -> Vec<(String, bool)> {
    let history = scene.run.history.clone();
    scene.testbed.inside(move || async move {
        let op = Operation::Queue { resource: RESOURCE.to_owned() };
        match client(99, &addresses, &history).settle(&op, 100).await {
            Some((ParsedAnswer::Queue { waiters }, _)) => waiters,
            other => panic!("no queue: {other:?}"),
        }
    })
}

fn wait_queue(scene: &Scene, owners: &[&str]) {
    let is_so = || {
        let waiters = queue(scene);
        waiters.iter().map(|(owner, _)| owner.as_str()).eq(owners.iter().copied()).then_some(())
    };
    wait_in_time(Duration::from_secs(5), is_so)
        .unwrap_or_else(|| panic!("the queue is {:?}, expected {owners:?}", queue(scene)));
}

/// Expects these owners in the queue, each attached or not as given. Unless latencies are checked, it waits for that state.
#[track_caller]
fn expect_queue(scene: &Scene, expected: &[(&str, bool)]) {
    let is_so = || {
        let waiters = queue(scene);
        waiters.iter().map(|(owner, attached)| (owner.as_str(), *attached)).eq(expected.iter().copied())
    };
    let asked_us = now_us();
    if !is_so() {
        let has_come = wait_for(HANGS_AFTER, || is_so().then_some(())).is_some();
        assert!(has_come, "the queue is {:?}, expected {expected:?}", queue(scene));
        assert_latency!(since(asked_us), Duration::ZERO, "the delay until the queue was {expected:?}");
    }
}

/// Waits at a node for half a second and hangs up. On a slow machine it does so again, until the request is in the queue.
fn hang_up(scene: &Scene, node: usize, ask: Ask<'static>) {
    let queued = wait_for(HANGS_AFTER, || {
        let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
        scene.testbed.inside(move || async move {
            let mut caller = client(2, &addresses, &history);
            caller.at(node, &Operation::Status { resource: RESOURCE.to_owned() }).await;
            drop(caller.once_within(&ask.op(), Duration::from_millis(500)).await);
        });
        queue(scene).into_iter().find(|(owner, _)| owner == ask.owner)
    });
    assert!(queued.is_some(), "{} has no place after it hung up", ask.owner);
}

fn hold(scene: &Scene) -> super::asking::Mine {
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    scene.testbed.inside(move || async move {
        acquire(&mut client(1, &addresses, &history), Ask { wait_ms: 0, ..ask("holder") }).await
    })
}

fn let_go(scene: &Scene, addresses: Vec<SocketAddr>, mine: super::asking::Mine) {
    let history = scene.run.history.clone();
    scene.testbed.inside(move || async move { release(&mut client(1, &addresses, &history), &mine).await });
}

/// A waiter whose connection breaks keeps its place, and resumes waiting through another node. The waiters behind it aren't
/// delayed.
#[test]
fn a_waiter_keeps_its_place_when_it_moves_to_another_node() {
    let mut scene = Scene::steady("a_waiter_keeps_its_place_when_it_moves_to_another_node");
    let mine = hold(&scene);
    hang_up(&scene, 1, ask("b"));
    let c = wait_at(&scene, 3, "c", 3);
    wait_queue(&scene, &["b", "c"]);
    pause(1_500);
    expect_queue(&scene, &[("b", false), ("c", true)]);
    let b = wait_at(&scene, 2, "b", 2);
    pause(500);
    expect_queue(&scene, &[("b", true), ("c", true)]);

    let_go(&scene, scene.testbed.addresses(), mine);
    let first = b.join().unwrap();
    let ParsedAnswer::Granted { token: first_token, lease, .. } = parse_response("b", first) else {
        panic!("b isn't granted")
    };
    let mine = super::asking::Mine { resource: RESOURCE.to_owned(), token: first_token, lease };
    let_go(&scene, scene.testbed.addresses(), mine);
    assert!(token("c", c.join().unwrap()) > first_token);
    scene.close();
}

/// The same request waits through two nodes at once and has one place. The older call gets an error that says so, and the newer
/// one gets the grant.
#[test]
fn the_newer_of_two_calls_of_one_request_gets_the_answer() {
    let mut scene = Scene::steady("the_newer_of_two_calls_of_one_request_gets_the_answer");
    let mine = hold(&scene);
    let older = wait_at(&scene, 2, "b", 1);
    wait_queue(&scene, &["b"]);
    let newer = wait_at(&scene, 3, "b", 2);
    let ParsedAnswer::Refused(refused) = parse_response("b", older.join().unwrap()) else {
        panic!("the older call is granted")
    };
    assert_eq!(refused.code, "superseded");
    wait_queue(&scene, &["b"]);
    let begun_us = now_us();
    let_go(&scene, scene.testbed.addresses(), mine);
    token("b", newer.join().unwrap());
    assert_latency!(since(begun_us), Duration::from_millis(500));
    scene.close();
}

/// Guarantee S6 (waiters are served in order): the leader dies while two requests wait. Both reconnect to any node and keep their
/// places, and the first is served first.
#[test]
fn waiters_keep_their_places_when_the_leader_dies() {
    let mut scene = Scene::quiet("waiters_keep_their_places_when_the_leader_dies", 3);
    let mine = hold(&scene);
    let waiter = |number: u64, owner: &'static str| {
        let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
        scene.testbed.begin_inside(move || async move {
            let mut caller = client(number, &addresses, &history);
            let mine = acquire(&mut caller, ask(owner)).await;
            release(&mut caller, &mine).await;
            mine.token
        })
    };
    let b = waiter(2, "b");
    wait_queue(&scene, &["b"]);
    let c = waiter(3, "c");
    wait_queue(&scene, &["b", "c"]);
    let leader = scene.testbed.leader();
    scene.testbed.node(leader).kill();
    scene.testbed.leader();
    pause(2_500);
    expect_queue(&scene, &[("b", true), ("c", true)]);
    let_go(&scene, scene.testbed.addresses(), mine);
    let (first, second) = (b.join().unwrap(), c.join().unwrap());
    assert!(first < second, "c got {second} before b got {first}");
    scene.close();
}

/// Guarantee L3 (gone waiters leave), through a follower: a waiter whose client is gone is skipped at once, and
/// dropped after the grace period.
#[test]
fn a_waiter_that_hangs_up_at_a_follower_holds_nobody_up() {
    let mut scene = Scene::steady("a_waiter_that_hangs_up_at_a_follower_holds_nobody_up");
    let mine = hold(&scene);
    let leader = scene.testbed.leader();
    let follower = scene.testbed.others(leader)[0];
    // With this long TTL, a wrong grant to the gone waiter would make the next waiter time out.
    hang_up(&scene, follower, Ask { ttl_ms: 600_000, ..ask("gone") });
    let c = wait_at(&scene, 3, "c", follower);
    wait_queue(&scene, &["gone", "c"]);
    pause(300);
    expect_queue(&scene, &[("gone", false), ("c", true)]);
    let begun_us = now_us();
    let_go(&scene, scene.testbed.addresses(), mine);
    token("c", c.join().unwrap());
    assert_latency!(since(begun_us), Duration::from_millis(500));
    scene.close();
}

/// Waits on a native connection. Returns the connection, which stays open and unread.
fn wait_natively(scene: &mut Scene, node: usize, owner: &str, ttl_s: u64) -> TcpStream {
    let address = scene.testbed.node(node).address().to_string();
    let line = format!("A {RESOURCE} {ttl_s} 60 req={owner}-{RESOURCE} owner={owner}\n");
    scene.testbed.inside(move || async move {
        let mut connection = TcpStream::connect(address).unwrap();
        connection.write_all(line.as_bytes()).unwrap();
        connection
    })
}

/// Guarantees L1 (a dead holder's lock is freed) and L3 over the native protocol: a waiter's host vanishes without sending a
/// packet. The next waiter is delayed by at most the vanished one's lease, and not at all once the dead connection is detected,
/// which takes at most 20 s.
#[test]
fn a_waiter_whose_host_vanishes_holds_nobody_up_for_long() {
    let mut scene = Scene::steady("a_waiter_whose_host_vanishes_holds_nobody_up_for_long");
    let leader = scene.testbed.leader();
    let follower = scene.testbed.others(leader)[0];
    // Only those who wait at the leader vanish; the others are served through a follower.
    let through = vec![scene.testbed.addresses()[follower - 1]];
    let waiter = |scene: &Scene, number: u64, owner: &'static str| {
        let (addresses, history) = (through.clone(), scene.run.history.clone());
        let ask = Ask { ttl_ms: 60_000, wait_ms: 60_000, ..ask(owner) };
        let waiting = async move || acquire(&mut client(number, &addresses, &history), ask).await;
        scene.testbed.begin_inside(waiting)
    };
    let is_queue = |scene: &Scene, expected: &[(&str, bool)], within: Duration| {
        let is_so = || {
            let queue = queue_through(scene, through.clone());
            let queue = queue.iter().map(|(owner, attached)| (owner.as_str(), *attached));
            queue.eq(expected.iter().copied()).then_some(())
        };
        let seen = wait_in_time(within, is_so);
        assert!(seen.is_some(), "{:?}, expected {expected:?}", queue_through(scene, through.clone()));
    };
    let soon = Duration::from_secs(5);
    let mine = hold(&scene);

    // First case: the vanished waiter is granted the lock before the node can know that it is gone.
    let gone = wait_natively(&mut scene, leader, "gone", 3);
    is_queue(&scene, &[("gone", true)], soon);
    let c = waiter(&scene, 2, "c");
    is_queue(&scene, &[("gone", true), ("c", true)], soon);
    scene.testbed.network().cut_clients(leader);
    let begun_us = now_us();
    let_go(&scene, through.clone(), mine);
    let mine = c.join().unwrap();
    let held_up = since(begun_us);
    println!("held up by a grant that nobody heard: {held_up:?}");
    assert!(
        held_up > Duration::from_millis(2_900),
        "{held_up:?}: the grant was to go to the one who vanished"
    );
    assert_latency!(held_up, Duration::from_millis(4_500));
    scene.testbed.network().heal();
    drop(gone);

    // Second case: the node detects the dead connection while the request still waits. A wrong grant to it
    // would make the next waiter time out.
    let leader = scene.testbed.leader();
    assert!(through[0] != scene.testbed.addresses()[leader - 1], "the lead has moved to the follower");
    let gone = wait_natively(&mut scene, leader, "gone-too", 600);
    is_queue(&scene, &[("gone-too", true)], soon);
    let d = waiter(&scene, 3, "d");
    is_queue(&scene, &[("gone-too", true), ("d", true)], soon);
    scene.testbed.network().cut_clients(leader);
    let begun_us = now_us();
    is_queue(&scene, &[("gone-too", false), ("d", true)], Duration::from_secs(25));
    println!("found to be dead after {:?}", since(begun_us));
    assert_latency!(since(begun_us), Duration::from_millis(20_500));
    let begun_us = now_us();
    let_go(&scene, through.clone(), mine);
    let mine = d.join().unwrap();
    assert_latency!(since(begun_us), Duration::from_millis(1_000));
    let_go(&scene, through.clone(), mine);
    drop(gone);
    scene.testbed.network().heal();
    scene.close();
}
