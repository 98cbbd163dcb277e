//! Stopping the proxy, and the state that survives a restart.

use crate::fence_proxy::ask::{connect, put, rest, text};
use crate::fence_proxy::{NEVER_SETTLES, start};
use kunci_harness::fence_proxy::Proxy;
use std::io::Write as _;
use std::time::Duration;
use tokio::time::Instant;

const TIMES: &str = "[times]\nsettle_ms = 2500\n";

/// Guarantee S9 (older tokens are rejected) across a crash of the proxy: the largest token is kept, and newer writes still wait
/// for those that were under way.
#[test]
fn a_proxy_that_was_killed_compares_with_what_it_has_admitted_and_waits_for_what_it_left_on_the_way() {
    let (directory, upstream, mut proxy) = start(TIMES);
    assert_eq!(put(proxy.address(), "/x", "q", 7).status, 200);
    let mut in_flight = connect(proxy.address());
    in_flight.write_all(text("PUT", "/held", "r", 1, "body").as_bytes()).unwrap();
    upstream.wait_received("/held");
    proxy.kill();

    // A write that would have to wait is refused, so no outcome depends on the speed of this machine.
    let mut proxy = Proxy::start(
        directory.path(),
        upstream.address(),
        "[times]\nsettle_ms = 600000\ndrain_ms_max = 100\n",
    );
    assert!(proxy.wait_said("didn't end cleanly").is_some(), "{}", proxy.words());
    assert_eq!(put(proxy.address(), "/x", "q", 6).status, 409, "the gate is kept");
    assert_eq!(put(proxy.address(), "/x", "new", 3).status, 200, "a new resource doesn't wait");
    assert_eq!(put(proxy.address(), "/x", "r", 2).refusal(), (503, "undrained".to_owned()));
    proxy.kill();

    upstream.release_held();
    let begun = Instant::now();
    let proxy = Proxy::start(directory.path(), upstream.address(), TIMES);
    assert_eq!(put(proxy.address(), "/x", "r", 2).status, 200);
    assert!(begun.elapsed() >= Duration::from_millis(2_500), "the token that was waiting waits again");
    assert_eq!(upstream.tokens(), [7, 3, 1, 2]);
}

#[test]
fn a_graceful_stop_finishes_requests_in_flight_and_the_next_start_does_not_wait() {
    let (directory, upstream, mut proxy) = start(TIMES);
    let to = proxy.address();
    let mut in_flight = connect(to);
    in_flight.write_all(text("PUT", "/slow/1000", "r", 1, "body").as_bytes()).unwrap();
    upstream.wait_came("/slow/1000");
    proxy.terminate();
    let answer = String::from_utf8(rest(&mut in_flight)).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("written"), "{answer}");
    assert_eq!(proxy.ended().code(), Some(0), "{}", proxy.words());
    assert!(std::net::TcpStream::connect(to).is_err());

    let proxy = Proxy::start(directory.path(), upstream.address(), NEVER_SETTLES);
    assert_eq!(put(proxy.address(), "/x", "r", 2).status, 200);
    assert_eq!(put(proxy.address(), "/x", "r", 1).status, 409);
    assert_eq!(upstream.tokens(), [1, 2]);
}

#[test]
fn a_stop_that_times_out_counts_as_unclean_and_a_second_signal_exits_at_once() {
    let more = "[times]\nsettle_ms = 300\nstop_ms_max = 200\n";
    let (directory, upstream, mut proxy) = start(more);
    let mut in_flight = connect(proxy.address());
    in_flight.write_all(text("PUT", "/hang", "r", 1, "body").as_bytes()).unwrap();
    upstream.wait_came("/hang");
    proxy.terminate();
    assert_eq!(proxy.ended().code(), Some(0));
    assert!(proxy.words().contains("may still have an effect"), "{}", proxy.words());

    let mut proxy = Proxy::start(directory.path(), upstream.address(), "");
    assert!(proxy.wait_said("didn't end cleanly").is_some(), "{}", proxy.words());
    let mut in_flight = connect(proxy.address());
    in_flight.write_all(text("PUT", "/hang/2", "r", 1, "body").as_bytes()).unwrap();
    upstream.wait_came("/hang/2");
    proxy.terminate();
    proxy.wait_said("stopping").unwrap();
    proxy.terminate();
    assert_eq!(proxy.ended().code(), Some(128 + 15));
}

/// After the stored tokens were lost, a configured minimum token (the floor) makes the proxy refuse all earlier holders.
#[test]
fn a_token_below_the_gate_floor_is_rejected() {
    let (_directory, _upstream, proxy) = start("gate_floor = 100");
    assert_eq!(put(proxy.address(), "/x", "r", 99).status, 409);
    assert_eq!(put(proxy.address(), "/x", "r", 100).status, 200);
}
