//! The test server's controls for faults between clients and the node, in responses and connections, and its journal.

use super::{Server, Talk};
use kunci_harness::processes::until;
use serde_json::json;
use std::net::Shutdown;
use std::time::Duration;
use tokio::time::Instant;

fn post(client: &mut Talk, path: &str, body: &str) {
    // `send` appends a line break, which counts as part of the body.
    let headers =
        format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len() + 1);
    client.send(&format!("POST {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}"));
}

#[test]
fn a_request_whose_answer_is_dropped_or_delayed_is_applied_and_delays_no_other() {
    for (fault, ms) in [("drop", None), ("delay", Some(600_000))] {
        let server = Server::frozen();
        let (mut native, mut http) = (server.client(), server.connect());
        server.control("answers", &json!({ "op": "acquire", "do": fault, "ms": ms, "count": 2 }).to_string());
        native.send("A r 30 try req=1 #1");
        post(&mut http, "/locks/a%2Fb/acquire", r#"{"clientId":"h"}"#);
        until("the node has answered both", || {
            server.journal("answer").iter().filter(|answer| answer.is_string()).count() == 2
        });

        native.ask("A r 30 try req=1 #2", "A A r … repeated=true … #2");
        native.ask("Q a/b", "Q Q a/b held=true holder=h …");
        http.hear_nothing();
        assert_eq!(json!(server.journal("fault")), json!([fault, fault, null, null]));
    }
}

#[test]
fn a_refused_request_is_not_applied_and_a_rule_is_only_for_its_op_resource_and_count() {
    let server = Server::frozen();
    let mut client = server.client();
    server.control(
        "answers",
        r#"{"op":"acquire","do":"refuse","code":"overloaded","resource":"a/b","count":2}"#,
    );
    client.acquire("other 30 try");
    client.ask("A a/b 30 try req=1 #7", "E A a/b code=overloaded applied=no …req=1 … #7");
    client.ask("Q a/b", "Q Q a/b held=false …");
    assert_eq!(server.send("POST", "/locks/a%2Fb/acquire", &[], r#"{"clientId":"h"}"#)["code"], "overloaded");
    client.acquire("a/b 30 try");
}

#[test]
fn a_renewal_of_many_leases_gets_the_fault_of_any_of_them() {
    let server = Server::frozen();
    let leases = ["a", "b"].map(
        |name| json!({ "resource": name, "leaseId": server.client().acquire(&format!("{name} 30 try")) }),
    );
    server.control("answers", r#"{"op":"renew","do":"refuse","resource":"b"}"#);
    assert_eq!(
        server.send("POST", "/leases/renew", &[], &json!({ "leases": leases }).to_string())["code"],
        "no_leader"
    );
    assert_eq!(server.journal("resource"), ["a", "b", "a", "b"]);
}

#[test]
fn untagged_answers_keep_their_order_under_faults_and_reach_a_client_that_has_closed_its_side() {
    let server = Server::frozen();
    let mut client = server.connect();
    server.control("answers", r#"{"op":"status","do":"delay","ms":200}"#);
    server.control("answers", r#"{"op":"status","do":"refuse"}"#);
    let began = Instant::now();
    client.send("Q r surplus\nQ r\nQ r\nQ r");
    client.0.get_ref().shutdown(Shutdown::Write).unwrap();
    for expected in ["E Q r code=invalid …", "Q Q r …", "E Q r code=no_leader …", "Q Q r …", ""] {
        client.hear(expected);
    }
    assert!(began.elapsed() >= Duration::from_millis(200));
}

#[test]
fn the_node_itself_refuses_what_cannot_be_read() {
    let server = Server::frozen();
    let mut client = server.client();
    client.ask(&format!("Q {}Q r", "x".repeat(4_096)), "E ? code=invalid …");
    client.ask("P", "P P …");
    assert!(server.journal("op").is_empty());
    server.connect().ask("*1", "-…");
}

#[test]
fn silence_holds_back_requests_and_ends_of_leases_until_the_links_are_back() {
    let server = Server::frozen();
    let mut holder = server.client();
    holder.acquire("r 30 try");
    server.control("links", r#"{"do":"silent"}"#);
    let mut late = server.connect();
    late.send("A s 30 try");
    server.control("lose", r#"{"resource":"r"}"#);
    holder.hear_nothing();
    server.control("hold", r#"{"resource":"s"}"#);

    server.control("links", r#"{"do":"back"}"#);

    holder.hear("L ? key=r …");
    late.hear("H A s holder=other …");
}

#[test]
fn a_cut_breaks_the_connections_of_both_protocols_once_and_detaches_their_waiters() {
    let server = Server::frozen();
    server.control("hold", r#"{"resource":"r"}"#);
    let (mut native, mut http) = (server.waiter(), server.connect());
    post(&mut http, "/locks/r/acquire", r#"{"clientId":"h","requestId":"1","waitTimeoutMs":600000}"#);
    let count = |text: &str| server.get("/locks/r/queue", &[]).to_string().matches(text).count();
    until("both wait", || count(r#""attached":true"#) == 2);

    server.control("links", r#"{"do":"cut"}"#);

    native.hear("");
    http.hear("");
    until("both are detached", || count(r#""attached":false"#) == 2);
    server.client();
}
