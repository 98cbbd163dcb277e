//! Keys without an end as Patroni and Redis counters use them, and TTLs that the policy doesn't allow.

use crate::foreign::support::WholeNode;
use kunci_harness::virtual_time;
use serde_json::json;

#[virtual_time::test]
async fn a_new_cluster_takes_keys_without_an_end_up_to_its_limit() {
    let node = WholeNode::start().await;
    assert_eq!(node.get("/policy").await.body["policy"]["keysWithoutEndMax"], 10_000);
    let mut redis = node.redis().await;
    for set in ["SETNX k a", "SET k 5", "HSET k a 1", "EVAL redis.call('set','k',5) 0"] {
        redis.say(set).await;
        assert_eq!([redis.say("TTL k").await, redis.say("DEL k").await], [":-1", ":1"], "{set}");
    }
    let changed =
        node.call("PUT", "/policy", json!({ "replaces": 0, "policy": { "keysWithoutEndMax": 2 } })).await;
    assert_eq!(changed.body["policy"]["keysWithoutEndMax"], 2, "{}", changed.text);
    assert_eq!([redis.say("INCR fence").await, redis.say("TTL fence").await], [":1", ":-1"]);

    // In base64, the keys are `a/1` and `a/2`, and the prefix is `a/`.
    let put = async |key| node.call("POST", "/v3/kv/put", json!({ "key": key, "value": "dg==" })).await;
    assert_eq!([put("YS8x").await.status, put("YS8x").await.status], [200, 200]);
    assert!(put("YS8y").await.text.contains("keysWithoutEndMax"));
    for set in ["INCR other", "SETNX other a", "HSET other a 1", "RPUSH other a"] {
        assert!(redis.say(set).await.contains("keysWithoutEndMax"), "{set}");
    }
    redis.say("SET lock a PX 600000").await;
    let release = "EVAL redis.call('del','lock')return(redis.call('lpush','wake',1)) 0";
    assert_eq!([redis.say(release).await, redis.say("TTL wake").await], [":1", ":-1"]);
    let range = node.call("POST", "/v3/kv/range", json!({ "key": "YS8=", "range_end": "YTA=" })).await;
    assert_eq!(range.body["kvs"][0]["version"], "2", "{}", range.text);
    drop(redis);
}

#[virtual_time::test]
async fn a_lock_without_a_ttl_shows_no_end_and_is_forced_at_once() {
    let node = WholeNode::start().await;
    let mut redis = node.redis().await;
    redis.say("SETNX lock a").await;

    let status = node.get("/locks/lock").await.body;
    let force = json!({ "fencingToken": status["fencingToken"], "reason": "its holder is dead" });
    let forced = node.call("POST", "/locks/lock/force-release", force).await;

    // The API shows 366 days for no end.
    assert!(status["remainingMs"] == 31_622_400_000_u64 && status["metadata"].is_null(), "{status}");
    assert_eq!(forced.body["released"], true, "{}", forced.text);
    assert_eq!(redis.say("SETNX lock b").await, ":1");
    drop(redis);
}

#[virtual_time::test]
async fn an_etcd_lease_of_two_days_is_refused_and_not_shortened() {
    let node = WholeNode::start().await;
    let refused = node.call("POST", "/v3/lease/grant", json!({ "TTL": 172_800 })).await;
    assert!(refused.text.contains("found 172800 s, expected at most 86400 s"), "{}", refused.text);
    assert_eq!(node.call("POST", "/v3/lease/leases", json!({})).await.body.get("leases"), None);
    assert_eq!(node.call("POST", "/v3/lease/grant", json!({ "TTL": 86_400 })).await.body["TTL"], "86400");
}

/// Patroni moves its leader key to a new lease in this way.
#[virtual_time::test]
async fn a_nested_transaction_takes_the_branches_that_the_keys_before_it_choose() {
    let node = WholeNode::start().await;
    let put = |value| json!({ "request_put": { "key": "YQ==", "value": value } });
    let if_free = json!({ "compare": [{ "key": "YQ==", "target": "CREATE", "create_revision": 0 }], "success": [put("bWU=")] });
    let take = async |value| {
        let compare = [json!({ "key": "YQ==", "target": "VALUE", "value": value })];
        let failure = [json!({ "request_txn": if_free }), json!({ "request_range": { "key": "YQ==" } })];
        let request = json!({ "compare": compare, "success": [put(value)], "failure": failure });
        let answer = node.call("POST", "/v3/kv/txn", request).await.body;
        let (nested, range) =
            (&answer["responses"][0]["response_txn"], &answer["responses"][1]["response_range"]);
        json!([answer["succeeded"], nested["succeeded"], range["kvs"][0]["version"]])
    };
    assert_eq!(take("bWU=").await, json!([null, true, "1"]));
    assert_eq!(take("bWU=").await, json!([true, null, null]));
    assert_eq!(take("eW91").await, json!([null, null, "2"]));
}
