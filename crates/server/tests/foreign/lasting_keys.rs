//! Keys without an end as Patroni and Redis counters use them, and TTLs that the policy doesn't allow.

use crate::foreign::support::WholeNode;
use kunci_harness::virtual_time;
use serde_json::json;

#[virtual_time::test]
async fn a_new_cluster_takes_keys_without_an_end_up_to_its_limit() {
    let node = WholeNode::start().await;
    assert_eq!(node.get("/policy").await.body["policy"]["keysWithoutEndMax"], 10_000);
    let mut redis = node.redis().await;
    for (set, is_endless) in
        [("SET k 5", false), ("HSET k a 1", true), ("EVAL redis.call('set','k',5) 0", true)]
    {
        redis.say(set).await;
        assert_eq!(
            (redis.say("TTL k").await == ":-1", redis.say("DEL k").await.as_str()),
            (is_endless, ":1"),
            "{set}"
        );
    }
    let mut after_script = node.redis().await;
    for command in ["MULTI", "EVAL return(1) 0", "SET lock 5", "EXEC"] {
        after_script.say(command).await;
    }
    assert!(redis.say("TTL lock").await.starts_with(":86"), "only a script's own numbers have no end");
    let changed =
        node.call("PUT", "/policy", json!({ "replaces": 0, "policy": { "keysWithoutEndMax": 2 } })).await;
    assert_eq!(changed.body["policy"]["keysWithoutEndMax"], 2, "{}", changed.text);
    assert_eq!([redis.say("INCR fence").await, redis.say("TTL fence").await], [":1", ":-1"]);

    // In base64, the keys are `a/1` and `a/2`, and the prefix is `a/`.
    let put = async |key| node.call("POST", "/v3/kv/put", json!({ "key": key, "value": "dg==" })).await;
    assert_eq!([put("YS8x").await.status, put("YS8x").await.status], [200, 200]);
    assert!(put("YS8y").await.text.contains("keysWithoutEndMax"));
    assert!(redis.say("INCR other").await.contains("keysWithoutEndMax"));
    let range = node.call("POST", "/v3/kv/range", json!({ "key": "YS8=", "range_end": "YTA=" })).await;
    assert_eq!(range.body["kvs"][0]["version"], "2", "{}", range.text);
    drop((redis, after_script));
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
