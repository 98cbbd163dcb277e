//! Tests guarantee S10, that a call is executed only if the rules allow it to its caller. It uses real sockets and real replicas,
//! every call of every protocol, and every node.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

mod access_kinds;

use crate::helpers::NOBODY;
use kunci_api::wire::AccessToken;
use kunci_harness::http_node::cluster::three;
use kunci_harness::http_node::{Connection, Node, Reply, connect, request, until};
use kunci_harness::tempdir;
use kunci_server::ProofSettings;
use kunci_server::http::{HttpLimits, openapi_json};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// In place of a right: the call needs no credentials.
const PUBLIC: &str = "";
/// In place of a right: any authenticated caller may make the call.
const ANY: &str = "any";
/// In place of a right: the call needs both of these, so no caller with one right may make it.
const JOIN: &str = "cluster access";

/// Every HTTP call, with a valid body and the right that it needs. `R` stands for a resource.
fn calls() -> Vec<(&'static str, &'static str, Value, &'static str)> {
    let lease = || json!({"leaseId": "A".repeat(22)});
    let secret = || json!({"secret": "A".repeat(22)});
    let sha256 = "ab".repeat(32);
    let mut all = vec![
        ("POST", "/locks/R/acquire", json!({"clientId": "x"}), "lock"),
        ("POST", "/acquire", json!({"clientId": "x", "resources": ["S", "T"]}), "lock"),
        ("POST", "/locks/R/transfer", json!({"leaseId": "A".repeat(22), "toClientId": "x"}), "lock"),
        ("POST", "/locks/R/renew", lease(), "lock"),
        ("POST", "/locks/R/release", lease(), "lock"),
        ("DELETE", "/locks/R", lease(), "lock"),
        ("POST", "/locks/R/cancel", json!({"clientId": "x", "requestId": "y"}), "lock"),
        ("POST", "/locks/R/ended", lease(), "lock"),
        ("POST", "/leases/renew", json!({"leases": [{"resource": "R", "leaseId": "A".repeat(22)}]}), "lock"),
        ("POST", "/fencing-rejections", json!({"resource": "R", "token": 1, "current": 2}), "lock"),
        ("POST", "/sessions", json!({"secret": "A".repeat(22), "clientId": "x"}), "lock"),
        ("POST", "/sessions/7/keep", secret(), "lock"),
        ("POST", "/sessions/7/leases", secret(), "lock"),
        ("POST", "/sessions/7/end", secret(), "lock"),
        ("POST", "/guards/end", json!({"guard": "A".repeat(22)}), "lock"),
        ("POST", "/sessions/7/force-end", json!({"reason": "x"}), "force"),
        ("GET", "/sessions", Value::Null, "read"),
        ("GET", "/sessions/7", Value::Null, "read"),
        ("GET", "/locks/R", Value::Null, "read"),
        ("GET", "/locks/R/queue", Value::Null, "read"),
        ("GET", "/locks/R/history", Value::Null, "read"),
        ("GET", "/locks?prefix=R", Value::Null, "read"),
        ("GET", "/events?prefix=R", Value::Null, "read"),
        ("GET", "/jobs?prefix=R", Value::Null, "read"),
        ("GET", "/metrics/jobs", Value::Null, ANY),
        ("GET", "/jobs/R", Value::Null, "read"),
        ("DELETE", "/jobs/R", Value::Null, "force"),
        ("GET", "/hot", Value::Null, "read"),
        ("GET", "/expiring", Value::Null, "read"),
        ("POST", "/locks/R/force-release", json!({"fencingToken": 1, "reason": "x"}), "force"),
        ("POST", "/locks/R/open", Value::Null, "force"),
        ("PUT", "/closures/c", json!({"prefix": "S", "reason": "x"}), "force"),
        ("DELETE", "/closures/c", Value::Null, "force"),
        ("GET", "/closures", Value::Null, ANY),
        ("GET", "/audit?resource=R", Value::Null, "audit"),
        ("GET", "/audit/scan?resource=R", Value::Null, "audit"),
        ("GET", "/policy", Value::Null, ANY),
        ("PUT", "/policy", json!({"replaces": 7, "policy": {}}), "policy"),
        ("GET", "/access", Value::Null, "access"),
        ("POST", "/access/apply", json!({"replaces": 0}), "access"),
        ("PUT", "/access/mode", json!({"mode": "required"}), "access"),
        ("PUT", "/access/callers/new", json!({}), "access"),
        ("DELETE", "/access/callers/new", Value::Null, "access"),
        ("PUT", "/access/roles/new", json!({"rules": []}), "access"),
        ("DELETE", "/access/roles/new", Value::Null, "access"),
        ("PUT", "/access/tokens/0123456789abcdef", json!({"caller": "nobody", "sha256": sha256}), "access"),
        ("DELETE", "/access/tokens/0123456789abcdef", Value::Null, "access"),
        ("GET", "/access/check?caller=somebody&right=lock", Value::Null, "access"),
        ("GET", "/whoami", Value::Null, ANY),
        ("GET", "/cells/addresses", Value::Null, ANY),
        ("POST", "/login", Value::Null, ANY),
        ("POST", "/logout", Value::Null, ANY),
    ];
    all.extend(calls_about_nodes());
    all
}

fn calls_about_nodes() -> Vec<(&'static str, &'static str, Value, &'static str)> {
    vec![
        ("GET", "/cluster", Value::Null, "monitor"),
        ("GET", "/metrics", Value::Null, "monitor"),
        ("POST", "/cluster/add", json!({"peer": NOBODY.to_string()}), "cluster"),
        ("POST", "/cluster/replace", json!({"nodeId": 99, "peer": NOBODY.to_string()}), "cluster"),
        ("POST", "/cluster/remove", json!({"nodeId": 99}), "cluster"),
        ("POST", "/cluster/transfer", json!({"to": 99}), "cluster"),
        ("POST", "/cluster/raise-level", json!({"featureLevel": 1}), "cluster"),
        ("POST", "/cluster/token-floor", json!({"above": 0}), "cluster"),
        ("POST", "/cluster/import/arrivals", json!({"system": "redis", "prefixes": []}), "cluster"),
        ("POST", "/cluster/import", json!({"system": "redis", "prefixes": [], "step": "check"}), "cluster"),
        ("GET", "/cells", Value::Null, "monitor"),
        ("POST", "/cells/move", json!({"namespace": "n", "to": "eu"}), "cluster"),
        ("POST", "/cells/preview", json!({"namespace": "n", "to": "eu"}), "cluster"),
        ("POST", "/cells/remove", json!({"name": "eu"}), "cluster"),
        ("POST", "/cells/abort", json!({"namespace": "n"}), "cluster"),
        ("GET", "/cells/candidate", Value::Null, JOIN),
        ("POST", "/cells/add", json!({"name": "eu", "candidate": "AA"}), JOIN),
        ("POST", "/cells/join", json!({"invitation": "AA"}), JOIN),
        ("GET", "/backup", Value::Null, "backup"),
        ("POST", "/cluster/init", json!({}), PUBLIC),
        ("GET", "/livez", Value::Null, PUBLIC),
        ("GET", "/readyz", Value::Null, PUBLIC),
        ("GET", "/openapi.json", Value::Null, PUBLIC),
    ]
}

const RIGHTS: [&str; 9] =
    ["lock", "read", "force", "audit", "policy", "access", "cluster", "monitor", "backup"];
/// The rights that a rule can limit to certain resources.
const OF_RESOURCES: [&str; 4] = ["lock", "read", "force", "audit"];

/// The access token of a caller: the same each time, so that tests needn't hand it around.
fn token(caller: &str) -> AccessToken {
    let mut random = [7; 40];
    for (byte, letter) in random.iter_mut().zip(caller.bytes()) {
        *byte = letter;
    }
    AccessToken::new(&random)
}

fn is_stream(path: &str) -> bool {
    path.starts_with("/events") || path == "/backup"
}

async fn call_as(at: SocketAddr, caller: &str, method: &str, path: &str, body: &Value) -> Reply {
    let mut connection = connect(at).await;
    say_as(&mut connection, caller, method, path, body).await;
    if is_stream(path) {
        // A stream doesn't end, so only its status and headers are read.
        let (status, headers) = connection.head().await.unwrap();
        return Reply { status, headers, body: Value::Null, text: String::new() };
    }
    connection.reply().await
}

async fn say_as(connection: &mut Connection, caller: &str, method: &str, path: &str, body: &Value) {
    let mut text = request(method, path, body);
    if !caller.is_empty() {
        let line = format!("host: localhost\r\nauthorization: Bearer {}\r\n", token(caller).reveal());
        text = text.replacen("host: localhost\r\n", &line, 1);
    }
    connection.send(&text).await;
}

/// Makes a caller with one role of its own, and its access token.
async fn make(node: &Node, by: &str, caller: &str, rules: Value) {
    put(node, by, &format!("roles/{caller}"), json!({ "rules": rules })).await;
    put(node, by, &format!("callers/{caller}"), json!({ "roles": [caller] })).await;
    put_token(node, by, caller).await;
}

async fn put_token(node: &Node, by: &str, caller: &str) {
    let token = token(caller);
    let body = json!({"caller": caller, "sha256": token.hash().hex()});
    put(node, by, &format!("tokens/{}", token.id()), body).await;
}

async fn put(node: &Node, by: &str, path: &str, body: Value) {
    let reply = call_as(node.address, by, "PUT", &format!("/access/{path}"), &body).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.text);
}

/// Creates the administrator `root`, and then requires access tokens.
async fn close(node: &Node) {
    make(node, "", "root", json!([{"rights": RIGHTS, "prefix": ""}])).await;
    put(node, "root", "mode", json!({"mode": "required"})).await;
}

#[test]
fn the_table_here_has_every_call_of_the_openapi_document() {
    let document: Value = serde_json::from_str(openapi_json()).unwrap();
    let paths = document["paths"].as_object().unwrap();
    let documented = paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().unwrap().keys();
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    let shape = |path: &str| {
        let path = path.split('?').next().unwrap().replace("/R", "/{resource}");
        let path = path.replace("sessions/7", "sessions/{sessionId}");
        let path = path.replace("callers/new", "callers/{caller}").replace("roles/new", "roles/{role}");
        path.replace("tokens/0123456789abcdef", "tokens/{id}").replace("closures/c", "closures/{id}")
    };
    let here: BTreeSet<String> =
        calls().iter().map(|(method, path, ..)| format!("{method} {}", shape(path))).collect();
    assert_eq!(documented.collect::<BTreeSet<String>>(), here);
}

/// Without credentials, with each right alone, and with each right for other resources, through each node and under two
/// leaders: a call goes on only with the right that it needs.
#[tokio::test]
async fn every_call_needs_its_right_and_no_other() {
    let nodes = three().await;
    for right in RIGHTS {
        make(&nodes[0], "", right, json!([{"rights": [right], "prefix": ""}])).await;
    }
    for right in OF_RESOURCES {
        let rules = json!([{"rights": [right], "prefix": "other/"}, {"rights": [right], "resource": "S"}]);
        make(&nodes[0], "", &format!("other-{right}"), rules).await;
    }
    close(&nodes[0]).await;
    for node in &nodes {
        walk_calls(node).await;
    }
    let moved = call_as(nodes[0].address, "root", "POST", "/cluster/transfer", &json!({})).await;
    assert_eq!(moved.status, 200, "{}", moved.text);
    for node in &nodes {
        walk_calls(node).await;
    }
}

async fn walk_calls(node: &Node) {
    for (method, path, body, needed) in calls() {
        let asked = async |caller: &str| call_as(node.address, caller, method, path, &body).await;
        let without = asked("").await;
        assert_eq!(without.status == 401, needed != PUBLIC, "{method} {path}: {}", without.text);
        let tells_nothing = without.text.is_empty() || without.body["revision"] == 0;
        assert!(needed == PUBLIC || tells_nothing, "{}", without.text);
        if needed == PUBLIC {
            continue;
        }
        // Try the callers with rights on other resources first, while the maintenance block that a call deletes still exists.
        for right in OF_RESOURCES.iter().filter(|_| needed != ANY) {
            let reply = asked(&format!("other-{right}")).await;
            let of_one = &reply.body["results"][0]["problem"]["code"];
            let is_refused = reply.status == 403 || of_one == "forbidden";
            // A session has no name, so its holder's right on any resource is enough.
            let is_of_session = path.starts_with("/sessions") || path.starts_with("/guards");
            let is_allowed = is_of_session && (needed, *right) == ("lock", "lock");
            assert_eq!(is_refused, !is_allowed, "{method} {path} with {right} for others: {}", reply.text);
        }
        for right in RIGHTS {
            let reply = asked(right).await;
            let is_allowed = needed == ANY || needed == right;
            let of_one = &reply.body["results"][0]["problem"];
            let is_refused = matches!(reply.status, 401 | 403) || of_one["code"] == "forbidden";
            assert_eq!(
                is_refused, !is_allowed,
                "{method} {path} with {right}: {} {}",
                reply.status, reply.text
            );
            if is_refused && of_one.is_null() && !is_stream(path) {
                let missing = needed.split(' ').find(|one| *one != right);
                assert!(
                    reply.is(403, "forbidden") && reply.body["right"].as_str() == missing,
                    "{}",
                    reply.text
                );
            }
        }
    }
}

#[tokio::test]
async fn a_reader_of_one_prefix_is_told_nothing_of_another() {
    let node = Node::start().await;
    make(&node, "", "jobs", json!([{"rights": ["read"], "prefix": "a/"}])).await;
    close(&node).await;
    let read = async |path: &str| call_as(node.address, "jobs", "GET", path, &Value::Null).await;
    let while_free = read("/locks/hidden").await;
    let mut stream = node.connect().await;
    say_as(&mut stream, "jobs", "GET", "/events?prefix=a%2F", &Value::Null).await;
    stream.read_until("id: ").await;
    for (resource, owner) in [("a", "hidden"), ("hidden", "hidden"), ("a%2F1", "visible")] {
        let path = format!("/locks/{resource}/acquire");
        assert_eq!(
            call_as(node.address, "root", "POST", &path, &json!({"clientId": owner})).await.status,
            200
        );
    }

    let mut responses = vec![stream.read_until("visible").await];
    for path in ["/locks?prefix=a%2F", "/locks?prefix=a%2F&after=0", "/locks/a%2F1/history"] {
        responses.push(read(path).await.text);
    }
    assert!(
        responses.iter().all(|text| text.contains("visible") && !text.contains("hidden")),
        "{responses:?}"
    );
    let mut while_held = read("/locks/hidden").await;
    while_held.body["revision"] = while_free.body["revision"].clone();
    assert_eq!((while_held.status, while_held.body), (403, while_free.body));
}

#[tokio::test]
async fn neither_the_answer_nor_its_time_tells_whether_the_id_of_an_access_token_exists() {
    let node = Node::start().await;
    make(&node, "", "known-id", json!([])).await;
    close(&node).await;
    // The first eight letters of a name make its token's id.
    let shown = ["known-id, wrong secret", "other-id, wrong secret"];
    assert_eq!(token(shown[0]).id(), token("known-id").id());
    let (mut answers, mut fastest) = (BTreeSet::new(), [Duration::MAX; 2]);
    for turn in 0..400 {
        let began = Instant::now();
        let reply = call_as(node.address, shown[turn % 2], "GET", "/whoami", &Value::Null).await;
        fastest[turn % 2] = fastest[turn % 2].min(began.elapsed());
        answers.insert((reply.status, reply.text));
    }
    assert_eq!(answers.iter().map(|(status, _)| *status).collect::<Vec<_>>(), [401]);
    assert!(fastest[0] < 2 * fastest[1] && fastest[1] < 2 * fastest[0], "{fastest:?}");
}

/// The lines of the native protocol, at the leader: the same rights.
#[tokio::test]
async fn every_native_request_needs_its_right_and_a_new_hello_changes_the_caller() {
    let node = Node::start().await;
    for right in ["lock", "read"] {
        make(&node, "", right, json!([{"rights": [right], "prefix": "a/"}])).await;
    }
    close(&node).await;
    let mut client = node.connect().await;
    let lease = "A".repeat(22);
    let lines = [
        ("A a/1 30 try".to_owned(), "lock"),
        (format!("N a/1 {lease}"), "lock"),
        (format!("R a/1 {lease}"), "lock"),
        (format!("X a/1 {lease} owner=x"), "lock"),
        ("A a/0 30 try also=a/1".to_owned(), "lock"),
        ("C a/1 req".to_owned(), "lock"),
        ("Q a/1".to_owned(), "read"),
    ];
    client.send("H 2\nP\n").await;
    let welcome = client.read_until("P P").await;
    assert!(welcome.starts_with("W H") && !welcome.contains("caller="), "{welcome}");
    for (line, _) in &lines {
        client.send(&format!("{line}\n")).await;
        let refused = client.read_until("\n").await;
        assert!(refused.contains("code=unauthenticated applied=no"), "{line}: {refused}");
    }
    for right in ["lock", "read"] {
        client.send(&format!("H 2 token={}\n", token(right).reveal())).await;
        let welcome = client.read_until("\n").await;
        assert!(welcome.contains(&format!("caller={right}")), "{welcome}");
        for (line, needed) in &lines {
            client.send(&format!("{line}\n")).await;
            let answer = client.read_until("\n").await;
            assert_eq!(answer.contains("code=forbidden"), right != *needed, "{line} with {right}: {answer}");
            client.send(&format!("{}\n", line.replace("a/1", "b"))).await;
            let answer = client.read_until("\n").await;
            assert!(
                answer.contains("code=forbidden") && answer.contains(&format!("right={needed}")),
                "{answer}"
            );
        }
    }
    client.send("H 2 token=wrong\n").await;
    let refused = client.read_until("\n").await;
    assert!(refused.starts_with("E H code=unauthenticated"), "{refused}");
}

/// After a change of the rules, no node allows or refuses a call by the old rules, however far its log lags.
#[tokio::test]
async fn an_access_change_applies_at_once_on_every_node_and_after_a_leader_change() {
    let nodes = three().await;
    make(&nodes[0], "", "jobs", json!([{"rights": ["read"], "prefix": ""}])).await;
    close(&nodes[0]).await;
    let id = token("jobs").id();
    for round in 0..12 {
        let by = &nodes[round % 3];
        let gone = call_as(by.address, "root", "DELETE", &format!("/access/tokens/{id}"), &Value::Null).await;
        assert_eq!(gone.status, 200, "{}", gone.text);
        for node in &nodes {
            let refused = call_as(node.address, "jobs", "GET", "/locks/a", &Value::Null).await;
            assert!(refused.is(401, "unauthenticated"), "{}", refused.text);
        }
        if round % 4 == 3 {
            let moved = call_as(by.address, "root", "POST", "/cluster/transfer", &json!({})).await;
            assert_eq!(moved.status, 200, "{}", moved.text);
        }
        put_token(by, "root", "jobs").await;
        for node in &nodes {
            let allowed = call_as(node.address, "jobs", "GET", "/locks/a", &Value::Null).await;
            assert_eq!(allowed.status, 200, "{}", allowed.text);
        }
    }
}

#[tokio::test]
async fn waits_streams_and_connections_end_within_a_second_of_losing_their_right() {
    let nodes = three().await;
    let all = json!([{"rights": ["lock", "read"], "prefix": ""}]);
    make(&nodes[0], "", "jobs", all.clone()).await;
    close(&nodes[0]).await;
    call_as(
        nodes[0].address,
        "root",
        "POST",
        "/locks/a/acquire",
        &json!({"clientId": "holder", "leaseDurationMs": 600_000}),
    )
    .await;
    let wait = json!({"clientId": "waiter", "requestId": "w", "waitTimeoutMs": 600_000});
    let mut waiter = nodes[1].connect().await;
    say_as(&mut waiter, "jobs", "POST", "/locks/a/acquire", &wait).await;
    let mut stream = nodes[2].connect().await;
    say_as(&mut stream, "jobs", "GET", "/events", &Value::Null).await;
    stream.read_until("id: ").await;
    let mut native = nodes[0].connect().await;
    native.send(&format!("H 2 token={}\nA a 30 0 req=n\n", token("jobs").reveal())).await;
    native.read_until("caller=jobs").await;
    until("both wait", async || {
        let queue = call_as(nodes[0].address, "root", "GET", "/locks/a/queue", &Value::Null).await;
        queue.body["waiters"].as_array().is_some_and(|waiters| waiters.len() == 2)
    })
    .await;

    // The role loses its rules; then the token goes.
    put(&nodes[0], "root", "roles/jobs", json!({"rules": []})).await;
    let ended = waiter.reply().await;
    assert!(ended.is(403, "forbidden") && ended.body["requestId"] == "w", "{}", ended.text);
    stream.read_until("event: forbidden").await;
    native.read_until("code=forbidden").await;

    let gone = format!("/access/tokens/{}", token("jobs").id());
    call_as(nodes[0].address, "root", "DELETE", &gone, &Value::Null).await;
    native.read_until("E ? code=unauthenticated").await;
    native.closed().await;
}

#[tokio::test]
async fn a_callers_rate_counts_every_acquire_and_read_and_nothing_that_keeps_or_ends_a_lease() {
    let node = Node::start().await;
    make(&node, "", "jobs", json!([{"rights": ["lock", "read"], "prefix": "a/"}])).await;
    put(&node, "", "callers/jobs", json!({"roles": ["jobs"], "limits": {"requestsPerSecondMax": 1}})).await;
    close(&node).await;
    let refused_of_twenty = async |line: &str| {
        let mut client = node.connect().await;
        let lines = format!("{line}\n").repeat(20);
        client.send(&format!("H 2 token={}\n{lines}", token("jobs").reveal())).await;
        let mut answers = String::new();
        while answers.matches('\n').count() < 21 {
            answers += &client.read_until("\n").await;
        }
        answers.matches("code=rate_limited").count()
    };
    for line in ["A a/1 30 try", "Q a/1", "A forbidden 30 try", "Q forbidden"] {
        assert!(refused_of_twenty(line).await >= 15, "{line}");
    }
    let lease = "A".repeat(22);
    for line in
        [&format!("N a/1 {lease}"), &format!("R a/1 {lease}"), &format!("X a/1 {lease} owner=x"), "C a/1 req"]
    {
        assert_eq!(refused_of_twenty(line).await, 0, "{line}");
    }
    until("HTTP refuses too", async || {
        let reply = call_as(node.address, "jobs", "GET", "/locks/a%2F1", &Value::Null).await;
        reply.is(429, "rate_limited") && reply.headers["retry-after"] == "1"
    })
    .await;
}

/// Guarantee S5 (one grant per request): a request is identified by its caller and request id, so no other
/// caller gets its answer.
#[tokio::test]
async fn request_ids_are_scoped_to_their_caller() {
    let node = Node::start().await;
    let all = json!([{"rights": ["lock"], "prefix": ""}]);
    for caller in ["a", "b"] {
        make(&node, "", caller, all.clone()).await;
    }
    close(&node).await;
    let acquire = json!({"clientId": "same", "requestId": "same"});
    let first = call_as(node.address, "a", "POST", "/locks/r/acquire", &acquire).await;
    assert_eq!(first.status, 200, "{}", first.text);
    let other = call_as(node.address, "b", "POST", "/locks/r/acquire", &acquire).await;
    assert!(other.is(409, "held") && !other.text.contains("leaseId"), "{}", other.text);
    let proof = json!({"clientId": "same", "fencingToken": first.body["fencingToken"]});
    let other = call_as(node.address, "b", "POST", "/locks/r/release", &proof).await;
    assert!(other.is(409, "not_holder"), "{}", other.text);
    let again = call_as(node.address, "a", "POST", "/locks/r/acquire", &acquire).await;
    assert_eq!((again.status, &again.body["repeated"]), (200, &json!(true)));
}

#[tokio::test]
async fn a_login_cookie_allows_changes_only_from_the_same_origin_and_ends_at_logout() {
    let node = Node::start().await;
    close(&node).await;
    let session = call_as(node.address, "root", "POST", "/login", &Value::Null).await;
    let cookie = &session.headers["set-cookie"];
    let (value, attributes) = cookie.split_once("; ").unwrap();
    assert_eq!(attributes, "Path=/; Max-Age=43200; Secure; HttpOnly; SameSite=Strict");
    let with_cookie = async |method: &str, path: &str, more: &str| {
        let mut connection = node.connect().await;
        let lines = format!("host: localhost\r\ncookie: {value}\r\n{more}");
        let text = request(method, path, &Value::Null).replacen("host: localhost\r\n", &lines, 1);
        connection.send(&text).await;
        connection.reply().await
    };
    let me = with_cookie("GET", "/whoami", "").await;
    assert_eq!((&me.body["caller"], &me.body["by"]), (&json!("root"), &json!("session")), "{}", me.text);
    assert!(with_cookie("POST", "/logout", "").await.is(401, "unauthenticated"), "no page of another site");
    let again = with_cookie("POST", "/login", "sec-fetch-site: same-origin\r\n").await;
    assert!(again.is(401, "unauthenticated"), "a session makes no other: {}", again.text);
    assert_eq!(with_cookie("POST", "/logout", "sec-fetch-site: same-origin\r\n").await.status, 200);
    assert!(with_cookie("GET", "/whoami", "").await.is(401, "unauthenticated"));
}

/// A node that other machines can reach is never open by mistake.
#[tokio::test]
async fn a_node_that_others_can_reach_wants_proof_whatever_the_mode_is() {
    let directory = tempdir();
    let file = directory.path().join("node-token");
    let secret = "a secret of thirty-two bytes, or more";
    std::fs::write(&file, secret).unwrap();
    let proof = ProofSettings { must_prove: true, node_token_file: Some(file.clone()) };
    let node = Node::start_with(HttpLimits { proof, ..HttpLimits::default() }).await;
    assert!(node.get("/locks/r").await.is(401, "unauthenticated"));
    let mut client = node.connect().await;
    client.send("Q r\n").await;
    client.read_until("code=unauthenticated").await;

    let with_node_token = async |method: &str, path: &str, body: Value| {
        let mut connection = node.connect().await;
        let lines = format!("host: localhost\r\nauthorization: Bearer {secret}\r\n");
        connection.send(&request(method, path, &body).replacen("host: localhost\r\n", &lines, 1)).await;
        connection.reply().await
    };
    assert!(with_node_token("GET", "/locks/r", Value::Null).await.is(403, "forbidden"));
    let token = token("saved");
    let role = with_node_token("PUT", "/access/callers/saved", json!({"roles": ["admin"]})).await;
    assert_eq!(role.status, 200, "{}", role.text);
    let body = json!({"caller": "saved", "sha256": token.hash().hex()});
    assert_eq!(with_node_token("PUT", &format!("/access/tokens/{}", token.id()), body).await.status, 200);
    assert_eq!(call_as(node.address, "saved", "GET", "/locks/r", &Value::Null).await.status, 200);
    std::fs::remove_file(&file).unwrap();
    assert!(with_node_token("GET", "/access", Value::Null).await.is(401, "unauthenticated"));
}
