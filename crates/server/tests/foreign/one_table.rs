//! A key of a Redis or etcd client can be read, waited for, force-released and audited like a lease.

use crate::foreign::support::WholeNode;
use kunci_harness::http_node::{connect, until};
use kunci_harness::virtual_time;
use serde_json::{Value, json};

#[virtual_time::test]
async fn a_native_waiter_gets_the_lock_of_a_redis_client_by_hand_off_with_a_larger_token() {
    let node = WholeNode::start().await;
    let mut redis = node.redis().await;
    assert_eq!(redis.say("SET job v NX PX 600000").await, "+OK");
    let token: u64 = redis.say("KUNCI.TOKEN job v").await[1..].parse().unwrap();
    let mut native = connect(node.address).await;
    native.send("A job 30 60 owner=native #1\n").await;
    until("it waits", async || node.get("/locks/job").await.body["queueLength"] == 1).await;

    // A polling client's `SET NX` comes right after the delete, and still loses to the native waiter.
    redis.send("DEL job").await;
    redis.send("SET job w NX PX 600000").await;

    assert_eq!([redis.answer().await, redis.answer().await], [":1", "$-1"]);
    assert!(native.read_until("#1\n").await.starts_with("A A job "));
    let status = node.get("/locks/job").await.body;
    assert_eq!((&status["holder"], &status["key"]), (&json!("native"), &Value::Null));
    assert!(status["fencingToken"].as_u64().unwrap() > token);
    assert_eq!(redis.say("GET job").await, "kunci:native");
}

#[virtual_time::test]
async fn a_release_with_a_message_counts_as_a_release() {
    let node = WholeNode::start().await;
    let mut redis = node.redis().await;
    assert_eq!(redis.say("SET job a PX 600000").await, "+OK");
    assert_eq!(redis.say("EVAL redis.call('del','job')redis.call('publish','free',0) 0").await, "$-1");
    assert!(node.get("/metrics").await.text.contains("\"redis\",op=\"release\",outcome=\"done\"} 1\n"));
}

#[virtual_time::test]
async fn a_conflict_between_redis_clients_counts_as_no_lost_renewal() {
    let node = WholeNode::start().await;
    let (mut one, mut other) = (node.redis().await, node.redis().await);
    assert_eq!(one.say("HINCRBY readers one 1").await, ":1");

    one.send("HINCRBY readers one 1").await;
    other.send("HINCRBY readers other 1").await;

    assert_eq!([one.answer().await, other.answer().await], [":2", ":1"]);
    let metrics = node.get("/metrics").await.text;
    assert!(metrics.contains("\"redis\",op=\"renew\",outcome=\"refused\"} 1\n"), "{metrics}");
    assert!(!metrics.contains("\"redis\",op=\"renew\",outcome=\"lost\"} 1\n"), "{metrics}");
}

#[virtual_time::test]
async fn a_key_is_shown_forced_and_audited_and_its_value_never() {
    let node = WholeNode::start().await;
    let mut redis = node.redis().await;
    assert_eq!(redis.say("SET job s3cret NX PX 600000").await, "+OK");
    assert_eq!(redis.say("PEXPIRE job 500000").await, ":1");
    let (status, list, metrics) =
        (node.get("/locks/job").await, node.get("/locks").await, node.get("/metrics").await);
    let token = status.body["fencingToken"].clone();
    assert_eq!((&status.body["key"], &list.body["locks"][0]["key"]), (&json!(true), &json!(true)));
    assert!(metrics.text.contains("\nkunci_keys 1\n") && metrics.text.contains("\nkunci_leases 1\n"));
    for counted in ["op=\"acquire\",outcome=\"granted\"} 1\n", "op=\"renew\",outcome=\"done\"} 1\n"] {
        assert!(
            metrics.text.contains(&format!("kunci_requests_total{{protocol=\"redis\",{counted}")),
            "{counted}"
        );
    }

    let forced = node
        .call(
            "POST",
            "/locks/job/force-release",
            json!({"fencingToken": token, "reason": "stuck", "now": true}),
        )
        .await;

    assert_eq!(forced.body["holder"], status.body["holder"]);
    assert_eq!(redis.say("GET job").await, "$-1");
    let history = node.get("/locks/job/history").await;
    let events = history.body["events"].as_array().unwrap();
    assert_eq!(
        events.iter().map(|event| event["kind"].as_str().unwrap()).collect::<Vec<_>>(),
        ["granted", "changed", "forced"]
    );
    assert!(events.iter().all(|event| event["key"] == true && event["fencingToken"] == token));
    node.audited("", json!({"kind": "granted", "key": true, "fencingToken": token})).await;
    let audit = node.audited("", json!({"kind": "forced", "key": true, "reason": "stuck"})).await;
    for text in [status.text, list.text, metrics.text, forced.text, history.text, audit] {
        assert!(!text.contains("s3cret") && !text.contains("czNjcmV0"), "{text}");
    }
}

#[virtual_time::test]
async fn a_thousand_polls_of_a_held_lock_add_no_log_entry() {
    let node = WholeNode::start().await;
    let (mut holder, mut poller) = (node.redis().await, node.redis().await);
    assert_eq!(holder.say("SET job v NX PX 600000").await, "+OK");
    let replica = node.replica().await;
    let (before, began) = (replica.status(), tokio::time::Instant::now());

    for _ in 0..1_000 {
        assert_eq!(poller.say("SET job w NX PX 600000").await, "$-1");
    }

    // While anything is held, the leader commits its time once a second, and a few times more on a slow disk.
    let (after, ticks) = (replica.status(), 10 * began.elapsed().as_secs() + 10);
    assert!(after.applied_index.get() - before.applied_index.get() <= ticks, "{before:?} {after:?}");
    assert_eq!(after.revision, before.revision);
}

#[virtual_time::test]
async fn a_forced_key_is_not_extended_and_stays_until_its_client_deletes_it() {
    let node = WholeNode::start().await;
    let mut redis = node.redis().await;
    assert_eq!(redis.say("SET job a NX PX 60000").await, "+OK");
    let token = node.get("/locks/job").await.body["fencingToken"].clone();
    let force = json!({"fencingToken": token, "reason": "stuck", "waitTimeoutMs": 0});

    assert_eq!(node.call("POST", "/locks/job/force-release", force).await.status, 202);

    let extended = redis.say("PEXPIRE job 600000").await;
    assert!(extended.starts_with("-ERR") && extended.contains("forced"), "{extended}");
    assert_eq!(redis.say("SET job b NX PX 60000").await, "$-1");
    assert_eq!([redis.say("DEL job").await, redis.say("SET job b NX PX 60000").await], [":1", "+OK"]);
}
