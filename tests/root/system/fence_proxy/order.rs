//! The proxy holds back a write with a newer fencing token until all writes with older tokens have certainly ended.

use crate::fence_proxy::ask::{connect, get, put, rest, text};
use crate::fence_proxy::{NEVER_SETTLES, start};
use kunci_harness::until;
use std::io::Write as _;
use std::time::Duration;
use tokio::time::Instant;

const TIMES: &str = "[times]\nsettle_ms = 4000\nanswer_ms_max = 3000\n";

/// Guarantee S9 (no older token writes after a newer one): if the proxy only compared tokens, the newer write would overtake an
/// older one that is still under way, and the older one would land last.
#[test]
fn an_older_write_that_is_on_its_way_lands_before_a_newer_one_begins() {
    let (_directory, upstream, proxy) = start("");
    let to = proxy.address();
    std::thread::scope(|scope| {
        let older = scope.spawn(|| put(to, "/held", "r", 1));
        upstream.wait_received("/held");
        assert_eq!(put(to, "/other", "q", 1).status, 200, "other resources don't wait");
        let newer = scope.spawn(|| put(to, "/x", "r", 2));
        until("the newer write waits", || {
            get(proxy.admin(), "/metrics").body.contains("kunci_fence_waiting 1\n")
        });
        upstream.release_held();
        assert_eq!(newer.join().unwrap().status, 200);
        assert_eq!(older.join().unwrap().status, 200, "it isn't cut off");
    });
    assert_eq!(
        upstream.written().iter().map(|written| written.path.as_str()).collect::<Vec<_>>(),
        ["/other", "/held", "/x"]
    );
}

/// A write goes on after its client has gone.
#[test]
fn an_older_write_whose_client_has_gone_is_waited_for_all_the_same() {
    let (_directory, upstream, proxy) = start(NEVER_SETTLES);
    let mut older = connect(proxy.address());
    older.write_all(text("PUT", "/slow/1000", "r", 1, "body").as_bytes()).unwrap();
    upstream.wait_received("/slow/1000");
    drop(older);
    assert_eq!(put(proxy.address(), "/x", "r", 2).status, 200);
    assert_eq!(upstream.tokens(), [1, 2]);
}

/// The upstream may still apply a write that it never answered, so the proxy waits for a configured time, the settle time.
#[test]
fn after_an_older_write_that_never_is_answered_a_newer_one_waits_for_the_settle_time() {
    let (_directory, upstream, proxy) = start(TIMES);
    let to = proxy.address();
    std::thread::scope(|scope| {
        let begun = Instant::now();
        let older = scope.spawn(|| put(to, "/held", "r", 1));
        upstream.wait_received("/held");
        let newer = scope.spawn(|| put(to, "/x", "r", 2));
        let older = older.join().unwrap();
        assert_eq!(older.refusal(), (504, "upstream_timeout".to_owned()));
        assert_eq!(older.problem()["applied"], "unknown");
        upstream.release_held();
        assert_eq!(newer.join().unwrap().status, 200);
        assert!(begun.elapsed() >= Duration::from_millis(3_000 + 4_000), "{:?}", begun.elapsed());
    });
    assert_eq!(
        upstream.tokens(),
        [1, 2],
        "it landed after its answer was given up, and before the newer one"
    );
}

#[test]
fn a_newer_write_that_would_wait_too_long_is_told_when_to_come_again() {
    let (_directory, upstream, proxy) = start(&format!("{TIMES}drain_ms_max = 100"));
    let to = proxy.address();
    assert_eq!(put(to, "/hang", "r", 1).status, 504);
    let put_off = put(to, "/x", "r", 2);
    assert_eq!(put_off.refusal(), (503, "undrained".to_owned()));
    assert!(put_off.head.contains("retry-after: "), "{put_off:?}");
    assert_eq!(
        (put_off.problem()["older"].as_u64(), put_off.problem()["applied"].as_str()),
        (Some(1), Some("no"))
    );
    assert_eq!(put(to, "/x", "r", 1).status, 409, "what was put off has moved the resource up");
    std::thread::sleep(Duration::from_millis(put_off.problem()["retryAfterMs"].as_u64().unwrap()));
    assert_eq!(put(to, "/x", "r", 2).status, 200);
    assert_eq!(upstream.tokens(), [1, 2]);
}

/// A holder that was stopped while sending delays its successor by at most the stall time and the settle time, and its
/// half request isn't a write.
#[test]
fn an_older_write_that_stalls_in_the_middle_is_cut_off_when_a_newer_one_waits() {
    let (_directory, upstream, proxy) =
        start("[times]\nsettle_ms = 300\nstall_ms_max = 600000\nsuperseded_ms_max = 600000\n");
    let mut older = connect(proxy.address());
    let whole = text("PUT", "/stalls", "r", 1, "0123456789");
    older.write_all(&whole.as_bytes()[..whole.len() - 5]).unwrap();
    upstream.wait_came("/stalls");
    assert_eq!(put(proxy.address(), "/x", "r", 2).status, 200);
    // The old holder wakes up.
    drop(older.write_all(b"56789"));
    let answer = String::from_utf8_lossy(&rest(&mut older)).into_owned();
    assert!(answer.is_empty() || answer.contains("408"), "{answer}");
    assert_eq!(upstream.tokens(), [2]);
}

/// A client that doesn't read its response doesn't delay others: the proxy reads and discards the rest.
#[test]
fn an_older_write_whose_client_does_not_read_has_ended_when_the_upstream_is_through() {
    let (_directory, upstream, proxy) = start(NEVER_SETTLES);
    let mut older = connect(proxy.address());
    older.write_all(text("PUT", "/long", "r", 1, "body").as_bytes()).unwrap();
    upstream.wait_came("/long");
    assert_eq!(put(proxy.address(), "/x", "r", 2).status, 200);
    assert_eq!(upstream.tokens(), [1, 2]);
    assert!(rest(&mut older).len() < 8 << 20, "it was cut off");
}

/// Without a limit, clients that send and go away would overload the upstream.
#[test]
fn the_upstream_has_no_more_requests_than_the_limit_says() {
    let (_directory, upstream, proxy) = start("[limits]\nrequests_max = 3\n");
    for number in 0..3 {
        let mut gone = connect(proxy.address());
        let text = text("PUT", &format!("/held/{number}"), &format!("r/{number}"), 1, "body");
        gone.write_all(text.as_bytes()).unwrap();
        upstream.wait_received(&format!("/held/{number}"));
    }
    let refused = put(proxy.address(), "/x", "q", 1);
    assert_eq!(refused.refusal(), (503, "overloaded".to_owned()));
    upstream.release_held();
    until("they have ended", || get(proxy.admin(), "/metrics").body.contains("kunci_fence_on_the_way 0\n"));
    assert_eq!(put(proxy.address(), "/x", "q", 2).status, 200, "the refused one isn't waited for");
    assert_eq!(upstream.written().len(), 4);
}

/// Slow writes of many successive holders land in the order of their tokens.
#[test]
fn under_load_the_tokens_that_land_never_sink() {
    let (_directory, upstream, proxy) = start("");
    let to = proxy.address();
    std::thread::scope(|scope| {
        for token in 1..=60_u64 {
            scope.spawn(move || {
                std::thread::sleep(Duration::from_millis(token * 7919 % 1_000));
                put(to, &format!("/slow/{}", token * 31 % 60), "r", token / 4 + 1)
            });
        }
    });
    let tokens = upstream.tokens();
    assert!(tokens.is_sorted() && tokens.len() > 1, "{tokens:?}");
}
