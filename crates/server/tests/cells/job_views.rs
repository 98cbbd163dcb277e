//! Any cell lists, shows and removes the jobs of all cells.

use super::{assign, column, ok, two_cells};
use crate::job_views::{fail, page, succeed};
use kunci_harness::virtual_time;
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
