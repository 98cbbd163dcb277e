//! `kunci top` against a real cluster.

use crate::cluster::tty::OnTerminal;
use kunci_harness::assert_latency;
use kunci_harness::cluster::{Dev, acquire, done, free_base_port, kunci, signal, until, words};
use kunci_harness::node::call;
use serde_json::{Value, json};
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use tokio::time::Instant;

/// How soon a fault has to be visible.
const SEEN_WITHIN: Duration = Duration::from_secs(5);

/// Queues for a resource in the background, for as long as the test goes.
fn wait_for(http: SocketAddr, resource: &str, owner: &str) {
    let (resource, owner) = (resource.to_owned(), owner.to_owned());
    std::thread::spawn(move || {
        let body = json!({ "clientId": owner, "requestId": format!("{owner}-1"), "waitTimeoutMs": 120_000 });
        while !matches!(
            call(http, "POST", &format!("/locks/{resource}/acquire"), Some(&body)),
            Ok((200 | 409, _)) | Err(_)
        ) {}
    });
}

/// Waits until all of this is on the screen at once.
fn contains(top: &mut OnTerminal, expected: &[&str]) {
    for _ in 0..400 {
        let ended = top.ended();
        assert!(ended.is_none(), "it ended: {ended:?}\n{}", top.sent());
        let screen = top.screen();
        if expected.iter().all(|expected| screen.contains(expected)) {
            return;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    panic!("not on the screen: {expected:?}\n{}", top.screen());
}

/// `kunci top` shows the death of a leader within five seconds.
#[test]
fn the_death_of_a_leader_is_seen_within_five_seconds() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), free_base_port(), 3);
    let leader = dev.leader(&[0, 1, 2]);
    let other = (leader + 1) % 3;
    acquire(dev.http(other), "orders%2F1", "worker-7");
    wait_for(dev.http(other), "orders%2F1", "worker-8");
    let mut top = OnTerminal::start(&format!("top --endpoints http://{}", dev.http(leader)), 120, 40);
    let leads = format!("node {} leads", leader + 1);
    contains(&mut top, &[&leads, "orders/1  worker-7", "held 1", "waiting 1", "granted"]);

    top.press("\r");
    contains(&mut top, &["orders/1 is held by worker-7", "worker-8"]);
    top.press("\u{1b}");
    top.resize(80, 24);

    let killed_at = Instant::now();
    signal(dev.pid(leader).unwrap(), "KILL");
    let gone = format!("node {} ({}) is unreachable", leader + 1, dev.http(leader));
    contains(&mut top, &[&gone, "leads since", "orders/1  worker-7"]);
    let took = killed_at.elapsed();
    assert_latency!(took, SEEN_WITHIN, "{}", top.screen());

    top.press("q");
    let status = until("top ends", || top.ended());
    assert_eq!(status.code(), Some(0));
    until("the terminal is as it was", || {
        let sent = top.sent();
        (sent.contains("\u{1b}[?1049l") && sent.contains("\u{1b}[?25h")).then_some(())
    });

    let once = done(&format!("top --once --endpoints http://{}", dev.http(other)));
    assert!(once.contains("UNREACHABLE") && once.contains("worker-7") && !once.contains('\u{1b}'), "{once}");
    let report: Value =
        serde_json::from_str(&done(&format!("top --json --endpoints http://{}", dev.http(other)))).unwrap();
    let nodes = report["nodes"].as_array().unwrap();
    let answering: Vec<_> = nodes.iter().map(|node| node["answers"].as_bool() == Some(true)).collect();
    let expected: Vec<_> = (0..3).map(|index| index != leader).collect();
    assert_eq!(answering, expected, "{report}");
    assert!(report["leader"].as_u64().is_some_and(|id| id != u64::from(leader) + 1), "{report}");
    assert_eq!(
        (&report["locks"][0]["holder"], &report["hot"][0]["queueLength"]),
        (&json!("worker-7"), &json!(1)),
        "{report}"
    );
}

/// It shows a growing queue and a holder that has stopped renewing within the same time.
#[test]
fn a_hot_queue_and_a_stopped_holder_are_seen_within_five_seconds() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), free_base_port(), 1);
    let http = dev.http(dev.leader(&[0]));
    let native = http;
    acquire(http, "hot", "w");
    let mut top = OnTerminal::start(&format!("top --endpoints http://{http}"), 120, 40);
    contains(&mut top, &["held 1", "hot"]);

    top.press("2");
    let mut waiting = TcpStream::connect(native).unwrap();
    let filled_at = Instant::now();
    for number in 0..200 {
        writeln!(waiting, "A hot 30 600 owner=w{number}").unwrap();
    }
    contains(&mut top, &["waiting 200", "hot  "]);
    assert_latency!(filled_at.elapsed(), SEEN_WITHIN);

    top.press("3");
    let mut holder = TcpStream::connect(native).unwrap();
    let stopped_at = Instant::now();
    writeln!(holder, "A mine 6 try owner=stopped").unwrap();
    contains(&mut top, &["mine  ", "stopped"]);
    assert_latency!(stopped_at.elapsed(), SEEN_WITHIN);
}

#[test]
fn a_key_that_comes_with_a_new_size_is_not_lost() {
    let mut top = OnTerminal::start("top --endpoints http://127.0.0.1:1", 100, 30);
    contains(&mut top, &["NO NODE ANSWERS"]);
    top.press("/");

    for round in 0..40 {
        top.resize(100 + round % 2, 30);
        top.press("x");
        contains(&mut top, &[&"x".repeat(usize::from(round) + 1)]);
    }
}

#[test]
fn a_signal_leaves_the_terminal_as_it_was() {
    let mut top = OnTerminal::start("top --endpoints http://127.0.0.1:1", 100, 30);
    contains(&mut top, &["NO NODE ANSWERS"]);

    signal(top.pid(), "TERM");

    assert_eq!(until("top ends", || top.ended()).code(), Some(128 + 15));
    until("the terminal is as it was", || {
        let sent = top.sent();
        (sent.contains("\u{1b}[?1049l") && sent.contains("\u{1b}[?25h")).then_some(())
    });
}

#[test]
fn where_nobody_answers_a_pipe_gets_a_screen_and_the_exit_code_says_so() {
    let output = kunci("top --endpoints http://127.0.0.1:1");
    assert_eq!(output.status.code(), Some(69), "{}", words(&output));
    assert!(words(&output).contains("NO NODE ANSWERS"), "{}", words(&output));
    let output = kunci("top --json --endpoints http://127.0.0.1:1");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &report["leader"]), (Some(69), &Value::Null), "{report}");
}
