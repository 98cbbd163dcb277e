//! Any cell lists, shows and removes the jobs of all cells.

use super::{assign, column, join, ok, two_cells};
use crate::job_views::{fail, page, succeed};
use kunci_core::FeatureLevel;
use kunci_harness::http_node::{Node, Opening, until};
use kunci_harness::virtual_time;
use kunci_server::http::HttpLimits;
use serde_json::{Value, json};

#[virtual_time::test]
async fn a_list_of_jobs_has_each_job_of_each_cell_once_also_after_a_move() {
    let (root, eu) = two_cells().await;
    succeed(&eu, "a").await;
    fail(&root, "eu%2F1").await;
    fail(&root, "moved%2F1").await;
    fail(&eu, "z").await;

    assign(&[&root, &eu], "moved", "0-1023", "eu").await;

    for node in [&root, &eu] {
        assert_eq!(column(&ok(node.get("/jobs").await), "jobs", "cell"), json!(["root", "eu", "eu", "root"]));
        assert_eq!(page(node, "attention=true&limit=2").await, json!([["eu/1", "moved/1"], "moved/1"]));
        assert_eq!(page(node, "attention=true&limit=2&after=moved%2F1").await, json!([["z"], null]));
        assert_eq!(ok(node.get("/jobs/moved%2F1").await).headers["kunci-cell"], "eu");
    }
    assert!(root.get("/metrics").await.text.contains("kunci_jobs{state=\"failed\"} 1\n"));
    ok(root.call("DELETE", "/jobs/eu%2F1", Value::Null).await);
    assert!(root.get("/jobs/eu%2F1").await.is(404, "not_found"));
    eu.stop().await;
    assert!(root.get("/jobs").await.is(503, "peer_unreachable"));
}

#[virtual_time::test]
async fn nothing_moves_to_a_cell_that_cannot_take_jobs() {
    let opening = Opening::new(kunci_harness::tempdir(), HttpLimits::default()).await;
    let (root, old) = tokio::join!(Node::start(), opening.form_at_level(FeatureLevel::new(8)));
    let start = old.post("/locks/r/acquire", json!({"clientId": "a", "everyMs": 60_000})).await;
    assert_eq!(start.code(), "not_enabled", "{}", start.text);
    join(&root, "old", &old).await;

    until("the move is refused", async || {
        let refused = root.post("/cells/move", json!({"namespace": "n", "to": "old"})).await;
        assert_ne!(refused.status, 200, "{}", refused.text);
        refused.code() == "not_enabled" && refused.text.contains("is at level 8")
    })
    .await;
}
