//! `kunci acquire` over the native protocol: waiting, and being interrupted.

use kunci_harness::server::{Server, finish, kunci, run, signal, until};
use serde_json::json;
use std::process::{Child, Command};
use std::time::Duration;

fn acquire(server: &Server, options: &str) -> Command {
    let mut command = kunci("acquire r --json");
    command.args(server.option("native")).args(options.split_whitespace());
    command
}

fn waiting(server: &Server, options: &str) -> Child {
    let before = server.status("r")["queueLength"].as_u64().unwrap();
    let child = acquire(server, options).spawn().unwrap();
    until("it waits", || server.status("r")["queueLength"].as_u64() > Some(before));
    child
}

#[test]
fn an_interrupted_wait_leaves_nothing_in_the_queue() {
    let server = Server::start();
    assert_eq!(run(&mut acquire(&server, "--ttl 10m")).code, Some(0));
    for (name, code) in [("INT", 130), ("TERM", 143)] {
        let waiting = waiting(&server, "--owner w");
        signal(waiting.id(), name);
        let ran = finish(waiting);
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(code), ""), "{name}: {ran:?}");
        assert_eq!(server.status("r")["queueLength"], 0, "{name}");
    }
}

#[test]
fn a_wait_keeps_its_request_and_its_place_while_the_node_starts_again() {
    let mut server = Server::start();
    assert_eq!(run(&mut acquire(&server, "--ttl 10m")).code, Some(0));
    let first = waiting(&server, "--owner first --request-id q1 --retry-timeout 10m");
    let second = waiting(&server, "--owner second --retry-timeout 10m");
    server = server.restarted(Duration::from_millis(400));
    until("both have come back", || {
        let queue = server.node.call("GET", "/locks/r/queue", None).unwrap().1;
        queue.to_string().matches(r#""attached":true"#).count() == 2
    });
    server.force("r");
    let grant = finish(first);
    assert_eq!(grant.code, Some(0), "{grant:?}");
    assert_eq!(grant.json()["requestId"], "q1");
    let body = json!({ "leaseId": grant.json()["leaseId"] });
    assert_eq!(server.node.call("POST", "/locks/r/release", Some(&body)).unwrap().0, 200);
    let next = finish(second);
    assert_eq!(next.code, Some(0), "{next:?}");
    assert!(next.json()["fencingToken"].as_u64() > grant.json()["fencingToken"].as_u64());
}

/// `waitMsMax` limits no wait of the command line, over HTTP and the native protocol.
#[test]
fn a_wait_outlasts_the_longest_wait_of_the_policy() {
    let server = Server::start();
    let replaces = server.node.call("GET", "/policy", None).unwrap().1["policyRevision"].clone();
    let change = json!({ "replaces": replaces, "policy": { "waitMsMax": 300 } });
    assert_eq!(server.node.call("PUT", "/policy", Some(&change)).unwrap().0, 200);
    for protocol in ["native", "http"] {
        assert_eq!(run(&mut acquire(&server, "--ttl 1500ms")).code, Some(0), "{protocol}");
        let ran = run(kunci("acquire r --ttl 1m").args(server.option(protocol)));
        assert_eq!(ran.code, Some(0), "{protocol}: {ran:?}");
        let timed_out = run(kunci("acquire r --wait 1s").args(server.option(protocol)));
        assert_eq!(timed_out.code, Some(1), "{protocol}: {timed_out:?}");
        server.force("r");
    }
}

/// Without `--ttl` the policy decides, over either protocol.
#[test]
fn a_lease_without_a_ttl_has_the_default_of_the_policy() {
    let server = Server::start();
    let replaces = server.node.call("GET", "/policy", None).unwrap().1["policyRevision"].clone();
    let change = json!({ "replaces": replaces, "policy": { "ttlMsDefault": 90_000 } });
    assert_eq!(server.node.call("PUT", "/policy", Some(&change)).unwrap().0, 200);
    for protocol in ["native", "http"] {
        let ran = run(kunci("acquire r --json").args(server.option(protocol)));
        assert_eq!(ran.json()["remainingMs"], 90_000, "{protocol}: {ran:?}");
        server.force("r");
    }
}

#[test]
fn a_repeated_release_says_who_holds_the_lock_now() {
    let server = Server::start();
    let take = || {
        assert_eq!(run(&mut acquire(&server, "--owner w-7 --ttl 10m")).code, Some(0));
        server.status("r")["fencingToken"].clone()
    };
    let release = format!("release r --owner w-7 --token {}", take());
    let release = || run(kunci(&release).args(server.option("http")));
    assert_eq!(release().stdout, "r released\n");
    assert_eq!(release().stderr, "");

    let holder = format!("w-7 holds r now, under fencing token {}", take());
    let again = release();
    assert_eq!((again.code, again.stdout.as_str()), (Some(0), "r was released before\n"));
    assert!(again.stderr.contains(&holder), "{again:?}");
}
