//! Starts of jobs over HTTP and the native protocol. The transcripts of the lock table have the rules.

use kunci_harness::virtual_time::{self, promptly};
use kunci_harness::{http_node, native_node};
use native_node::field;
use serde_json::json;

#[virtual_time::test]
async fn over_http_a_standby_takes_a_failed_run_over_and_the_next_start_is_done() {
    let node = http_node::Node::start().await;
    let start = |owner| json!({"clientId": owner, "everyMs": 3_600_000, "retryAfterMs": 0, "waitTimeoutMs": 3_600_000});
    let first = node.post("/locks/r/acquire", start("a")).await;
    let mut standby = node.sent("POST", "/locks/r/acquire", &start("b")).await;
    node.attached("r", 1).await;

    node.release("r", &first).await;
    let second = promptly(standby.reply()).await;
    let done = node.post("/locks/r/release", json!({"leaseId": second.body["leaseId"], "done": true})).await;

    assert_eq!((second.status, done.status), (200, 200), "{} {}", second.text, done.text);
    let skipped = node.post("/locks/r/acquire", start("c")).await;
    assert!(skipped.is(409, "done") && skipped.body["remainingMs"].is_u64(), "{}", skipped.text);
    let history = node.get("/locks/r/history").await;
    let events = history.body["events"].as_array().unwrap();
    assert_eq!(
        events.iter().filter_map(|event| event["reason"].as_str()).collect::<Vec<_>>(),
        ["failed", "done"]
    );
    node.stop().await;
}

#[virtual_time::test]
async fn over_the_native_protocol_a_job_is_done_or_has_used_its_attempts() {
    let node = native_node::Node::start().await;
    let mut client = node.connect().await;
    for (name, outcome, code) in [("good", " done=true", "done"), ("bad", "", "attempts_used")] {
        let start = format!("A {name} 30 0 every=3600 attempts=1");
        let granted = client.ask(&start).await;
        client.ask(&format!("R {name} {}{outcome}", field(&granted, "lease"))).await;

        let refused = client.ask(&start).await;

        assert_eq!(field(&refused, "code"), code, "{refused}");
        assert!(field(&refused, "delay_ms").parse::<u64>().unwrap() > 3_000_000, "{refused}");
    }
    node.stop().await;
}

#[virtual_time::test]
async fn a_schedule_that_cannot_work_is_refused_with_its_field() {
    let node = native_node::Node::start().await;
    let mut client = node.connect().await;
    for (fields, code, name) in [
        ("every=0", "invalid", "every"),
        ("at_least=0", "invalid", "at_least"),
        ("every=60 at_least=60", "invalid", "every"),
        ("attempts=2", "invalid", "cron"),
        ("every=60 attempts=1001", "invalid", "attempts"),
        ("every=60 mode=shared", "invalid", "mode"),
        ("every=0.999", "out_of_policy", "every"),
        ("at_least=3024001", "out_of_policy", "at_least"),
    ] {
        let refused = client.ask(&format!("A k 30 0 {fields}")).await;
        assert_eq!((field(&refused, "code"), field(&refused, "field")), (code, name), "{refused}");
    }
    assert!(!node.is_held("k").await);
    node.stop().await;
}
