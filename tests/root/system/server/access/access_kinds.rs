//! Access for calls that touch more than one resource or caller: several locks, transfers, maintenance blocks and shared locks.

use super::*;

fn rule(right: &str, prefix: &str) -> Value {
    json!([{"rights": [right], "prefix": prefix}])
}

#[tokio::test]
async fn a_wait_for_several_ends_with_the_right_on_any_of_them() {
    let node = Node::start().await;
    make(&node, "", "jobs", rule("lock", "")).await;
    node.acquire("a", "holder").await;
    let mut waiter = node.connect().await;
    let wait = json!({"clientId": "w", "resources": ["a", "hidden"], "waitTimeoutMs": 600_000});
    say_as(&mut waiter, "jobs", "POST", "/acquire", &wait).await;
    node.attached("a", 1).await;
    for path in ["/locks/a", "/locks/a/queue", "/locks/a/history"] {
        assert!(!node.get(path).await.text.contains("hidden"), "{path}");
    }
    close(&node).await;
    put(&node, "root", "roles/jobs", json!({"rules": rule("lock", "a")})).await;
    assert!(waiter.reply().await.is(403, "forbidden"));
}

#[tokio::test]
async fn a_lease_goes_only_to_a_caller_that_may_lock_all_of_it() {
    let node = Node::start().await;
    make(&node, "", "part", rule("lock", "a")).await;
    make(&node, "", "whole", rule("lock", "")).await;
    close(&node).await;
    let post =
        async |caller: &str, path: &str, body| call_as(node.address, caller, "POST", path, &body).await;
    let grant = post("root", "/acquire", json!({"clientId": "x", "resources": ["a", "b"]})).await;
    let to = |caller: &str| json!({"leaseId": grant.body["leaseId"], "toClientId": "y", "toCaller": caller});
    for caller in ["part", "nobody"] {
        assert!(post("root", "/locks/a/transfer", to(caller)).await.is(403, "forbidden"), "{caller}");
    }
    let new = post("root", "/locks/a/transfer", to("whole")).await;
    let proof = json!({"clientId": "y", "fencingToken": new.body["fencingToken"]});
    assert!(post("root", "/locks/b/release", proof.clone()).await.is(409, "not_holder"));
    assert_eq!(post("whole", "/locks/b/release", proof).await.status, 200);
}

#[tokio::test]
async fn a_caller_learns_only_of_closures_that_touch_what_it_may_read() {
    let node = Node::start().await;
    for right in ["read", "force"] {
        make(&node, "", right, rule(right, "a/")).await;
    }
    for (id, prefix) in [("0", "hidden/"), ("1", ""), ("2", "a/inner")] {
        node.call("PUT", &format!("/closures/{id}"), json!({"prefix": prefix, "reason": "x"})).await;
    }
    close(&node).await;
    let call = async |caller: &str, method: &str, path: &str| {
        call_as(node.address, caller, method, path, &Value::Null).await
    };
    let mut stream = node.connect().await;
    say_as(&mut stream, "read", "GET", "/events?prefix=a%2F&after=0", &Value::Null).await;
    for response in [stream.read_until("a/inner").await, call("read", "GET", "/closures").await.text] {
        assert!(response.matches(r#""prefix""#).count() == 2 && !response.contains("hidden"), "{response}");
    }
    assert_eq!(call("force", "GET", "/closures").await.body["closures"], json!([]));
    for (id, status) in [(0, 403), (1, 403), (2, 200), (2, 200)] {
        let reply = call("force", "DELETE", &format!("/closures/{id}")).await;
        assert!(reply.status == status && !reply.text.contains("hidden"), "{id}: {}", reply.text);
    }
}

#[tokio::test]
async fn a_holder_that_waits_for_its_end_is_not_shown_the_metadata_of_another() {
    let node = Node::start_with(HttpLimits { hold: Duration::from_millis(1), ..HttpLimits::default() }).await;
    node.post("/locks/r/acquire", json!({"clientId": "a", "mode": "shared", "metadata": "hidden"})).await;
    let own = node.post("/locks/r/acquire", json!({"clientId": "b", "mode": "shared"})).await;
    let status = node.post("/locks/r/ended", json!({"leaseId": own.body["leaseId"]})).await;
    assert!(status.body["holderCount"] == 2 && !status.text.contains("hidden"), "{}", status.text);
}

#[tokio::test]
async fn the_series_of_jobs_are_those_that_the_caller_may_read() {
    let node = Node::start().await;
    make(&node, "", "team", rule("read", "ours")).await;
    make(&node, "", "locker", rule("lock", "")).await;
    for name in ["ours", "theirs"] {
        node.post(&format!("/locks/{name}/acquire"), json!({"clientId": "w", "cron": "@daily"})).await;
    }
    close(&node).await;
    for (caller, expected) in [("root", [true, true]), ("team", [true, false]), ("locker", [false, false])] {
        let series = call_as(node.address, caller, "GET", "/metrics/jobs", &Value::Null).await.text;
        assert_eq!(["ours", "theirs"].map(|name| series.contains(name)), expected, "{caller}: {series}");
    }
}
