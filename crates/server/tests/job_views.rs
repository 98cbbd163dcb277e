//! What operators read of jobs over HTTP: their records, statuses, events and metrics.

#![expect(clippy::unwrap_used, reason = "a test helper fails by panicking")]

use kunci_harness::http_node::cluster::three;
use kunci_harness::http_node::{Node, Opening, Reply, until};
use kunci_harness::{tempdir, virtual_time};
use kunci_server::FeatureLevel;
use kunci_server::http::HttpLimits;
use serde_json::{Value, json};

const DAY_MS: u64 = 86_400_000;

/// Starts a daily job, and returns the grant.
async fn start(node: &Node, name: &str, owner: &str) -> Reply {
    let asked = json!({"clientId": owner, "everyMs": DAY_MS, "retryAfterMs": 0, "leaseDurationMs": 600_000});
    let grant = node.post(&format!("/locks/{name}/acquire"), asked).await;
    assert_eq!(grant.status, 200, "{}", grant.text);
    grant
}

pub(crate) async fn fail(node: &Node, name: &str) {
    let grant = start(node, name, "failing").await;
    assert_eq!(node.release(name, &grant).await.status, 200);
}

pub(crate) async fn succeed(node: &Node, name: &str) {
    let lease = start(node, name, "working").await.body["leaseId"].take();
    let released =
        node.post(&format!("/locks/{name}/release"), json!({"leaseId": lease, "done": true})).await;
    assert_eq!(released.status, 200, "{}", released.text);
}

/// The names on a page of jobs, and its `next`.
pub(crate) async fn page(node: &Node, query: &str) -> Value {
    let reply = node.get(&format!("/jobs?{query}")).await;
    assert_eq!(reply.status, 200, "{}", reply.text);
    let names: Value =
        reply.body["jobs"].as_array().unwrap().iter().map(|job| job["resource"].clone()).collect();
    json!([names, reply.body["next"]])
}

#[virtual_time::test]
async fn every_node_shows_the_runs_and_the_due_time_of_a_job() {
    let nodes = three().await;
    fail(&nodes[0], "report").await;
    let running = start(&nodes[1], "report", "second").await;
    let current = nodes[2].get("/jobs/report").await.body["currentRun"].take();
    assert_eq!(
        (&current["owner"], &current["fencingToken"]),
        (&json!("second"), &running.body["fencingToken"])
    );
    assert!(current["end"].is_null() && current["endedAt"].is_null(), "{current}");
    nodes[1].release("report", &running).await;
    succeed(&nodes[2], "report").await;

    for node in &nodes {
        let job = node.get("/jobs/report").await.body;
        let shown =
            ["state", "needsAttention", "everyMs", "attemptsUsed", "attempts", "currentRun", "standbys"];
        assert_eq!(json!(shown.map(|field| &job[field])), json!(["done", false, DAY_MS, 3, 3, null, 0]));
        assert_eq!([&job["lastSuccess"]["owner"], &job["lastFailure"]["owner"]], ["working", "second"]);
        assert_eq!(job["lastFailure"]["end"], "released");
        assert!((DAY_MS - 60_000..=DAY_MS).contains(&job["dueInMs"].as_u64().unwrap()), "{job}");
        assert!(job["lastSuccess"]["endedAt"].as_str().unwrap() < job["dueAt"].as_str().unwrap(), "{job}");
        assert_eq!(page(node, "").await, json!([["report"], null]));
    }
    assert!(nodes[0].get("/jobs/other").await.is(404, "not_found"));
}

#[virtual_time::test]
async fn a_job_with_a_calendar_shows_its_runs_and_has_series_at_every_node() {
    let nodes = three().await;
    let asked = json!({"clientId": "w", "cron": "0  0\t1 1 *", "tz": "Asia/Tokyo", "retryAfterMs": 0});
    let mut times = Vec::new();
    for outcome in [json!({"cause": format!("a\nb{}", "é".repeat(200))}), json!({"done": true})] {
        let mut grant = nodes[1].post("/locks/a%22%5Cb/acquire", asked.clone()).await.body;
        let mut release = outcome;
        release["leaseId"] = grant["leaseId"].take();
        assert_eq!(nodes[1].post("/locks/a%22%5Cb/release", release).await.status, 200);
        times.push(grant["scheduledAt"].take());
    }
    assert!(
        times[0] == times[1] && times[0].as_str().unwrap().ends_with("-01-01T00:00:00+09:00"),
        "{times:?}"
    );

    for node in &nodes {
        let job = node.get("/jobs/a%22%5Cb").await.body;
        assert_eq!([&job["cron"], &job["tz"]], ["0 0 1 1 *", "Asia/Tokyo"]);
        let runs = job["runs"]
            .as_array()
            .unwrap()
            .iter()
            .map(|run| json!([run["outcome"], run["cause"], run["scheduledAt"]]));
        let cause = format!("a b{}", "é".repeat(126));
        assert_eq!(runs.collect::<Value>(), json!([["done", null, times[0]], ["failed", cause, times[0]]]));
        let series = node.get("/metrics/jobs").await.text;
        for line in [
            r#"kunci_job_state{resource="a\"\\b",state="done"} 1"#,
            r#"kunci_job_last_success_timestamp_seconds{resource="a\"\\b"} "#,
            r#"kunci_job_next_due_timestamp_seconds{resource="a\"\\b"} "#,
        ] {
            assert!(series.contains(line), "{line} isn't in {series}");
        }
        assert!(!node.get("/metrics/jobs?prefix=b").await.text.contains("resource="));
    }
    for (field, text) in [("cron", "0 0 30 2 *"), ("tz", "Tokyo")] {
        let mut bad = asked.clone();
        bad[field] = text.into();
        let refused = nodes[0].post("/locks/bad/acquire", bad).await;
        assert!(refused.is(400, "invalid") && refused.body["field"] == field, "{}", refused.text);
    }
}

#[virtual_time::test]
async fn level_9_refuses_a_calendar_and_ignores_a_terminal_and_a_cause() {
    let node = Opening::new(tempdir(), HttpLimits::default()).await.form_at_level(FeatureLevel::new(9)).await;
    let refused = node.post("/locks/r/acquire", json!({"clientId": "w", "cron": "@daily"})).await;
    assert_eq!(refused.code(), "not_enabled");

    let grant =
        node.post("/locks/r/acquire", json!({"clientId": "w", "everyMs": DAY_MS, "terminal": true})).await;
    node.post("/locks/r/release", json!({"leaseId": grant.body["leaseId"], "cause": "exit code 3"})).await;

    assert_eq!(node.get("/jobs/r").await.body["state"], "failed");
}

#[virtual_time::test]
async fn a_page_of_jobs_that_need_attention_is_full_however_far_apart_they_are() {
    let node = Node::start().await;
    for number in 0..600 {
        let name = format!("many-{number:03}");
        if [0, 255, 256, 599].contains(&number) {
            fail(&node, &name).await;
        } else {
            start(&node, &name, "working").await;
        }
    }
    fail(&node, "other").await;

    let wanted = json!([["many-000", "many-255", "many-256"], "many-256"]);
    assert_eq!(page(&node, "prefix=many&attention=true&limit=3").await, wanted);
    assert_eq!(
        page(&node, "prefix=many&attention=true&limit=1&after=many-256").await,
        json!([["many-599"], null])
    );
    assert_eq!(
        page(&node, "attention=false&limit=2&after=many-597").await,
        json!([["many-598", "many-599"], "many-599"])
    );
    assert_eq!(page(&node, "limit=1000").await[0].as_array().unwrap().len(), 601);
    let metrics = node.get("/metrics").await.text;
    for line in ["kunci_jobs{state=\"running\"} 596\n", "kunci_jobs{state=\"failed\"} 5\n"] {
        assert!(metrics.contains(line), "{line} is missing");
    }
    for (query, field) in [("attention=yes", "attention"), ("limit=0", "limit"), ("state=done", "state")] {
        let refused = node.get(&format!("/jobs?{query}")).await;
        assert!(refused.is(400, "invalid") && refused.body["field"] == field, "{}", refused.text);
    }
}

#[virtual_time::test]
async fn a_record_is_removed_only_while_its_job_has_no_run() {
    let node = Node::start().await;
    let remove = async || node.call("DELETE", "/jobs/report", Value::Null).await;
    let grant = start(&node, "report", "first").await;
    assert!(remove().await.is(409, "held"));
    node.release("report", &grant).await;
    succeed(&node, "report").await;

    assert_eq!(remove().await.body["already"], Value::Null);

    assert_eq!(remove().await.body["already"], true);
    assert!(node.get("/jobs/report").await.is(404, "not_found"));
    start(&node, "report", "again").await;
}

#[virtual_time::test]
async fn a_success_and_a_closing_time_are_done_but_a_failure_and_a_lock_delay_are_not() {
    let node = Node::start().await;
    fail(&node, "job").await;
    succeed(&node, "job").await;
    for (name, close_ms) in [("closed", Some(60_000)), ("plain", None)] {
        let mut release = json!({"leaseId": node.acquire(name, "w").await.body["leaseId"]});
        close_ms.into_iter().for_each(|ms| release["closeMs"] = ms.into());
        node.post(&format!("/locks/{name}/release"), release).await;
    }
    let asked = json!({"clientId": "w", "leaseDurationMs": 1_000, "lockDelayMs": 600_000});
    node.post("/locks/delayed/acquire", asked).await;
    until("it has expired", async || node.get("/locks/delayed").await.body["lockDelayMs"].is_u64()).await;

    for (name, runs, is_done) in [
        ("job", json!(["failed", "done"]), true),
        ("closed", json!(["done"]), true),
        ("plain", json!([]), false),
        ("delayed", json!([]), false),
    ] {
        let status = node.get(&format!("/locks/{name}")).await.body;
        assert_eq!(status["done"] == true && status["lockDelayMs"].is_u64(), is_done, "{status}");
        let history = node.get(&format!("/locks/{name}/history")).await.body;
        let events = history["events"].as_array().unwrap().iter();
        assert_eq!(
            events.filter_map(|event| event.get("reason").cloned()).collect::<Value>(),
            runs,
            "{name}"
        );
        let opened = node.post(&format!("/locks/{name}/open"), json!({})).await;
        assert_eq!(opened.body["job"] == true, is_done, "{name}: {}", opened.text);
    }
}
