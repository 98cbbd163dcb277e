//! `kunci exec` over the native protocol: the command's environment, the exit codes, and the state of the lock
//! afterwards.

use crate::helpers::NOBODY;
use kunci_harness::server::{Server, exec, finish, kunci, run, signal};
use kunci_harness::{free_port, until};
use std::process::Child;
use std::time::Duration;

#[test]
fn the_command_finds_its_lock_and_its_cluster_in_its_environment_and_no_other_cluster() {
    let server = Server::start();
    let script =
        "echo $KUNCI_FENCING_TOKEN $KUNCI_RESOURCE $KUNCI_OWNER $KUNCI_ENDPOINTS; echo $KUNCI_LEASE_ID";
    let mut command = exec(&server, "r", "--owner w-7 --ttl 10m", script);
    let ran = run(command.env("KUNCI_ENDPOINTS", NOBODY.to_string()));
    let (line, lease) = ran.stdout.split_once('\n').unwrap();
    let token =
        server.node.call("GET", "/locks/r/history", None).unwrap().1["events"][0]["fencingToken"].clone();
    assert_eq!(line, format!("{token} r w-7 {}", server.native), "{ran:?}");
    assert_eq!(lease.trim_end().len(), 22, "{ran:?}");

    // The lease id is valid: the command can renew the lease itself.
    let script = format!("{} renew r $KUNCI_LEASE_ID", kunci_harness::program());
    let ran = run(&mut exec(&server, "r", "--ttl 10m", &script));
    assert!(ran.code == Some(0) && ran.stdout.contains("r renewed"), "{ran:?}");
}

/// The command never starts without the lock.
#[test]
fn without_the_lock_the_command_is_not_started() {
    let server = Server::start();
    server.hold("--ttl 10m --owner other");
    for (resource, options, code, says) in [
        ("r", "--try", 75, "r: held by other under fencing token"),
        ("r", "--wait 200ms", 75, "use a longer --wait"),
        ("r", "--try --skip-ok", 0, "the command was skipped"),
        ("free", "--try --ttl 2h", 77, "out of policy"),
        ("e\u{301}", "--try", 2, "resource: "),
        ("free", "--try --owner e\u{301}", 2, "clientId: "),
    ] {
        let ran = run(&mut exec(&server, resource, options, "echo started"));
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(code), ""), "{options}: {ran:?}");
        assert!(ran.stderr.contains(says), "{options}: {ran:?}");
    }
    for (address, is_said) in
        [(NOBODY.to_string(), true), (format!("{NOBODY},127.0.0.1:{}", free_port()), false)]
    {
        let retry_timeout = if is_said { "6500ms" } else { "300ms" };
        let words = format!("exec r --endpoints {address} --retry-timeout {retry_timeout} -- echo started");
        let ran = run(&mut kunci(&words));
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(69), ""), "{ran:?}");
        assert_eq!(ran.stderr.contains("trying again for 6.5s"), is_said, "{ran:?}");
        assert!(ran.stderr.contains("Connection refused (os error 111); check --endpoints"), "{ran:?}");
    }
}

/// Starts `kunci exec` over one of the protocols, and returns once it waits for the lock.
fn waiting(server: &Server, protocol: &str, script: &str) -> Child {
    let child =
        kunci("exec r").args(server.option(protocol)).args(["--", "sh", "-c", script]).spawn().unwrap();
    until("it waits", || server.status("r")["queueLength"] == 1);
    child
}

/// Nothing is left behind that would keep the next run waiting.
#[test]
fn an_interrupt_in_the_queue_cancels_the_wait_and_starts_nothing() {
    let server = Server::start();
    server.hold("--ttl 10m");
    for (protocol, name, code) in
        [("native", "INT", 130), ("http", "TERM", 143), ("native", "HUP", 129), ("http", "QUIT", 131)]
    {
        let waiting = waiting(&server, protocol, "echo started");
        signal(waiting.id(), name);
        let ran = finish(waiting);
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(code), ""), "{name}: {ran:?}");
        assert_eq!(server.status("r")["queueLength"], 0, "{name}");
    }
}

/// No lease is left behind, whether the interrupt or the grant comes first.
#[test]
fn an_interrupt_around_the_grant_leaves_no_lease_behind() {
    let server = Server::start();
    for round in 0..48_u64 {
        let taken = server.hold("--ttl 10m");
        let waiting = waiting(&server, if round % 2 == 0 { "native" } else { "http" }, "exec sleep 1000");
        // The signal comes between 6 ms before and 6 ms after the release.
        let id = waiting.id();
        let interrupt = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_micros(round * 250));
            signal(id, "INT");
        });
        std::thread::sleep(Duration::from_millis(6));
        let body = serde_json::json!({ "leaseId": taken["leaseId"] });
        let released = server.node.call("POST", "/locks/r/release", Some(&body)).unwrap();
        assert_eq!(released.0, 200, "{released:?}");
        let ran = finish(waiting);
        interrupt.join().unwrap();
        assert_eq!(ran.code, Some(130), "round {round}: {ran:?}");
        assert!(server.is_free("r"), "round {round}: {ran:?} {}", server.status("r"));
    }
}

/// A wait over the native protocol survives a restart of the only node, and keeps its place in the queue.
#[test]
fn a_wait_outlives_a_node_that_starts_again() {
    let mut server = Server::start();
    server.hold("--ttl 10m");
    let first = exec(&server, "r", "--owner first", "echo $KUNCI_FENCING_TOKEN").spawn().unwrap();
    until("the first one waits", || server.status("r")["queueLength"] == 1);
    let second = exec(&server, "r", "--owner second", "echo $KUNCI_FENCING_TOKEN").spawn().unwrap();
    until("the second one waits", || server.status("r")["queueLength"] == 2);
    server = server.restarted(Duration::from_millis(500));
    until("both are back", || {
        let waiters = server.node.call("GET", "/locks/r/queue", None).unwrap().1["waiters"].take();
        waiters[0]["attached"] == true && waiters[1]["attached"] == true
    });
    server.force("r");
    let (first, second) = (finish(first), finish(second));
    let token = |ran: &kunci_harness::server::Ran| {
        ran.stdout.trim_end().parse::<u64>().unwrap_or_else(|_| panic!("{ran:?}"))
    };
    assert_eq!((first.code, second.code), (Some(0), Some(0)), "{first:?} {second:?}");
    assert!(token(&first) < token(&second), "{first:?} {second:?}");
    assert!(server.is_free("r"));
}
