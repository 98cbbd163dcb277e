//! A forced lock passes on only when its holder has let go or its lease has run out, and a 200 says that it has.
#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use kunci_core::FeatureLevel;
use kunci_harness::http_node::cluster::{leader, three_with};
use kunci_harness::http_node::{Node, Opening, Reply, until};
use kunci_harness::{tempdir, virtual_time};
use kunci_server::http::HttpLimits;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

const FORCE: &str = "/locks/r/force-release";
const SECRET: &str = "mC1uJ0x9Rk2fVq7sYp3LeA";

fn plain(grant: &Reply) -> Value {
    json!({"fencingToken": grant.body["fencingToken"], "reason": "stuck"})
}

fn with(mut body: Value, field: &str, value: impl Into<Value>) -> Value {
    body[field] = value.into();
    body
}

async fn until_forced(node: &Node) {
    until("it is forced", async || node.get("/locks/r").await.body["held"] == false).await;
}

/// The wait is longer than that after which an acquire gets a 202, and the leader that has forced the lease doesn't see it through.
#[virtual_time::test]
async fn the_call_is_answered_when_the_lease_of_a_silent_holder_has_run_out_whoever_leads_by_then() {
    let nodes = three_with(HttpLimits { hold: Duration::from_secs(1), ..HttpLimits::default() }).await;
    let leading = leader(&nodes.each_ref()).await;
    let (asked, next) = (&nodes[(leading + 1) % 3], &nodes[(leading + 2) % 3]);
    let began = Instant::now();
    let grant = asked.post("/locks/r/acquire", json!({"clientId": "a", "leaseDurationMs": 3_000})).await;

    let mut forcing = asked.sent("POST", FORCE, &plain(&grant)).await;
    until_forced(asked).await;
    let moved = asked.post("/cluster/transfer", json!({"to": next.replica.node_id()})).await;

    assert_eq!(moved.status, 200, "{}", moved.text);
    assert!(asked.acquire("r", "b").await.is(409, "lock_delay"));
    let forced = forcing.reply().await;
    assert_eq!((forced.status, &forced.body["released"]), (200, &json!(true)), "{}", forced.text);
    assert!(began.elapsed().as_secs() >= 3, "{:?}", began.elapsed());
    assert_eq!(asked.acquire("r", "b").await.status, 200);
}

#[virtual_time::test]
async fn the_lock_passes_on_as_soon_as_its_holder_lets_go() {
    let node = Node::start().await;
    let began = Instant::now();
    let grant = node.acquire("r", "a").await;
    let mut forcing = node.sent("POST", FORCE, &plain(&grant)).await;

    let told = node.post("/locks/r/ended", json!({"leaseId": grant.body["leaseId"]})).await;
    assert!(told.is(409, "lease_ended") && told.body["reason"] == "forced", "{}", told.text);
    assert!(node.acquire("r", "b").await.is(409, "lock_delay"));
    assert_eq!(node.release("r", &grant).await.body["reason"], "forced");

    assert_eq!(forcing.reply().await.status, 200);
    assert_eq!(node.acquire("r", "b").await.status, 200);
    assert!(began.elapsed().as_secs() < 1, "{:?}", began.elapsed());
}

#[virtual_time::test]
async fn a_call_with_a_time_limit_names_the_holder_and_now_ends_the_wait() {
    let node = Node::start().await;
    let grant = node.acquire("r", "a").await;

    for _ in 0..2 {
        let asked = node.post(FORCE, with(plain(&grant), "waitTimeoutMs", 0)).await;
        assert_eq!((asked.status, &asked.body["released"]), (202, &json!(false)), "{}", asked.text);
        let awaited = &asked.body["waitsFor"][0];
        assert_eq!(
            (&awaited["holder"], &awaited["fencingToken"]),
            (&json!("a"), &grant.body["fencingToken"])
        );
        assert!(awaited["remainingMs"].as_u64().unwrap() > 20_000, "{}", asked.text);
        assert_eq!(node.get("/locks/r").await.body["forced"][0]["fencingToken"], awaited["fencingToken"]);
    }
    assert_eq!(node.post(FORCE, with(plain(&grant), "now", true)).await.status, 200);

    assert_eq!(node.acquire("r", "b").await.status, 200);
    let history = node.get("/locks/r/history").await.body;
    let forced = history["events"].as_array().unwrap().iter().filter(|event| event["kind"] == "forced");
    assert_eq!(forced.map(|event| event["closedMs"].is_u64()).collect::<Vec<_>>(), [true, false]);
}

#[virtual_time::test]
async fn the_end_of_a_session_waits_for_each_of_its_locks() {
    let node = Node::start().await;
    let begun = node.post("/sessions", json!({"secret": SECRET, "clientId": "w", "ttlMs": 600_000})).await;
    let id = begun.body["sessionId"].as_str().unwrap();
    let in_session = json!({"clientId": "w", "sessionId": id, "sessionSecret": SECRET});
    let first = node.post("/locks/r/acquire", in_session.clone()).await;
    node.post("/locks/s/acquire", in_session).await;
    let (end, ask) = (format!("/sessions/{id}/force-end"), json!({"reason": "stuck", "waitTimeoutMs": 100}));
    let awaited = async || node.post(&end, ask.clone()).await.body["waitsFor"].as_array().map(Vec::len);

    assert_eq!(awaited().await, Some(2));
    node.release("r", &first).await;
    assert_eq!(awaited().await, Some(1));
    assert!(node.acquire("s", "b").await.is(409, "lock_delay"));
    assert_eq!(node.post(&end, with(ask, "now", true)).await.status, 200);

    assert_eq!([node.acquire("r", "b").await.status, node.acquire("s", "b").await.status], [200, 200]);
}

#[virtual_time::test]
async fn during_an_upgrade_only_now_ends_a_lease_or_a_session() {
    let node = Opening::new(tempdir(), HttpLimits::default()).await.form_at_level(FeatureLevel::new(8)).await;
    let grant = node.acquire("r", "a").await;
    let begun = node.post("/sessions", json!({"secret": SECRET, "clientId": "w"})).await;
    let end = format!("/sessions/{}/force-end", begun.body["sessionId"].as_str().unwrap());

    for (path, body) in [(FORCE, plain(&grant)), (&end, json!({"reason": "stuck"}))] {
        let refused = node.post(path, body.clone()).await;
        assert!(refused.is(400, "invalid") && refused.text.contains("raise-level"), "{}", refused.text);
        assert_eq!(node.post(path, with(body, "now", true)).await.status, 200);
    }
}
