//! A node that is asked to stop, as the clients of its cluster see it.

use kunci_harness::cluster::{Dev, acquire, free_base_port, holder, is_alive, signal, until};
use kunci_harness::node::call;
use serde_json::{Value, json};
use std::io::{ErrorKind, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

/// How a request failed.
#[derive(Debug)]
enum Failed {
    /// Refused without effect; another attempt may succeed. Elections take long on a very busy machine.
    Refused,
    /// Failed in another way.
    Otherwise(String),
}

/// Renews a lease repeatedly until the test stops it, or until the node accepts no more connections.
fn keep_renewing(http: SocketAddr, lease: &Value, stop: &AtomicBool) -> Vec<Failed> {
    let mut failed = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        match call(http, "POST", "/locks/r/renew", Some(lease)) {
            Ok((200, _)) => {}
            Ok((503, response)) if response["applied"] == "no" => failed.push(Failed::Refused),
            // No request was sent; a client would try another node.
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => break,
            other => failed.push(Failed::Otherwise(format!("{http}: {other:?}"))),
        }
        thread::sleep(Duration::from_millis(2));
    }
    failed
}

/// Stops the leader of a new cluster by TERM while clients ask all nodes. Returns the requests that failed.
fn failed_while_the_leader_stops() -> Vec<Failed> {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), free_base_port(), 3);
    let leader = dev.leader(&[0]);
    let other = (leader + 1) % 3;
    let grant = acquire(dev.http(other), "r", "w");
    let lease = json!({ "leaseId": grant["leaseId"] });
    let (stop, pid) = (AtomicBool::new(false), dev.pid(leader).unwrap());

    let failed = thread::scope(|scope| {
        let renew = |index| keep_renewing(dev.http(index), &lease, &stop);
        let clients = [leader, leader, leader, 0, 1, 2].map(|index| scope.spawn(move || renew(index)));
        thread::sleep(Duration::from_millis(300));
        signal(pid, "TERM");
        until("the node ends", || (!is_alive(pid)).then_some(()));
        thread::sleep(Duration::from_millis(500));
        stop.store(true, Ordering::Relaxed);
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect::<Vec<_>>()
    });

    let lost = failed.iter().find_map(|failed| match failed {
        Failed::Refused => None,
        Failed::Otherwise(what) => Some(what),
    });
    assert_eq!(lost, None, "{}", dev.log(leader));
    assert!(dev.log(leader).contains("handed leadership over"), "{}", dev.log(leader));
    until("its end is reported", || {
        dev.words().contains(&format!("node-{leader} ended (exit code 0)")).then_some(())
    });
    assert_eq!(until("it is known who holds r", || holder(dev.http(other), "r")).0, "w");
    failed
}

/// Leadership moves before the leader exits, and no request fails, at the leader or at any other node.
#[test]
fn a_leader_that_is_asked_to_stop_hands_over_and_fails_no_request() {
    // No answer may ever be lost. On a machine that is overloaded by other tests a request may be refused, so this gets
    // several rounds.
    let rounds = std::iter::repeat_with(failed_while_the_leader_stops).take(4);
    let failed: Vec<_> = rounds.take_while(|failed| !failed.is_empty()).collect();
    assert!(failed.len() < 4, "in each round requests were refused");
}

/// A waiter gets a response that asks it to retry, and keeps its place at another node. A stuck client doesn't delay the stop.
#[test]
fn a_waiter_of_a_node_that_stops_keeps_its_place_on_another() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), free_base_port(), 3);
    let leader = dev.leader(&[0]);
    let other = (leader + 1) % 3;
    let grant = acquire(dev.http(leader), "r", "holder");
    let wait = |owner: &str, ms: u64| json!({ "clientId": owner, "requestId": format!("of-{owner}"), "leaseDurationMs": 60_000, "waitTimeoutMs": ms });
    let queue = |http, at_least: usize| {
        until("the queue is long enough", || match call(http, "GET", "/locks/r/queue", None) {
            Ok((200, body)) => (body["waiters"].as_array()?.len() >= at_least).then_some(body),
            _ => None,
        })
    };
    // Half a request; the rest is never sent.
    let mut stuck = TcpStream::connect(dev.http(leader)).unwrap();
    stuck
        .write_all(b"POST /locks/r/acquire HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n{")
        .unwrap();

    thread::scope(|scope| {
        let (http, body) = (dev.http(leader), wait("first", 60_000));
        let waiting = scope.spawn(move || call(http, "POST", "/locks/r/acquire", Some(&body)));
        queue(dev.http(other), 1);
        let (there, body) = (dev.http(other), wait("second", 60_000));
        let second = scope.spawn(move || call(there, "POST", "/locks/r/acquire", Some(&body)));
        queue(dev.http(other), 2);
        let pid = dev.pid(leader).unwrap();
        signal(pid, "TERM");
        let (status, response) = waiting.join().unwrap().unwrap();
        assert_eq!((status, &response["applied"]), (503, &json!("unknown")), "{response}");
        until("the node ends", || (!is_alive(pid)).then_some(()));

        let body = wait("first", 60_000);
        let back = scope.spawn(move || {
            until("the first is answered", || match call(there, "POST", "/locks/r/acquire", Some(&body)) {
                Ok((503, _)) => None,
                other => Some(other.unwrap()),
            })
        });
        thread::sleep(Duration::from_millis(500));
        let released = json!({ "leaseId": grant["leaseId"] });
        until("it is released", || match call(there, "DELETE", "/locks/r", Some(&released)) {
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
