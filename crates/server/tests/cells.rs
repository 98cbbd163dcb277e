//! A federation over HTTP and the native protocol: joining, forwarding, merged answers and shared settings.

#![expect(clippy::unwrap_used, reason = "a test helper fails by panicking")]

mod hidden;
mod job_views;
mod moved_sessions;
mod moves;

use kunci_harness::http_node::cluster::{leader, three};
use kunci_harness::http_node::{Connection, Node, Reply, request, until};
use kunci_harness::virtual_time;
use serde_json::{Value, json};

pub(crate) async fn join(root: &Node, name: &str, new: &Node) {
    for node in [root, new] {
        until("the cluster has recorded its addresses", async || {
            node.get("/cells/candidate").await.status == 200
        })
        .await;
    }
    let candidate = &new.get("/cells/candidate").await.body["candidate"];
    let added = ok(root.post("/cells/add", json!({"name": name, "candidate": candidate})).await);
    ok(new.post("/cells/join", added.body).await);
}

/// Moves slots, and waits until these nodes know it.
async fn assign(nodes: &[&Node], namespace: &str, slots: &str, to: &str) {
    let asked = json!({"namespace": namespace, "slots": slots, "to": to});
    until("the target is ready", async || nodes[0].post("/cells/move", asked.clone()).await.status == 200)
        .await;
    for node in nodes {
        until("the move has ended", async || {
            node.replica.federation().is_some_and(|view| {
                view.placements
                    .of(namespace)
                    .iter()
                    .any(|one| one.slots.to_string() == slots && view.name_of(one.cell) == to)
            })
        })
        .await;
    }
}

/// The cells `root` and `eu`. That one owns the namespace `eu`, and `orders/42` but not `orders/43`.
async fn two_cells() -> (Node, Node) {
    let (root, eu) = tokio::join!(Node::start(), Node::start());
    join(&root, "eu", &eu).await;
    assign(&[&root, &eu], "eu", "0-1023", "eu").await;
    assign(&[&root, &eu], "orders", "0-399", "eu").await;
    (root, eu)
}

#[track_caller]
fn ok(reply: Reply) -> Reply {
    assert_eq!(reply.status, 200, "{}", reply.text);
    reply
}

async fn with_header(node: &Node, header: &str, method: &str, path: &str, body: Value) -> Reply {
    let mut connection = node.connect().await;
    connection.send(&request(method, path, &body).replacen("\r\n", &format!("\r\n{header}\r\n"), 1)).await;
    connection.reply().await
}

async fn sent(node: &Node, text: &str) -> Connection {
    let mut connection = node.connect().await;
    connection.send(text).await;
    connection
}

fn column(reply: &Reply, list: &str, field: &str) -> Value {
    reply.body[list].as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

#[virtual_time::test]
async fn any_cell_serves_any_name_over_http_and_redirects_native_clients() {
    let (root, eu) = two_cells().await;
    let (root_id, eu_id) = (root.replica.cluster_id().to_string(), eu.replica.cluster_id().to_string());

    let grant = ok(root.acquire("orders%2F42", "a").await);

    assert_eq!(grant.body["fencingToken"].as_u64().unwrap() % 64, 1);
    assert_eq!((&*grant.headers["kunci-cell"], &grant.headers["kunci-cluster"]), ("eu", &root_id));
    assert!(!grant.headers.contains_key("kunci-cells"), "{:?}", grant.headers);
    assert!(eu.acquire("orders%2F42", "b").await.is(409, "held"));
    let named = with_header(&eu, &format!("kunci-cluster: {root_id}"), "GET", "/locks/x", Value::Null).await;
    assert_eq!(ok(named).headers["kunci-cluster"], root_id);
    let several = root.post("/acquire", json!({"clientId": "b", "resources": ["eu/1", "x"]})).await;
    assert_eq!((&several.body["reason"], &several.body["resource"]), (&json!("cross_cell"), &json!("x")));
    for path in ["", "/queue", "/history"] {
        let read =
            with_header(&root, "kunci-cell: root", "GET", &format!("/locks/orders%2F42{path}"), Value::Null)
                .await;
        assert_eq!(read.body["reason"], "wrong_cell", "{}", read.text);
    }
    let line = sent(&root, "Q orders/42\n").await.read_until("\n").await;
    assert!(line.starts_with("E Q orders/42 code=other_cluster applied=no reason=wrong_cell"), "{line}");
    assert!(
        line.contains(&format!(" cell=eu cluster={eu_id} slots=0-399 members={} ", eu.address)),
        "{line}"
    );
    sent(&eu, "H 3\n").await.read_until(&format!(" federation={root_id} ")).await;
}

#[virtual_time::test]
async fn no_client_reaches_the_paths_between_cells() {
    let (root, eu) = two_cells().await;

    for node in [&root, &eu] {
        let asked =
            with_header(node, "kunci-cell: root", "POST", "/between-cells/settings", Value::Null).await;
        assert!(asked.is(404, "not_found"), "{}", asked.text);
    }
    let stranger = Node::start().await;
    let opened = stranger.replica.open_cell(root.replica.cluster_id(), &root.replica.cell_members()[0]).await;
    assert!(opened.err().unwrap().to_string().contains("as another cell"));
}

#[virtual_time::test]
async fn a_list_has_all_cells_or_fails_and_a_dead_cell_fails_only_its_own_names() {
    let (root, eu) = two_cells().await;
    let mut leases = Vec::new();
    for name in ["a", "eu/1", "orders/42", "orders/43"] {
        let asked = json!({"clientId": "a", "leaseDurationMs": 600_000});
        let grant = ok(eu.post(&format!("/locks/{}/acquire", name.replace('/', "%2F")), asked).await);
        leases.push(json!({"resource": name, "leaseId": grant.body["leaseId"]}));
    }
    let renewed =
        async || column(&ok(eu.post("/leases/renew", json!({"leases": leases})).await), "results", "renewed");

    let page = ok(eu.get("/locks?limit=3").await);
    assert_eq!(
        (column(&page, "locks", "cell"), &page.body["next"]),
        (json!(["root", "eu", "eu"]), &json!("orders/42"))
    );
    let rest = ok(eu.get("/locks?limit=3&after=orders%2F42").await);
    assert_eq!(
        (column(&rest, "locks", "resource"), &rest.body["next"]),
        (json!(["orders/43"]), &Value::Null)
    );
    assert_eq!(renewed().await, json!([true, true, true, true]));

    root.stop().await;

    assert!(eu.get("/locks").await.is(503, "peer_unreachable"));
    assert!(eu.acquire("b", "a").await.is(503, "peer_unreachable"));
    assert_eq!(column(&ok(eu.get("/locks?prefix=eu%2F").await), "locks", "resource"), json!(["eu/1"]));
    assert_eq!(renewed().await, json!([false, true, true, false]));
    assert_eq!(column(&ok(eu.get("/cells").await), "cells", "state"), json!(["unreachable", "serving"]));
    ok(eu.acquire("eu%2F2", "a").await);
}

#[virtual_time::test]
async fn a_watch_of_several_cells_resumes_from_a_cursor_and_ends_at_a_move() {
    let (root, eu) = two_cells().await;
    let watch =
        async |after: &str| sent(&eu, &request("GET", &format!("/events?after={after}"), &Value::Null)).await;
    let cursor = ok(root.get("/locks").await).body["cursor"].as_str().unwrap().to_owned();
    let [near, far] = [root.acquire("a", "a").await, root.acquire("eu%2F1", "a").await];
    let both = format!("0:{},1:{}", near.body["fencingToken"], far.body["fencingToken"]);

    let seen = watch(&cursor).await.read_until(&format!("id: {both}\nevent: granted")).await;
    assert_eq!(seen.matches("event: granted").count(), 2, "{seen}");
    assert_eq!(eu.get("/events?after=1").await.body["reason"], "cross_cell");

    let mut resumed = watch(&both).await;
    assign(&[&root], "new", "0-1023", "eu").await;
    assert!(!resumed.read_until("event: compacted").await.contains("granted"));
}

#[virtual_time::test]
async fn a_change_of_the_settings_is_in_force_everywhere_or_names_the_cells_that_lack_it() {
    let (root, eu) = two_cells().await;
    let close = json!({"prefix": "eu/", "reason": "migration"});

    until("the cell confirms", async || {
        ok(eu.call("PUT", "/closures/m", close.clone()).await).body["unconfirmedCells"].is_null()
    })
    .await;
    assert!(eu.acquire("eu%2F1", "a").await.is(409, "closed"));

    eu.stop().await;
    let changed = ok(root.call("PUT", "/access/callers/ops", json!({"roles": ["admin"]})).await);
    assert_eq!(changed.body["unconfirmedCells"], json!(["eu"]));
    assert!(changed.body["warnings"][0].as_str().unwrap().ends_with(": eu"), "{}", changed.text);
    assert!(
        root.post("/cells/move", json!({"namespace": "x", "to": "eu"})).await.is(503, "peer_unreachable")
    );
}

#[virtual_time::test]
async fn a_session_is_found_from_any_cell_and_never_called_unknown_by_another() {
    let (root, eu) = two_cells().await;
    let (secret, guard) = ("mC1uJ0x9Rk2fVq7sYp3LeA", "AAAAAAAAAAAAAAAAAAAAAQ");
    let begun = ok(eu
        .post("/sessions", json!({"secret": secret, "guard": guard, "clientId": "s", "ttlMs": 600_000}))
        .await);
    let id = begun.body["sessionId"].as_str().unwrap();
    let asked = json!({"clientId": "s", "sessionId": id, "sessionSecret": secret});

    ok(root.post("/locks/eu%2F1/acquire", asked.clone()).await);
    ok(root.post(&format!("/sessions/{id}/keep"), json!({"secret": secret})).await);
    assert_eq!(root.post("/locks/a/acquire", asked).await.body["reason"], "wrong_cell");
    assert_eq!(column(&root.get("/sessions").await, "sessions", "cell"), json!(["eu"]));
    assert_eq!(ok(root.post("/guards/end", json!({"guard": guard})).await).body["sessions"], 1);
}

#[virtual_time::test]
async fn a_cell_is_reached_after_the_death_of_its_leader() {
    let (root, [first, second, third]) = tokio::join!(Node::start(), three());
    join(&root, "eu", &second).await;
    assign(&[&root], "eu", "0-1023", "eu").await;
    let grant = ok(root.acquire("eu%2F1", "a").await);

    first.stop().await;
    leader(&[&second, &third]).await;

    until("the release is forwarded", async || root.release("eu%2F1", &grant).await.status == 200).await;
    assign(&[&third, &root], "later", "0-1023", "eu").await;
}

#[virtual_time::test]
async fn no_client_is_sent_to_an_empty_replacement_before_it_has_joined() {
    let ((root, eu), empty) = tokio::join!(two_cells(), Node::start());
    let status = async || sent(&root, "Q eu/1\n").await.read_until("\n").await;
    let address = empty.address.to_string();
    eu.stop().await;
    let candidate = ok(empty.get("/cells/candidate").await).body["candidate"].clone();
    let asked = json!({"name": "eu", "candidate": candidate, "replace": true, "withoutBackup": true});
    until("the lost cell is silent", async || root.post("/cells/add", asked.clone()).await.status == 200)
        .await;
    let invitation = ok(root.post("/cells/add", asked).await).body;

    let line = status().await;
    assert!(line.contains(" code=no_quorum applied=no ") && !line.contains(&address), "{line}");
    assert_eq!(ok(root.get("/cells/addresses").await).body["cells"], json!([[]]));
    assert_eq!(root.acquire("eu%2F1", "a").await.status, 503);

    ok(empty.post("/cells/join", invitation).await);
    until("clients are sent there", async || status().await.contains(&format!(" members={address} "))).await;
}

#[virtual_time::test]
async fn a_bad_join_or_move_says_what_was_expected_and_changes_nothing() {
    let ((root, _eu), used) = tokio::join!(two_cells(), Node::start());
    let before = root.get("/cells").await.body["placements"].take();
    let candidate = &ok(used.get("/cells/candidate").await).body["candidate"];
    let cases = [
        ("add", json!({"name": "US", "candidate": candidate}), "lower-case letters"),
        ("add", json!({"name": "eu", "candidate": candidate}), "choose another name"),
        ("add", json!({"name": "eu", "candidate": candidate, "replace": true}), "stop all its old nodes"),
        (
            "add",
            json!({"name": "us", "candidate": "AQ"}),
            "expected the text that the other cluster returned",
        ),
        ("move", json!({"namespace": "orders/", "to": "eu"}), "before their first /"),
        ("move", json!({"namespace": "orders", "to": "eu", "slots": "5-1024"}), "from 0 to 1023"),
        ("move", json!({"namespace": "orders", "to": "mars"}), "no cell has this name"),
    ];

    for (call, body, expected) in cases {
        let refused = root.post(&format!("/cells/{call}"), body).await;
        assert!(refused.status >= 400 && refused.text.contains(expected), "{expected}: {}", refused.text);
    }

    let after = root.get("/cells").await;
    assert_eq!(
        (column(&after, "cells", "name"), &after.body["placements"]),
        (json!(["root", "eu"]), &before)
    );
    assert!(!ok(used.acquire("a", "a").await).headers.contains_key("kunci-cell"));
    assert!(used.get("/cells/candidate").await.is(409, "unsafe_change"));
}

/// Libraries repeat an acquire with what is left of its wait. A timeout would tell them that the lock isn't free.
#[virtual_time::test]
async fn an_acquire_whose_wait_is_over_in_the_node_still_hears_of_the_move() {
    let (root, _eu) = two_cells().await;
    ok(root.post("/acquire", json!({"clientId": "a", "resources": ["busy/1", "x"]})).await);
    ok(root.post("/cells/move", json!({"namespace": "busy", "to": "eu"})).await);

    let answers =
        sent(&root, &("A busy/2 - 0.001 also=y\n".repeat(1_000) + "A busy/2 - try req=last also=y\n"))
            .await
            .read_until("req=last")
            .await;

    assert_eq!(answers.lines().take(1_000).filter(|line| line.contains("reason=moving")).count(), 1_000);
}
