//! Sessions and the members' addresses, over the native protocol and HTTP.

use kunci_harness::http_node;
use kunci_harness::native_node::{Client, Node, field, three};
use kunci_harness::virtual_time;
use serde_json::json;

const SECRET: &str = "mC1uJ0x9Rk2fVq7sYp3LeA";
const OTHER: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// Begins a session, and returns its id.
async fn begin(client: &mut Client, rest: &str) -> String {
    field(&client.ask(&format!("B {SECRET} {rest}")).await, "session").to_owned()
}

#[virtual_time::test]
async fn each_error_about_a_session_names_its_cause() {
    let node = Node::start().await;
    let mut client = node.connect().await;
    let id = begin(&mut client, "60").await;
    node.change_policy(r#""sessionsMax":1"#).await;

    for (line, wanted) in [
        (format!("K {id} {OTHER}"), "E K code=not_holder applied=no reason=wrong_secret"),
        (format!("I {id} {OTHER}"), "E I code=not_holder applied=no reason=wrong_secret"),
        (
            format!("A r - try session={id} secret={OTHER}"),
            "E A r code=not_holder applied=no reason=wrong_secret",
        ),
        (format!("F 7 {OTHER}"), "E F code=not_holder applied=no reason=unknown_session"),
        (format!("B {OTHER} 60"), "limit=sessionsMax max=1"),
        (format!("B {OTHER} 0.5"), "E B code=out_of_policy applied=no field=lease_s found_ms=500"),
        (format!("A r 5 try session={id} secret={SECRET}"), "E A r code=invalid applied=no field=lease_s"),
        (format!("A r - try session={id}"), "E A r code=invalid applied=no field=secret"),
        (format!("K {SECRET} {id}"), "E ? code=invalid applied=no field=session"),
        (format!("K {id}"), "E ? code=invalid applied=no field=secret"),
        (format!("F {id} {SECRET}"), "F F at="),
        (format!("F {id} {SECRET}"), "F F already=true"),
        (format!("K {id} {SECRET}"), "E K code=lease_ended applied=no reason=session_released"),
        (format!("B {SECRET} 60"), "E B code=lease_ended applied=no reason=session_released"),
    ] {
        let found = client.ask(&line).await;
        assert!(found.contains(wanted) && !found.contains(SECRET), "{line}: {found}");
    }
}

#[virtual_time::test]
async fn a_closed_connection_ends_nothing_and_the_one_that_keeps_is_told_of_an_end() {
    let node = Node::start().await;
    let mut first = node.connect().await;
    let id = begin(&mut first, &format!("60 guard={OTHER}")).await;
    let grant = first.ask(&format!("A r - try session={id} secret={SECRET}")).await;
    drop(first);
    let (mut second, mut waiter) = (node.connect().await, node.connect().await);
    second.ask("H 3").await;
    assert!(second.ask(&format!("K {id} {SECRET}")).await.starts_with("K K "));
    waiter.say("A r 5 60").await;
    waiter.hears_nothing().await;

    assert!(node.connect().await.ask(&format!("G {OTHER}")).await.starts_with("G G sessions=1 "));

    assert!(
        second
            .hear()
            .await
            .starts_with(&format!("L ? key=r token={} reason=expired", field(&grant, "token")))
    );
    assert!(waiter.hear().await.starts_with("A A r "));
}

#[virtual_time::test]
async fn the_leases_of_a_session_come_in_pages() {
    let node = Node::start().await;
    let mut client = node.connect().await;
    let id = begin(&mut client, "60").await;
    let acquires: Vec<_> = (0..300).map(|n| format!("A r{n} - try session={id} secret={SECRET}")).collect();
    client.say(&acquires.join("\n")).await;
    for _ in &acquires {
        client.hear().await;
    }

    let first = client.ask(&format!("I {id} {SECRET}")).await;
    let last = field(&first, "tokens").rsplit(',').next().unwrap();
    let second = client.ask(&format!("I {id} {SECRET} after={last}")).await;

    let tokens = format!("{},{}", field(&first, "tokens"), field(&second, "tokens"));
    assert!(tokens.split(',').eq((1..=300).map(|token| token.to_string())), "{tokens}");
    assert!(first.contains(" more=true") && !second.contains("more="));
}

#[virtual_time::test]
async fn only_a_client_of_version_3_is_told_the_members_and_a_follower_names_the_leader() {
    let nodes = three().await;
    let (mut old, mut new) = (nodes[1].connect().await, nodes[1].connect().await);

    old.ask("H 2").await;
    new.ask("H 3").await;

    let members = nodes.each_ref().map(|node| node.address.to_string()).join(",");
    let told = new.hear().await;
    assert!(told.starts_with(&format!("U ? members={members} leader={} term=", nodes[0].address)), "{told}");
    assert!(!told.contains("here="), "{told}");
    old.hears_nothing().await;
    let moved = new.ask(&format!("B {SECRET} 5 #1")).await;
    assert!(
        moved.starts_with(&format!("M B leader={} ", nodes[0].address)) && moved.ends_with(" #1"),
        "{moved}"
    );
    for node in nodes.into_iter().rev() {
        node.stop().await;
    }
}

#[virtual_time::test]
async fn over_http_a_session_outlasts_a_restart_and_an_operator_ends_it() {
    let node = http_node::Node::start().await;
    let begun = node.post("/sessions", json!({"secret": SECRET, "clientId": "w", "ttlMs": 60_000})).await;
    let id = begun.body["sessionId"].as_str().unwrap();
    let in_session = json!({"clientId": "w", "sessionId": id, "sessionSecret": SECRET});
    let mut grants = Vec::new();
    for name in ["own", "other", "kept"] {
        grants.push(node.post(&format!("/locks/{name}/acquire"), in_session.clone()).await);
    }
    assert!(grants[0].body["lostCount"] == 0 && grants[0].body["endAgeMs"].is_u64());
    let own = json!({"leaseId": grants[0].body["leaseId"], "sessionId": id, "sessionSecret": SECRET});
    assert_eq!(node.post("/locks/own/release", own).await.status, 200);
    assert_eq!(node.release("other", &grants[1]).await.status, 200);
    let node = node.restart_from_snapshot().await;
    let call =
        async |verb: &str| node.post(&format!("/sessions/{id}/{verb}"), json!({"secret": SECRET})).await;

    assert_eq!(call("keep").await.body["lostCount"], 1);
    assert_eq!(call("leases").await.body["fencingTokens"], json!([3]));
    assert_eq!(node.get("/sessions?resource=kept").await.body["sessions"][0]["sessionId"], id);
    assert_eq!(node.get("/sessions?resource=own").await.body["sessions"], json!([]));
    assert_eq!(
        node.get(&format!("/sessions/{id}")).await.body["leases"],
        json!([{"resource": "kept", "fencingToken": 3}])
    );
    assert!(node.get("/sessions/nonsense").await.is(400, "invalid"));

    assert_eq!(
        node.post(&format!("/sessions/{id}/force-end"), json!({"reason": "why", "now": true})).await.status,
        200
    );

    let refused = call("keep").await;
    assert!(refused.is(409, "lease_ended") && refused.body["reason"] == "session_forced");
    assert_eq!(node.get("/locks/kept").await.body["held"], false);
}
