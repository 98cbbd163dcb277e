//! `kunci top` against a real cluster.

use crate::cluster::tty::OnTerminal;
use crate::helpers::{NOBODY, until_seen};
use kunci_harness::cluster::{acquire, done, kunci, words};
use kunci_harness::node::call;
use kunci_harness::processes::signal;
use kunci_harness::{Cluster, until, until_some};
use serde_json::{Value, json};
use std::io::Write;
use std::net::{SocketAddr, TcpStream};

/// Queues for a resource in the background, for as long as the test goes.
fn wait_for(http: SocketAddr, resource: &str, owner: &str) {
    let (resource, owner) = (resource.to_owned(), owner.to_owned());
    std::thread::spawn(move || {
        let body = json!({ "clientId": owner, "requestId": format!("{owner}-1"), "waitTimeoutMs": 600_000 });
        while !matches!(
            call(http, "POST", &format!("/locks/{resource}/acquire"), Some(&body)),
            Ok((200 | 409, _)) | Err(_)
        ) {}
    });
}

/// Waits until all of this is on the screen at once.
fn contains(top: &mut OnTerminal, expected: &[&str]) {
    let look = || (top.ended(), top.screen());
    let is_shown = |screen: &str| expected.iter().all(|expected| screen.contains(expected));
    let (ended, _) =
        until_seen(&format!("{expected:?}"), look, |(ended, screen)| ended.is_some() || is_shown(screen));
    assert!(ended.is_none(), "it ended: {ended:?}\n{}", top.sent());
}

/// `kunci top` shows the death of a leader .
#[test]
fn the_death_of_a_leader_is_seen() {
    let mut nodes = Cluster::of(3).start();
    let leader = nodes.leader();
    let other = (leader + 1) % 3;
    acquire(nodes.address(other), "orders%2F1", "worker-7");
    wait_for(nodes.address(other), "orders%2F1", "worker-8");
    let mut top = OnTerminal::start(&format!("top --endpoints http://{}", nodes.address(leader)), 120, 40);
    let leads = format!("node {} leads", leader + 1);
    contains(&mut top, &[&leads, "orders/1  worker-7", "held 1", "waiting 1", "granted"]);

    top.press("\r");
    contains(&mut top, &["orders/1 is held by worker-7", "worker-8"]);
    top.press("\u{1b}");
    top.resize(80, 24);

    nodes.kill(leader);
    let gone = format!("node {} ({}) is unreachable", leader + 1, nodes.address(leader));
    contains(&mut top, &[&gone, "leads since", "orders/1  worker-7"]);

    top.press("q");
    let status = until_some("top ends", || top.ended());
    assert_eq!(status.code(), Some(0));
    until("the terminal is as it was", || {
        let sent = top.sent();
        sent.contains("\u{1b}[?1049l") && sent.contains("\u{1b}[?25h")
    });

    let once = done(&format!("top --once --endpoints http://{}", nodes.address(other)));
    assert!(once.contains("UNREACHABLE") && once.contains("worker-7") && !once.contains('\u{1b}'), "{once}");
    let report: Value =
        serde_json::from_str(&done(&format!("top --json --endpoints http://{}", nodes.address(other))))
            .unwrap();
    let answering: Vec<_> = report["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["answers"].as_bool() == Some(true))
        .collect();
    let expected: Vec<_> = (0..3).map(|index| index != leader).collect();
    assert_eq!(answering, expected, "{report}");
    assert!(report["leader"].as_u64().is_some_and(|id| id != leader as u64 + 1), "{report}");
    assert_eq!(
        (&report["locks"][0]["holder"], &report["hot"][0]["queueLength"]),
        (&json!("worker-7"), &json!(1)),
        "{report}"
    );
}

/// It shows a growing queue and a holder that has stopped renewing .
#[test]
fn a_hot_queue_and_a_stopped_holder_are_seen() {
    let nodes = Cluster::of(1).start();
    let http = nodes.address(0);
    acquire(http, "hot", "w");
    let mut top = OnTerminal::start(&format!("top --endpoints http://{http}"), 120, 40);
    contains(&mut top, &["held 1", "hot"]);

    top.press("2");
    let mut waiting = TcpStream::connect(http).unwrap();
    for number in 0..200 {
        writeln!(waiting, "A hot 30 600 owner=w{number}").unwrap();
    }
    contains(&mut top, &["waiting 200", "hot  "]);

    top.press("3");
    let mut holder = TcpStream::connect(http).unwrap();
    writeln!(holder, "A mine 12 try owner=stopped").unwrap();
    contains(&mut top, &["mine  ", "stopped"]);
}

#[test]
fn a_key_that_comes_with_a_new_size_is_not_lost() {
    let mut top = OnTerminal::start(&format!("top --endpoints http://{NOBODY}"), 100, 30);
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
    let mut top = OnTerminal::start(&format!("top --endpoints http://{NOBODY}"), 100, 30);
    contains(&mut top, &["NO NODE ANSWERS"]);

    signal(top.pid(), "TERM");

    assert_eq!(until_some("top ends", || top.ended()).code(), Some(128 + 15));
    until("the terminal is as it was", || {
        let sent = top.sent();
        sent.contains("\u{1b}[?1049l") && sent.contains("\u{1b}[?25h")
    });
}

#[test]
fn where_nobody_answers_a_pipe_gets_a_screen_and_the_exit_code_says_so() {
    let output = kunci(&format!("top --endpoints http://{NOBODY}"));
    assert_eq!(output.status.code(), Some(69), "{}", words(&output));
    assert!(words(&output).contains("NO NODE ANSWERS"), "{}", words(&output));
    let output = kunci(&format!("top --json --endpoints http://{NOBODY}"));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &report["leader"]), (Some(69), &Value::Null), "{report}");
}
