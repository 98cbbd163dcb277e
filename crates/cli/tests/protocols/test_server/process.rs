//! The test server's start and end, who may drive it, and its page.

use super::{Server, field_of};
use kunci_harness::Cluster;
use kunci_harness::processes::{finish, kunci, run, signal};
use serde_json::json;

#[test]
fn it_ends_without_a_word_when_its_input_closes_or_a_signal_comes() {
    for name in [None, Some("TERM"), Some("INT")] {
        let mut server = Server::frozen();
        server.control("hold", r#"{"resource":"r"}"#);
        let _waiter = server.waiter();
        let input = server.process.stdin.take();
        match name {
            Some(name) => signal(server.process.id(), name),
            None => drop(input),
        }
        let ran = finish(server.process);
        assert_eq!((ran.code, &*ran.stdout, &*ran.stderr), (Some(0), "", ""), "{name:?}");
    }
}

#[test]
fn it_refuses_an_address_that_other_machines_reach_or_that_is_taken() {
    let server = Server::start("");
    for (address, code, words) in
        [("0.0.0.0:0", 2, "isn't a loopback address"), (&server.endpoint, 1, "a free port")]
    {
        let ran = run(&mut kunci(None, &format!("test-server --listen {address}")));
        assert!(ran.code == Some(code) && ran.stdout.is_empty() && ran.stderr.contains(words), "{ran:?}");
    }
}

#[test]
fn the_access_token_is_required_outlasts_a_reset_and_is_not_in_the_journal() {
    let server = Server::start("--access");
    let token = field_of(&server.first_line, "accessToken");
    let bearer = format!("Authorization: Bearer {token}");
    let mut admin = server.connect();
    admin.ask(&format!("H 2 token={token}"), "W H … caller=admin …");
    server.send("PUT", "/access/callers/guest", &[&bearer], r#"{"roles":["admin"]}"#);
    let has_guest = || server.get("/access", &[&bearer]).to_string().contains("guest");
    assert!(has_guest());

    server.control("reset", "{}");

    assert!(!has_guest());
    admin.acquire("r 600 try");
    admin.ask(&format!("H 2 token={token}"), "W H …");
    server.client().ask("Q r", "E Q r code=unauthenticated …");
    assert_eq!(server.get("/locks/r", &[&bearer])["held"], true);
    assert_eq!(server.journal("op"), ["acquire", "status", "status"]);
    assert!(!server.get("/test/journal", &[]).to_string().contains(&token));
}

#[test]
fn a_web_page_uses_no_control_no_lock_and_no_rule() {
    let server = Server::frozen();
    server.control("answers", r#"{"op":"status","do":"refuse"}"#);
    for header in ["Origin: https://evil.example", "Host: evil.example", "Sec-Fetch-Site: cross-site"] {
        assert_eq!(server.send("POST", "/test/reset", &[header], "{}")["code"], "host_not_allowed");
        for path in ["/test/journal", "/locks/r"] {
            assert_eq!(server.get(path, &[header])["code"], "host_not_allowed", "{path} {header}");
        }
    }
    assert_eq!(
        server.send("POST", "/test/reset", &["Content-Type: application/x-www-form-urlencoded"], "{}")["code"],
        "unsupported_media_type"
    );
    assert_eq!(server.get("/test/reset", &[])["code"], "not_found");
    assert_eq!(server.get("/locks/r", &["Sec-Fetch-Site: same-origin"])["held"], false, "the dashboard");
    assert_eq!(server.get("/locks/r", &[])["code"], "no_leader");
}

#[test]
fn a_node_of_kunci_server_has_no_controls() {
    let cluster = Cluster::of(1).start();
    assert_eq!(cluster.node(0).call("POST", "/test/clock", Some(&json!({ "advanceMs": 1 }))).unwrap().0, 404);
}

#[test]
fn a_control_that_cannot_be_carried_out_says_what_is_expected() {
    let server = Server::start("");
    for (name, body, status, words) in [
        ("clocks", "{}", 404, "expected POST with clock, lose"),
        ("clock", "{}", 400, "exactly one of advanceMs"),
        ("clock", r#"{"advance":1}"#, 400, "expected one of `advanceMs`"),
        ("clock", r#"{"advanceMs":18446744073709551615}"#, 400, "366 days"),
        ("lose", r#"{"resource":""}"#, 400, "resource: "),
        ("lose", r#"{"resource":"r"}"#, 409, "nobody holds"),
        ("answers", r#"{"op":"renew","do":"delay"}"#, 400, "ms with delay"),
        ("answers", r#"{"op":"renew","do":"drop","count":0}"#, 400, "count: "),
        ("answers", r#"{"op":"renew","do":"refuse","code":"no"}"#, 400, "such as no_quorum"),
        ("answers", r#"{"op":"acquire","do":"refuse","code":"held"}"#, 400, "with hold or lose"),
        ("links", r#"{"do":"slow"}"#, 400, "`cut`, `silent`, `back`"),
        ("hold", r#"{"resource":"r","release":"r"}"#, 400, "release alone"),
        ("hold", r#"{"resource":"r","ttlMs":9}"#, 422, "expected 10ms to"),
        ("leader", r#"{"do":"none"}"#, 400, "with ms"),
        ("reset", "[]", 400, "a JSON object"),
    ] {
        let refusal = server.try_control(name, body);
        assert!(
            refusal["status"] == status && refusal["detail"].as_str().unwrap().contains(words),
            "{refusal}"
        );
    }
}
