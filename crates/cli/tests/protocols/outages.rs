//! What a command that waits for a lock does while the cluster is away.

use kunci_harness::processes::Background;
use kunci_harness::server::{Server, finish, kunci, signal, until};
use std::time::Duration;

fn until_queued(server: &Server, count: usize) {
    until("it waits", || server.status("r")["queueLength"] == count);
}

#[test]
fn a_wait_outlasts_an_outage_and_says_so_once() {
    let mut server = Server::start();
    server.hold("--ttl 10m");
    let mut waiters = Vec::new();
    for (protocol, words, command) in [
        ("native", "exec r", "-- echo leading"),
        ("http", "acquire r --wait 1000d", ""),
        ("native", "elect r", ""),
    ] {
        let mut waiter = kunci(words);
        waiters
            .push(Background::start(waiter.args(server.option(protocol)).args(command.split_whitespace())));
        until_queued(&server, waiters.len());
    }

    // A client that no server has ever answered gives up, since its address may be wrong.
    waiters[1].until_said("waiting for r");

    // That is longer than the 10 s for which other requests are repeated.
    server = server.restarted(Duration::from_secs(12));

    until("all are back", || {
        let queue = server.node.call("GET", "/locks/r/queue", None).unwrap().1;
        queue.to_string().matches(r#""attached":true"#).count() == waiters.len()
    });
    server.force("r");
    waiters[0].until_said("leading");
    waiters[1].until_said("is yours");
    server.force("r");
    waiters[2].until_said("leading r");
    for said in waiters.iter().map(Background::said) {
        assert!(
            said.matches("(waiting for the cluster)").count() == 1 && !said.contains("trying again"),
            "{said}"
        );
    }
}

#[test]
fn a_retry_timeout_that_the_user_gave_ends_a_wait_in_an_outage() {
    let server = Server::start();
    server.hold("--ttl 10m");
    let mut command = kunci("exec r --retry-timeout 1s");
    let waiter = command.args(server.option("native")).args(["--", "true"]).spawn().unwrap();
    until_queued(&server, 1);

    signal(server.pid(), "KILL");

    assert_eq!(finish(waiter).code, Some(69));
}
