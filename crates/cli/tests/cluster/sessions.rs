//! What operators see of sessions on a real node: `kunci sessions`, the audit log and the metrics.

use kunci_harness::Cluster;
use kunci_harness::cluster::{acquire, done, refused, until};
use kunci_harness::node::{Node, metrics_text};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

/// One more than the largest page.
const MANY: usize = 1_001;

fn secret(number: usize) -> String {
    format!("secret{number:015}A")
}

fn post(node: &Node, path: &str, body: &Value) -> Value {
    let (status, answer) = node.call("POST", path, Some(body)).unwrap();
    assert_eq!(status, 200, "{path}: {answer}");
    answer
}

/// Begins a session with locks on these resources, and returns its id.
fn begin(node: &Node, number: usize, owner: &str, resources: &[&str]) -> String {
    let body = json!({ "secret": secret(number), "clientId": owner, "ttlMs": 600_000 });
    let id = post(node, "/sessions", &body)["sessionId"].as_str().unwrap().to_owned();
    let body = json!({ "clientId": owner, "sessionId": id, "sessionSecret": secret(number) });
    for resource in resources {
        post(node, &format!("/locks/{resource}/acquire"), &body);
    }
    id
}

/// Sends native requests without waiting for each answer, so that they share a few log entries.
fn send_all(node: &Node, lines: impl Iterator<Item = String>) {
    let lines: Vec<String> = ["H 3\n".to_owned()].into_iter().chain(lines).collect();
    let mut stream = TcpStream::connect(node.http()).unwrap();
    stream.write_all(lines.concat().as_bytes()).unwrap();
    for answer in BufReader::new(stream).lines().take(lines.len()).map(Result::unwrap) {
        assert!(!answer.starts_with('E'), "{answer}");
    }
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn assert_has_metrics(node: &Node, lines: &[&str]) {
    let text = metrics_text(node.http());
    let of_sessions: Vec<&str> = text.lines().filter(|line| line.contains("session")).collect();
    assert!(lines.iter().all(|line| of_sessions.contains(line)), "{of_sessions:#?}");
}

#[test]
fn a_session_is_listed_shown_ended_counted_and_recorded() {
    let cluster = Cluster::of(1).start();
    let node = cluster.node(0);
    let at = format!("--endpoints {}", node.http());
    assert_eq!(done(&format!("sessions {at}")), "SESSION  OWNER  LEASES  WAITING  ENDS IN  AGE\n");
    let id = begin(node, 1, "worker\u{202e}7", &["a", "b"]);
    let other = begin(node, 2, "other", &["c"]);
    acquire(node.http(), "alone", "without-session");
    assert_has_metrics(
        node,
        &[
            "kunci_sessions 2",
            "kunci_etcd_sessions 0",
            "kunci_native_sessions 2",
            "kunci_native_session_leases 3",
        ],
    );

    let listed = done(&format!("sessions {at}"));
    assert!(listed.contains(&id) && listed.contains(&other) && !listed.contains('\u{202e}'), "{listed}");
    let holders =
        |resource| json(&done(&format!("sessions --resource {resource} --json {at}")))["sessions"].take();
    let of_b = holders("b");
    assert_eq!(
        (&of_b[0]["sessionId"], &of_b[0]["leaseCount"], &of_b[1]),
        (&json!(id), &json!(2), &Value::Null)
    );
    assert_eq!(holders("alone"), json!([]));
    let shown = done(&format!("sessions show {id} {at}"));
    let resources: Vec<_> = shown.lines().skip_while(|line| !line.starts_with("RESOURCE")).skip(1).collect();
    assert!(matches!(resources[..], [a, b] if a.starts_with("a ") && b.starts_with("b ")), "{shown}");
    assert!(shown.starts_with(&format!("session {id}\n")) && !shown.contains('\u{202e}'), "{shown}");

    assert!(refused(2, &format!("sessions end {id} {at}")).contains("--reason"));
    assert!(refused(2, &format!("sessions end {id} --reason a\u{1b}b {at}")).contains("reason"));
    assert!(refused(2, &format!("sessions show xyz {at}")).contains("hexadecimal"));
    let end = format!("sessions end {id} --now --reason stuck {at}");
    assert_eq!(done(&end), format!("session {id} is ended, with all its leases\n"));
    assert_eq!(holders("b"), json!([]));
    for line in [end, format!("sessions show {id} {at}")] {
        let said = refused(1, &line);
        assert!(said.ends_with("; `kunci sessions` lists the current ones\n"), "{said}");
    }
    let ended = |how, count| format!("kunci_native_sessions_ended_total{{end=\"{how}\"}} {count}");
    assert_has_metrics(node, &["kunci_native_session_leases 1", &ended("forced", 1), &ended("expired", 0)]);

    let kinds = until("the denial is recorded", || {
        let (_, found) = node.call("GET", &format!("/audit?sessionId={id}"), None).unwrap();
        let kinds =
            found["records"].as_array().unwrap().iter().rev().map(|record| record["kind"].as_str().unwrap());
        Some(kinds.collect::<Vec<_>>().join(" ")).filter(|kinds| kinds.ends_with("denied"))
    });
    assert_eq!(kinds, "session_began granted granted session_ended forced forced denied");
    let audit = |words: &str| done(&format!("audit --data {} {words}", cluster.data(0).display()));
    let line = audit("--kind session_ended");
    assert!(line.contains("session_ended  forced") && line.contains(&format!("session {id}")), "{line}");
    assert_eq!(audit(&format!("--session {other}")).lines().count(), 2);
    assert_eq!(json(&audit("--held c --json"))["grant"]["sessionId"], other);
    assert!(!audit("--json").contains("secret"));
}

#[test]
fn all_pages_of_sessions_and_of_leases_are_printed() {
    let cluster = Cluster::of(1).start();
    let node = cluster.node(0);
    let id = begin(node, 0, "worker", &[]);
    send_all(node, (1..MANY).map(|number| format!("B {} 600\n", secret(number))));
    send_all(node, (0..MANY).map(|number| format!("A r{number} - 0 session={id} secret={}\n", secret(0))));

    for (words, list) in [("sessions".to_owned(), "sessions"), (format!("sessions show {id}"), "leases")] {
        let all = json(&done(&format!("{words} --json --endpoints {}", node.http())));
        assert_eq!((all[list].as_array().unwrap().len(), &all["next"]), (MANY, &Value::Null), "{words}");
    }
}
