//! Callers, rights and quotas apply to Redis and etcd clients as to all others.

use crate::foreign::support::{Resp, WholeNode, token};
use kunci_harness::http_node::until;
use kunci_harness::virtual_time;
use serde_json::{Value, json};
use tokio::net::TcpStream;

/// The usual Redis script that deletes a key only if it has the caller's value. It has no spaces, at which commands are split.
const RELEASE: &str =
    "if(redis.call('get',KEYS[1])==ARGV[1])then\treturn\tredis.call('del',KEYS[1])else\treturn(0)end";

pub(super) fn bearer(caller: &str) -> String {
    format!("authorization: Bearer {}\r\n", token(caller).reveal())
}

pub(super) async fn put(node: &WholeNode, path: &str, body: Value) {
    let reply = node.call_with(&bearer("root"), "PUT", &format!("/access/{path}"), body).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.text);
}

/// Makes a caller with one role of its own, and its access token.
pub(super) async fn make(node: &WholeNode, caller: &str, rules: Value, limits: Value) {
    put(node, &format!("roles/{caller}"), json!({ "rules": rules })).await;
    put(node, &format!("callers/{caller}"), json!({ "roles": [caller], "limits": limits })).await;
    let token = token(caller);
    put(node, &format!("tokens/{}", token.id()), json!({"caller": caller, "sha256": token.hash().hex()}))
        .await;
}

/// Requires authentication from now on. `a` and `b` may lock `jobs/`, and `reader` may read everything.
pub(super) async fn close(node: &WholeNode) {
    make(node, "root", json!([{"rights": ["access", "audit", "monitor"], "prefix": ""}]), json!({})).await;
    make(node, "reader", json!([{"rights": ["read"], "prefix": ""}]), json!({})).await;
    for caller in ["a", "b"] {
        make(node, caller, json!([{"rights": ["lock"], "prefix": "jobs/"}]), json!({})).await;
    }
    put(node, "mode", json!({"mode": "required"})).await;
}

pub(super) async fn redis_as(node: &WholeNode, caller: &str) -> Resp<TcpStream> {
    let mut redis = node.redis().await;
    assert_eq!(redis.say(&format!("AUTH {}", token(caller).reveal())).await, "+OK");
    redis
}

#[track_caller]
fn begins(answer: &str, with: &str) {
    assert!(answer.starts_with(with), "{answer}");
}

#[virtual_time::test]
async fn a_correct_redis_login_records_no_denial_and_a_wrong_one_records_one() {
    let node = WholeNode::start().await;
    close(&node).await;
    let mut right = node.redis().await;
    begins(&node.redis().await.say("HELLO 2").await, "*");
    assert_eq!(right.say(&format!("AUTH {}", token("a").reveal())).await, "+OK");
    begins(&node.redis().await.say(&format!("HELLO 2 AUTH default {}", token("a").reveal())).await, "*");
    let mut wrong = node.redis().await;
    begins(&wrong.say(&format!("AUTH {}", token("nobody").reveal())).await, "-WRONGPASS");
    begins(&wrong.say("CLIENT SETINFO lib-name test").await, "-NOAUTH");
    assert_eq!(right.say("SET jobs/last v NX PX 600000").await, "+OK");

    let records = node.audited(&bearer("root"), json!({"kind": "granted", "resource": "jobs/last"})).await;

    assert_eq!(records.matches(r#""kind":"denied""#).count(), 1, "{records}");
    drop((right, wrong));
}

#[virtual_time::test]
async fn a_backup_is_recorded_with_its_caller() {
    let node = WholeNode::start().await;
    close(&node).await;
    make(&node, "nightly", json!([{"rights": ["backup"], "prefix": ""}]), json!({})).await;

    let request =
        format!("GET /backup HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{}\r\n", bearer("nightly"));
    begins(&node.last_words(request.as_bytes()).await, "HTTP/1.1 200");

    node.audited(&bearer("root"), json!({"kind": "backup", "caller": "nightly"})).await;
    let found = node.call_with(&bearer("root"), "GET", "/audit?kind=backup", Value::Null).await;
    assert_eq!(found.body["records"].as_array().map(Vec::len), Some(1), "{}", found.text);
}

#[virtual_time::test]
async fn a_token_that_is_not_in_force_is_told_apart_from_a_missing_one() {
    let node = WholeNode::start().await;
    close(&node).await;

    let removed = node.call_with(&bearer("nobody"), "GET", "/locks/jobs%2F1", Value::Null).await;
    let missing = node.get("/locks/jobs%2F1").await;

    assert!(
        removed.is(401, "unauthenticated") && removed.text.contains("it was removed"),
        "{}",
        removed.text
    );
    assert!(missing.is(401, "unauthenticated") && !missing.text.contains("removed"), "{}", missing.text);
    assert_eq!(missing.headers["x-content-type-options"], "nosniff");
}

#[virtual_time::test]
async fn a_role_with_too_many_rules_is_refused_without_advice_to_retry() {
    let node = WholeNode::start().await;
    let rules: Vec<_> =
        (0..65).map(|number| json!({"rights": ["lock"], "prefix": format!("{number}/")})).collect();

    let refused = node.call("PUT", "/access/roles/many", json!({ "rules": rules })).await;

    assert!(refused.is(413, "too_large") && refused.body["max"] == 64, "{}", refused.text);
    assert!(!refused.headers.contains_key("retry-after"));
}

#[virtual_time::test]
async fn a_redis_client_needs_the_right_to_lock_for_each_name() {
    let [leader, node, third] = WholeNode::three().await;
    close(&leader).await;
    let mut stranger = node.redis().await;
    begins(&stranger.say("GET jobs/1").await, "-NOAUTH");
    begins(&stranger.say(&format!("AUTH {}", token("nobody").reveal())).await, "-WRONGPASS");
    let (mut a, mut b) = (redis_as(&node, "a").await, redis_as(&node, "b").await);

    assert_eq!(a.say("SET jobs/1 v NX PX 600000").await, "+OK");

    begins(&a.say("SET other v NX PX 600000").await, "-NOPERM");
    begins(&a.say("DEL jobs/1 other").await, "-NOPERM");
    begins(&redis_as(&node, "reader").await.say("GET jobs/1").await, "-NOPERM");
    assert!(b.say("DEL jobs/1").await.contains("needs the right `force`"));
    assert_eq!(a.say("GET jobs/1").await, "v");
    for fields in [
        json!({"kind": "granted", "resource": "jobs/1", "caller": "a"}),
        json!({"kind": "denied", "outcome": "forbidden", "resource": "other", "caller": "a"}),
        json!({"kind": "denied", "outcome": "forbidden", "action": "release", "resource": "jobs/1", "caller": "b"}),
    ] {
        leader.audited(&bearer("root"), fields).await;
    }
    drop((stranger, a, b));
    tokio::join!(leader.stop(), node.stop(), third.stop());
}

#[virtual_time::test]
async fn a_session_needs_the_right_to_lock_something() {
    let node = WholeNode::start().await;
    close(&node).await;
    for (headers, is_granted) in [(bearer("a"), true), (bearer("reader"), false), (String::new(), false)] {
        let reply = node.call_with(&headers, "POST", "/v3/lease/grant", json!({"TTL": 30})).await;
        assert_eq!(reply.status == 200, is_granted, "{}", reply.text);
    }
}

#[virtual_time::test]
async fn quotas_refuse_new_keys_and_polls_and_never_an_extension_or_a_release() {
    let node = WholeNode::start().await;
    close(&node).await;
    let rules = json!([{"rights": ["lock"], "prefix": ""}]);
    make(&node, "few", rules.clone(), json!({"leasesMax": 1})).await;
    make(&node, "slow", rules, json!({"requestsPerSecondMax": 1})).await;
    let (mut few, mut slow) = (redis_as(&node, "few").await, redis_as(&node, "slow").await);
    assert_eq!(few.say("SET one v NX PX 600000").await, "+OK");
    assert!(few.say("SET two v NX PX 600000").await.contains("leases of the caller"));

    assert_eq!(slow.say("SET mine v NX PX 600000").await, "+OK");
    until("a poll is one too many", async || slow.say("SET one w NX PX 600000").await.contains("a second"))
        .await;

    for _ in 0..5 {
        assert_eq!(slow.say("GET mine").await, "v");
        assert_eq!(slow.say("PEXPIRE mine 600000").await, ":1");
    }
    assert_eq!(slow.say(&format!("EVAL {RELEASE} 1 mine v")).await, ":1");
}

#[virtual_time::test]
async fn ending_the_leases_of_a_removed_caller_keeps_its_counters() {
    let node = WholeNode::start().await;
    close(&node).await;
    let (mut removed, mut other) = (redis_as(&node, "a").await, redis_as(&node, "b").await);
    // More counters than one search returns.
    for number in 0..300 {
        assert_eq!(removed.say(&format!("INCR jobs/counter-{number}")).await, ":1");
    }
    assert_eq!(removed.say("SET jobs/lock a PX 600000").await, "+OK");

    let reply = node
        .call_with(&bearer("root"), "DELETE", "/access/callers/a?endLeases=true&now=true", Value::Null)
        .await;

    assert_eq!(reply.status, 200, "{}", reply.text);
    assert_eq!([other.say("INCR jobs/counter-0").await, other.say("GET jobs/lock").await], [":2", "$-1"]);
}

#[virtual_time::test]
async fn the_locks_of_a_removed_caller_pass_on_only_when_they_have_run_out() {
    let node = WholeNode::start().await;
    close(&node).await;
    let began = tokio::time::Instant::now();
    assert_eq!(redis_as(&node, "a").await.say("SET jobs/key a PX 3000").await, "+OK");
    let lease = json!({"clientId": "w", "leaseDurationMs": 5_000});
    assert_eq!(node.call_with(&bearer("a"), "POST", "/locks/jobs%2Flease/acquire", lease).await.status, 200);

    let reply =
        node.call_with(&bearer("root"), "DELETE", "/access/callers/a?endLeases=true", Value::Null).await;

    assert!(reply.status == 200 && began.elapsed().as_secs() >= 5, "{}", reply.text);
    let mut other = redis_as(&node, "b").await;
    for name in ["jobs/key", "jobs/lease"] {
        assert_eq!(other.say(&format!("SET {name} b NX PX 1000")).await, "+OK");
    }
}

#[virtual_time::test]
async fn a_wait_ends_with_its_right() {
    let node = WholeNode::start().await;
    close(&node).await;
    let mut a = redis_as(&node, "a").await;
    a.send("BLPOP jobs/signal 0").await;
    let metrics = async || node.call_with(&bearer("root"), "GET", "/metrics", Value::Null).await.text;
    until("it waits", async || metrics().await.contains("\nkunci_key_watches 1\n")).await;

    put(&node, "roles/a", json!({"rules": []})).await;

    let answer = a.answer().await;
    assert!(answer.starts_with("-NOPERM "), "{answer}");
}

#[virtual_time::test]
async fn a_sessions_secret_replaces_no_right() {
    const SECRET: &str = "mC1uJ0x9Rk2fVq7sYp3LeA";
    let node = WholeNode::start().await;
    close(&node).await;
    make(&node, "on-call", json!([{"rights": ["force"], "prefix": ""}]), json!({})).await;
    let post = async |caller: &str, path: &str, body: Value| {
        node.call_with(&bearer(caller), "POST", path, body).await
    };
    let begin = json!({"secret": SECRET, "clientId": "w", "ttlMs": 60_000, "guard": SECRET});
    assert!(post("reader", "/sessions", begin.clone()).await.is(403, "forbidden"));
    let begun = post("a", "/sessions", begin).await;
    let id = begun.body["sessionId"].as_str().unwrap();
    let (keep, force) = (format!("/sessions/{id}/keep"), format!("/sessions/{id}/force-end"));
    let in_session = json!({"clientId": "w", "sessionId": id, "sessionSecret": SECRET});
    assert_eq!(post("a", "/locks/jobs%2F1/acquire", in_session.clone()).await.status, 200);

    assert!(post("a", "/locks/other/acquire", in_session).await.is(403, "forbidden"));
    assert!(post("reader", &keep, json!({"secret": SECRET})).await.is(403, "forbidden"));
    assert!(post("reader", "/guards/end", json!({"guard": SECRET})).await.is(403, "forbidden"));
    assert!(post("b", &force, json!({"reason": "why", "now": true})).await.is(403, "forbidden"));
    assert!(node.call_with(&bearer("b"), "GET", "/sessions", Value::Null).await.is(403, "forbidden"));

    assert_eq!(post("a", &keep, json!({"secret": SECRET})).await.status, 200);
    let listed = node.call_with(&bearer("reader"), "GET", "/sessions", Value::Null).await;
    assert!(listed.text.contains(id) && !listed.text.contains(SECRET), "{}", listed.text);
    assert_eq!(post("on-call", &force, json!({"reason": "why", "now": true})).await.status, 200);
}
