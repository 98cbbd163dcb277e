//! Shared locks, permits, several locks at once, transfers and closures.

#![expect(clippy::unwrap_used, reason = "a test helper fails by panicking")]

mod bad_input;

use kunci_harness::http_node::cluster::three;
use kunci_harness::http_node::{Connection, Node, Reply};
use kunci_harness::virtual_time;
use serde_json::{Value, json};

/// The body has these fields, and lacks those that are `null` here.
#[track_caller]
fn has(body: &Value, fields: &Value) {
    for (name, value) in fields.as_object().unwrap() {
        assert_eq!(&body[name], value, "{name} of {body}");
    }
}

async fn ask(node: &Node, path: &str, owner: &str, mut body: Value) -> Reply {
    body["clientId"] = owner.into();
    node.post(path, body).await
}

async fn wait(node: &Node, path: &str, mut body: Value) -> Connection {
    body["clientId"] = "waiter".into();
    body["waitTimeoutMs"] = 600_000.into();
    node.sent("POST", path, &body).await
}

async fn history(node: &Node, resource: &str) -> Value {
    node.get(&format!("/locks/{resource}/history")).await.body["events"].take()
}

async fn shows_metric(node: &Node, sample: &str) {
    assert!(node.get("/metrics").await.text.lines().any(|line| line == sample), "{sample}");
}

#[virtual_time::test]
async fn readers_share_one_epoch_and_none_passes_a_waiting_writer() {
    let (node, path) = (Node::start().await, "/locks/r/acquire");
    let first = ask(&node, path, "a", json!({"mode": "shared"})).await;
    let second = ask(&node, path, "b", json!({"mode": "shared", "metadata": "m"})).await;
    has(&second.body, &json!({"mode": "shared", "fencingToken": 2, "fenceEpoch": 1}));
    let mut writer = wait(&node, path, json!({})).await;
    node.attached("r", 1).await;
    let late = ask(&node, path, "c", json!({"mode": "shared"})).await;
    has(
        &late.body,
        &json!({"code": "held", "holder": "a", "mode": "shared", "holders": 2, "resource": null}),
    );

    let status = node.get("/locks/r").await.body;
    has(&status, &json!({"holder": "a", "holderCount": 2, "fenceEpoch": 1, "permitsUsed": null}));
    has(&status["holders"][1], &json!({"holder": "b", "fencingToken": 2, "metadata": "m"}));
    has(&node.get("/locks").await.body["locks"][0], &json!({"holderCount": 2, "holders": null}));
    has(&history(&node, "r").await[1], &json!({"kind": "granted", "mode": "shared", "fenceEpoch": 1}));
    let renewed = node.post("/locks/r/renew", json!({"leaseId": first.body["leaseId"]})).await;
    assert_eq!(renewed.body["queueLength"], 1);
    shows_metric(&node, r#"kunci_leases_by_mode{mode="shared"} 2"#).await;

    let forced =
        node.post("/locks/r/force-release", json!({"fencingToken": 2, "reason": "stuck", "now": true})).await;
    assert_eq!(forced.body["holder"], "b");
    assert_eq!(node.release("r", &first).await.status, 200);
    has(&writer.reply().await.body, &json!({"acquired": true, "mode": null, "fenceEpoch": null}));
    has(&node.get("/locks/r").await.body, &json!({"mode": null, "holderCount": null, "holders": null}));
    shows_metric(&node, r#"kunci_grants_total{mode="shared"} 2"#).await;
}

#[virtual_time::test]
async fn a_policy_that_lets_waiters_in_is_answered_with_its_own_revision() {
    let (node, path) = (Node::start().await, "/locks/r/acquire");
    let holders =
        |replaces: u64, max: u64| json!({"replaces": replaces, "policy": {"holdersPerResourceMax": max}});
    node.call("PUT", "/policy", holders(0, 1)).await;
    ask(&node, path, "a", json!({"mode": "shared"})).await;
    let _reader = wait(&node, path, json!({"mode": "shared"})).await;
    node.attached("r", 1).await;
    has(&node.call("PUT", "/policy", holders(1, 2)).await.body, &json!({"policyRevision": 4, "revision": 5}));
}

#[virtual_time::test]
async fn permits_add_up_and_another_total_is_refused() {
    let (node, path) = (Node::start().await, "/locks/r/acquire");
    let permits = |count: u64| json!({"permits": count, "permitsOf": 203});
    let grants = futures::future::join_all((0..101).map(|_| ask(&node, path, "a", permits(2)))).await;
    let status = node.get("/locks/r").await.body;
    has(&status, &json!({"mode": "permits", "holderCount": 101, "permitsUsed": 202, "permitsOf": 203}));
    assert_eq!(status["holders"].as_array().unwrap().len(), 100);
    assert_eq!(status["holders"][99]["permits"], 2);
    for other in [json!({"permits": 1, "permitsOf": 204}), json!({"mode": "shared"})] {
        let refused = ask(&node, path, "b", other).await;
        has(&refused.body, &json!({"code": "other_mode", "mode": "permits", "permitsOf": 203}));
    }
    let mut waiter = wait(&node, path, permits(3)).await;
    node.attached("r", 1).await;
    has(&node.get("/locks/r/queue").await.body["waiters"][0], &permits(3));
    node.release("r", &grants[0]).await;
    has(&waiter.reply().await.body, &json!({"mode": "permits", "fenceEpoch": 1}));
}

#[virtual_time::test]
async fn any_of_a_pool_is_granted_through_followers_and_a_retry_gets_the_same() {
    let [_leader, node, other] = three().await;
    let pool = |any: u64| json!({"resources": ["c", "b", "a"], "any": any});
    let holder = node.acquire("a", "holder").await;
    let first = ask(&node, "/acquire", "first", json!({"resources": ["a", "b"], "any": 1})).await;
    assert_eq!(first.body["resources"], json!(["b"]));
    let mut waiter = wait(&other, "/acquire", pool(2)).await;
    node.attached("c", 1).await;
    has(&node.get("/locks/c").await.body["nextWaiter"], &json!({"resourceCount": 3, "any": 2, "ready": 1}));
    has(&node.acquire("c", "late").await.body, &json!({"code": "waiters_ahead"}));

    node.release("a", &holder).await;

    assert_eq!(waiter.reply().await.body["resources"], json!(["a", "c"]));
    let retry = json!({"resources": ["b", "a"], "any": 1, "requestId": first.body["requestId"]});
    has(&ask(&other, "/acquire", "first", retry).await.body, &json!({"resources": ["b"], "repeated": true}));
    for any in [0, 4] {
        has(&ask(&node, "/acquire", "w", pool(any)).await.body, &json!({"field": "any"}));
    }
}

#[virtual_time::test]
async fn several_locks_are_taken_transferred_and_released_as_one_through_followers() {
    let [leader, node, other] = three().await;
    let both = || json!({"resources": ["b", "a"]});
    let holder = node.acquire("b", "holder").await;
    has(&ask(&node, "/acquire", "w", both()).await.body, &json!({"code": "held", "resource": "b"}));
    let mut waiter = wait(&other, "/acquire", both()).await;
    node.attached("a", 1).await;
    assert_eq!(node.get("/locks/a/queue").await.body["waiters"][0]["resourceCount"], 2);
    has(&node.acquire("a", "late").await.body, &json!({"code": "waiters_ahead", "queueLength": 1}));
    node.release("b", &holder).await;
    let old = waiter.reply().await;
    let token = &old.body["fencingToken"];
    has(&history(&node, "b").await[3], &json!({"kind": "granted", "fencingToken": token}));

    let mut transfer = json!({"leaseId": old.body["leaseId"], "toClientId": "next"});
    let new = node.post("/locks/b/transfer", transfer.clone()).await;
    assert!(new.body["fencingToken"].as_u64() > token.as_u64(), "{}", new.text);
    has(&history(&node, "a").await[2], &json!({"kind": "transferred", "to": "next", "fencingToken": token}));
    for late in [node.post("/locks/b/transfer", transfer.clone()).await, node.release("a", &old).await] {
        has(&late.body, &json!({"code": "lease_ended", "reason": "transferred"}));
    }
    transfer["requestId"] = new.body["requestId"].clone();
    let again = other.post("/locks/b/transfer", transfer).await;
    has(&again.body, &json!({"leaseId": new.body["leaseId"], "repeated": true}));
    assert_eq!(node.get("/locks/a").await.body["holder"], "next");
    assert_eq!(other.release("a", &new).await.status, 200);
    assert_eq!(node.get("/locks").await.body["locks"], json!([]));

    // Without its request id, nobody could learn the lease of a transfer whose answer is lost.
    leader.wire.cut();
    other.wire.cut();
    let transfer = json!({"leaseId": new.body["leaseId"], "toClientId": "x"});
    let unanswered = node.post("/locks/a/transfer", transfer).await;
    assert!(unanswered.status == 503 && unanswered.body["requestId"].is_string(), "{}", unanswered.text);
}

#[virtual_time::test]
async fn a_closure_outlasts_a_restart_and_keeps_holders_and_waiters() {
    let node = Node::start().await;
    let holder = node.acquire("db1", "a").await;
    let closure = json!({"id": "m/1", "prefix": "db", "reason": "migration"});
    let closed = node.call("PUT", "/closures/m%2F1", json!({"prefix": "db", "reason": "migration"})).await;
    assert_eq!(closed.body["closure"], closure);
    has(&history(&node, "db2").await[0], &json!({"kind": "closed", "closure": "m/1", "prefix": "db"}));
    assert_eq!(history(&node, "d").await, json!([]));

    let node = node.restart_from_snapshot().await;
    assert_eq!(node.get("/closures").await.body["closures"], json!([closure]));
    has(&node.get("/locks/db1").await.body, &json!({"held": true, "closure": closure}));
    shows_metric(&node, "kunci_closures 1").await;
    let transfer = json!({"leaseId": holder.body["leaseId"], "toClientId": "b"});
    for refused in [node.acquire("db2", "b").await, node.post("/locks/db1/transfer", transfer).await] {
        has(&refused.body, &json!({"code": "closed", "reason": "migration", "remainingMs": null}));
    }
    let mut native = node.connect().await;
    for (line, expected) in
        [("A db2 - try\n", "code=closed applied=no reason=migration"), ("Q db2\n", "closed=true")]
    {
        native.send(line).await;
        native.read_until(expected).await;
    }
    let mut waiter = wait(&node, "/locks/db1/acquire", json!({})).await;
    node.attached("db1", 1).await;
    assert_eq!(node.release("db1", &holder).await.status, 200);
    has(&node.get("/locks/db1").await.body, &json!({"held": false, "queueLength": 1}));
    for already in [None, Some(true)] {
        let opened = node.call("DELETE", "/closures/m%2F1", Value::Null).await;
        has(&opened.body, &json!({"opened": true, "already": already}));
    }
    assert_eq!(waiter.reply().await.status, 200);
}

#[virtual_time::test]
async fn time_alone_ends_a_closure_and_watchers_are_told() {
    let node = Node::start().await;
    let mut stream = node.sent("GET", "/events?prefix=r&after=0", &Value::Null).await;
    let closed = node.call("PUT", "/closures/c", json!({"prefix": "", "reason": "x", "forMs": 50})).await;
    assert_eq!(closed.body["closure"]["remainingMs"], 50);
    assert!(stream.read_until("event: opened").await.contains(r#""closedMs":50"#));
    assert_eq!(node.acquire("r", "a").await.status, 200);
}

#[virtual_time::test]
async fn a_release_keeps_its_resource_closed_until_an_operator_opens_it() {
    let node = Node::start().await;
    let lease = node.acquire("r", "a").await.body["leaseId"].take();
    let release =
        async |ms: u64| node.post("/locks/r/release", json!({"leaseId": lease, "closeMs": ms})).await;
    has(
        &release(3_024_000_001).await.body,
        &json!({"code": "out_of_policy", "field": "closeMs", "released": false}),
    );
    has(&release(3_024_000_000).await.body, &json!({"released": true, "already": null}));
    assert!(history(&node, "r").await[1]["closedMs"].as_u64().unwrap() > 86_000_000);
    assert!(node.acquire("r", "b").await.is(409, "lock_delay"));
    has(&node.post("/locks/r/open", Value::Null).await.body, &json!({"opened": true, "already": null}));
    assert_eq!(node.acquire("r", "b").await.status, 200);
}
