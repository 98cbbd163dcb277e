//! An impossible request is refused with an error that names the wrong field, and changes nothing.

use super::{ask, has};
use kunci_harness::http_node::Node;
use kunci_harness::virtual_time;
use serde_json::json;

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("r{number}")).collect()
}

#[virtual_time::test]
async fn impossible_modes_and_lists_are_refused_over_http() {
    let node = Node::start().await;
    for (body, field, says) in [
        (json!({"permits": 3, "permitsOf": 2}), "permits", "expected 1 to 2"),
        (json!({"permits": 0, "permitsOf": 2}), "permits", "expected 1 to 2"),
        (json!({"permits": 1, "permitsOf": 0}), "permitsOf", "expected 1 to 1000000"),
        (json!({"permits": 1, "permitsOf": u64::MAX}), "permitsOf", "expected 1 to 1000000"),
        (json!({"permits": 1}), "permitsOf", "missing"),
        (json!({"permitsOf": 1}), "permits", "missing"),
        (json!({"mode": "permits"}), "mode", "missing"),
        (json!({"mode": "read"}), "mode", "expected exclusive, shared or permits"),
        (json!({"mode": "€".repeat(9_000)}), "mode", "is no mode"),
        (json!({"mode": "shared", "permits": 1, "permitsOf": 2}), "mode", "no permits"),
        (json!({"resources": []}), "resources", "expected 1 to 16"),
        (json!({"resources": names(17)}), "resources", "17 resources"),
        (json!({"resources": ["a", "b", "a"]}), "resources", "twice"),
        (json!({"resources": ["a", ""]}), "resources[1]", "empty"),
        (json!({"resources": ["a", "b"], "mode": "shared"}), "mode", "exclusively"),
    ] {
        let path = if body["resources"].is_array() { "/acquire" } else { "/locks/r/acquire" };
        let refused = ask(&node, path, "a", body).await;
        has(&refused.body, &json!({"status": 400, "field": field, "applied": "no", "revision": 0}));
        assert!(refused.text.contains(says) && refused.text.len() < 400, "{}", refused.text);
    }
    assert_eq!(ask(&node, "/acquire", "a", json!({"resources": names(16)})).await.body["revision"], 16);
}

/// The test sends more such requests than the limit of malformed lines, at which a connection is closed.
#[virtual_time::test]
async fn impossible_modes_and_lists_do_not_cost_a_native_client_its_connection() {
    let node = Node::start().await;
    let mut client = node.connect().await;
    let seventeen = format!("also={}", names(16).join(","));
    let bad = ["permits=3/2", "permits=1/0", "mode=read", "mode=shared also=b", "also=a", &seventeen];
    for fields in bad.repeat(2) {
        client.send(&format!("A a 30 try {fields}\n")).await;
        let field = fields.split('=').next().unwrap();
        client.read_until(&format!("E A a code=invalid applied=no field={field} ")).await;
    }
    client.send("A a 30 try mode=exclusive\n").await;
    client.read_until("A A a token=1 ").await;
}

#[virtual_time::test]
async fn a_refused_transfer_leaves_the_lease_as_it_was() {
    let node = Node::start().await;
    let grant = node.acquire("r", "a").await;
    for (field, value, code) in [
        ("toClientId", json!(""), "invalid"),
        ("leaseDurationMs", json!(0), "out_of_policy"),
        ("leaseId", json!("A".repeat(22)), "not_holder"),
    ] {
        let mut body = json!({"leaseId": grant.body["leaseId"], "toClientId": "b"});
        body[field] = value;
        has(&node.post("/locks/r/transfer", body).await.body, &json!({"code": code, "revision": 1}));
    }
    assert_eq!(node.release("r", &grant).await.status, 200);
}

#[virtual_time::test]
async fn a_closure_needs_one_scope_an_id_of_its_own_and_room() {
    let node = Node::start().await;
    let put = async |id: &str, body| node.call("PUT", &format!("/closures/{id}"), body).await.body;
    let of = |resource: &str| json!({"resource": resource, "reason": "x"});
    for (id, body, field) in [
        ("c", json!({"reason": "x"}), "prefix"),
        ("c", json!({"resource": "r", "prefix": "r", "reason": "x"}), "prefix"),
        ("c", json!({"resource": "r", "reason": ""}), "reason"),
        ("c", json!({"resource": "r", "reason": "x", "forMs": 0}), "forMs"),
        ("c", json!({"resource": "r", "reason": "x", "forMs": u64::MAX}), "forMs"),
        (&"c".repeat(129), of("r"), "id"),
    ] {
        has(&put(id, body).await, &json!({"field": field, "revision": 0}));
    }
    for name in names(64) {
        assert_eq!(put(&name, of(&name)).await["closed"], true);
    }
    has(&put("more", of("r")).await, &json!({"code": "over_limit", "limit": "closures", "max": 64}));
    assert_eq!(put("r0", of("r")).await["code"], "closure_id_taken");
    assert_eq!(put("r0", of("r0")).await["closed"], true);
}
