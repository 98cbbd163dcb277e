//! A node that is asked to stop, as the clients of its cluster see it.

use crate::helpers::has;
use kunci_harness::cluster::{acquire, holder};
use kunci_harness::node::call;
use kunci_harness::processes::{is_alive, signal};
use kunci_harness::{Cluster, until, until_some};
use serde_json::{Value, json};
use std::io::{ErrorKind, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a node holds a request back while it knows no leader. A refusal that comes sooner isn't due to a slow machine.
const LEADERLESS_MAX: Duration = Duration::from_millis(400);

/// Renews a lease repeatedly until the test stops it, or until the node accepts no more connections. No answer may be lost.
/// Returns the times of the refusals.
fn keep_renewing(
    http: SocketAddr,
    lease: &Value,
    renewed: &AtomicUsize,
    stop: &CancellationToken,
) -> Vec<Instant> {
    let mut refusals = Vec::new();
    while !stop.is_cancelled() {
        match call(http, "POST", "/locks/r/renew", Some(lease)) {
            Ok((200, _)) => _ = renewed.fetch_add(1, Ordering::Relaxed),
            Ok((503, response)) if response["applied"] == "no" => refusals.push(Instant::now()),
            // No request was sent; a client would try another node.
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => break,
            other => panic!("{http}: {other:?}"),
        }
        thread::sleep(Duration::from_millis(2));
    }
    refusals
}

/// Leadership moves before the leader exits. No request fails, at the leader or at any other node, unless the hand-over takes
/// longer than a node holds a request back.
#[test]
fn a_leader_that_is_asked_to_stop_hands_over_and_fails_no_request() {
    let mut nodes = Cluster::of(3).start();
    let (leader, addresses) = (nodes.leader(), [0, 1, 2].map(|index| nodes.address(index)));
    let other = addresses[(leader + 1) % 3];
    let lease = &json!({ "leaseId": acquire(other, "r", "w")["leaseId"] });
    let (renewed, stop) = (&AtomicUsize::new(0), &CancellationToken::new());
    let until_more_renewals = || {
        let before = renewed.load(Ordering::Relaxed);
        until("the clients renew", || renewed.load(Ordering::Relaxed) > before + 200);
    };

    thread::scope(|scope| {
        let stopping = stop.drop_guard_ref();
        let renew = |index: usize| scope.spawn(move || keep_renewing(addresses[index], lease, renewed, stop));
        let clients = [leader, leader, leader, 0, 1, 2].map(renew);
        until_more_renewals();
        let asked_at = Instant::now();
        nodes.node(leader).signal("TERM");
        assert_eq!(nodes.node_mut(leader).wait().code(), Some(0));
        until_more_renewals();
        drop(stopping);
        for refused_at in clients.into_iter().flat_map(|client| client.join().unwrap()) {
            assert!(
                refused_at < asked_at || refused_at >= asked_at + LEADERLESS_MAX,
                "refused after {:?}",
                refused_at - asked_at
            );
        }
    });

    has(&nodes.log(leader), "handed leadership over");
    assert_eq!(until_some("it is known who holds r", || holder(other, "r")).0, "w");
}

/// Repeats an acquire until it is decided, as a client does.
fn wait_at(http: SocketAddr, body: &Value) -> (u16, Value) {
    let ask = || call(http, "POST", "/locks/r/acquire", Some(body)).unwrap();
    until_some("it is decided", || Some(ask()).filter(|(status, _)| ![202, 503].contains(status)))
}

/// A waiter gets a response that asks it to retry, and keeps its place at another node. A stuck client doesn't delay the stop.
#[test]
fn a_waiter_of_a_node_that_stops_keeps_its_place_on_another() {
    let nodes = Cluster::of(3).start();
    let leader = nodes.leader();
    let other = (leader + 1) % 3;
    let grant = acquire(nodes.address(leader), "r", "holder");
    let wait = |owner: &str, ms: u64| json!({ "clientId": owner, "requestId": format!("of-{owner}"), "leaseDurationMs": 600_000, "waitTimeoutMs": ms });
    let queue = |http, at_least: usize| {
        until_some("the queue is long enough", || match call(http, "GET", "/locks/r/queue", None) {
            Ok((200, body)) => (body["waiters"].as_array()?.len() >= at_least).then_some(body),
            _ => None,
        })
    };
    // Half a request; the rest is never sent.
    let mut stuck = TcpStream::connect(nodes.address(leader)).unwrap();
    stuck
        .write_all(b"POST /locks/r/acquire HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n{")
        .unwrap();

    thread::scope(|scope| {
        let (http, body) = (nodes.address(leader), wait("first", 600_000));
        let waiting = scope.spawn(move || call(http, "POST", "/locks/r/acquire", Some(&body)));
        queue(nodes.address(other), 1);
        let (there, body) = (nodes.address(other), wait("second", 600_000));
        let second = scope.spawn(move || wait_at(there, &body));
        queue(nodes.address(other), 2);
        let pid = nodes.node(leader).pid();
        signal(pid, "TERM");
        let (status, response) = waiting.join().unwrap().unwrap();
        assert_eq!((status, &response["applied"]), (503, &json!("unknown")), "{response}");

        let body = wait("first", 600_000);
        let back = scope.spawn(move || wait_at(there, &body));
        until("both are attached", || {
            let waiters = queue(there, 2)["waiters"].take();
            waiters[0]["attached"] == true && waiters[1]["attached"] == true
        });
        until("the node ends", || !is_alive(pid));
        let released = json!({ "leaseId": grant["leaseId"] });
        until_some("it is released", || match call(there, "DELETE", "/locks/r", Some(&released)) {
            Ok((200, _)) => Some(()),
            _ => None,
        });
        let (status, first) = back.join().unwrap();
        assert_eq!((status, &first["acquired"]), (200, &json!(true)), "{first}");
        call(there, "DELETE", "/locks/r", Some(&json!({ "leaseId": first["leaseId"] }))).unwrap();
        drop(second.join().unwrap());
    });
    drop(stuck);
}
