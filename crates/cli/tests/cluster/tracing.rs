//! One request in the logs of two nodes.

use kunci_harness::{Cluster, until};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

/// An acquire with these headers; the whole answer.
fn acquire(http: SocketAddr, resource: &str, headers: &str) -> String {
    let body = r#"{"clientId":"w","requestId":"a-secret-request-id","waitTimeoutMs":5000}"#;
    let mut stream = TcpStream::connect(http).unwrap();
    write!(
        stream,
        "POST /locks/{resource}/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\nConnection: close\r\n{headers}\r\n{body}",
        body.len()
    )
    .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

/// The `traceparent` of an answer.
fn traceparent(answer: &str) -> &str {
    let line = answer.lines().find_map(|line| line.strip_prefix("traceparent: "));
    line.unwrap_or_else(|| panic!("no traceparent in {answer}"))
}

/// The logs of both nodes show a request's id from its arrival through forwarding to the commit, and never a
/// secret.
#[test]
fn a_followed_request_has_one_id_in_the_logs_of_both_nodes() {
    let format = |index: usize, node: &mut Command| _ = node.args(["--log-format", ["text", "json"][index]]);
    let cluster = Cluster::of(2).flags("--log-level info,kunci::request=debug").each(format).start();
    let (leader, other) = (cluster.node(0), cluster.node(1));

    let answer = acquire(other.http(), "a", &format!("traceparent: 00-{TRACE}-00f067aa0ba902b7-01\r\n"));

    assert!(answer.contains("\"acquired\":true"), "{answer}");
    let parent = traceparent(&answer);
    assert!(parent.starts_with(&format!("00-{TRACE}-")) && parent.ends_with("-01"), "{parent}");
    assert!(!parent.contains("00f067aa0ba902b7"), "the answer names what was done here: {parent}");
    let said =
        |words: &str, what: &str| words.lines().any(|line| line.contains(TRACE) && line.contains(what));
    until("the leader has told of it", || said(&leader.words(), "the request is answered"));
    until("and so has the other one", || said(&other.words(), "the request is answered"));
    let (here, there) = (leader.words(), other.words());
    assert!(said(&there, "a request came over HTTP") && said(&there, "passed on to the leader"), "{there}");
    assert!(said(&here, "passed on to this node, which leads"), "{here}");
    let json = there.lines().find(|line| line.contains(TRACE)).unwrap();
    let json: serde_json::Value = serde_json::from_str(json).unwrap();
    assert_eq!(json["span"]["request"], TRACE, "{json}");
    for words in [&here, &there] {
        assert!(!words.contains("a-secret-request-id") && !words.contains("leaseId"), "{words}");
    }

    let quiet = acquire(other.http(), "b", "");
    let id = traceparent(&quiet)[3..35].to_owned();
    assert!(traceparent(&quiet).ends_with("-00") && id != TRACE, "{quiet}");
    assert!(!leader.words().contains(&id) && !other.words().contains(&id), "nobody asked for it");
}

/// A setting that this build doesn't support is refused, not ignored.
#[cfg(not(feature = "otlp"))]
#[test]
fn spans_are_sent_only_by_a_program_that_can() {
    let directory = kunci_harness::tempdir();
    let line =
        format!("server --otlp 127.0.0.1:4318 --listen 127.0.0.1:0 --data {}", directory.path().display());
    let said = kunci_harness::cluster::refused(1, &line);
    assert!(said.contains("built without it"), "{said}");
}
