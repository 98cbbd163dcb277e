//! What operators see of jobs on a real node: `kunci jobs`, and the word "done" in the other commands.

use kunci_harness::Cluster;
use kunci_harness::cluster::{done, refused, until};
use kunci_harness::node::Node;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

const DAY_MS: u64 = 86_400_000;

fn post(node: &Node, path: &str, body: &Value) -> Value {
    let (status, answer) = node.call("POST", path, Some(body)).unwrap();
    assert_eq!(status, 200, "{path}: {answer}");
    answer
}

/// Starts a job, and returns the lease id.
fn start(node: &Node, name: &str, every_ms: u64) -> Value {
    let asked =
        json!({ "clientId": "web-1", "everyMs": every_ms, "retryAfterMs": 0, "leaseDurationMs": 600_000 });
    post(node, &format!("/locks/{name}/acquire"), &asked)["leaseId"].take()
}

fn run(node: &Node, name: &str, every_ms: u64, is_done: bool) {
    let lease = start(node, name, every_ms);
    post(node, &format!("/locks/{name}/release"), &json!({ "leaseId": lease, "done": is_done }));
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(parts.iter().all(|part| words.contains(part)), "expected {parts:?} in\n{text}");
}

#[test]
fn jobs_are_listed_with_those_that_need_attention_marked() {
    let cluster = Cluster::of(1).start();
    let (node, at) = (cluster.node(0), format!("--endpoints {}", cluster.endpoints()));
    let kunci = |command: &str| done(&format!("{command} {at}"));
    run(node, "backup", DAY_MS, true);
    start(node, "import", DAY_MS);
    start(node, "poll", 1_000);
    run(node, "report", DAY_MS, false);
    run(node, "sync", 1_000, true);
    until("the last job is overdue", || kunci("jobs sync").contains("OVERDUE").then_some(()));

    let states =
        ["backup done every 1d", "import running", "poll HANGING every 1s - - web-1 for", "report FAILED"];
    assert_has(&kunci("jobs"), &states);
    let marked: Value = serde_json::from_str(&kunci("jobs --attention --json")).unwrap();
    let names: Vec<_> = marked["jobs"].as_array().unwrap().iter().map(|job| &job["resource"]).collect();
    assert_eq!(names, ["poll", "report", "sync"]);
    let failed =
        ["job report has failed, and needs attention", "1 of 3 used", "last success none", "web-1, token"];
    assert_has(&kunci("jobs show report"), &failed);
    assert_has(&kunci("cluster status"), &["jobs need attention: 1 failed, 1 hanging, 1 overdue"]);

    assert_has(&refused(1, &format!("jobs remove poll {at}")), &["has a run or a standby"]);
    assert_has(&kunci("jobs remove sync"), &["job sync: removed"]);
    assert_has(&kunci("jobs remove sync"), &["no record to remove"]);
    assert_has(&refused(1, &format!("jobs show sync {at}")), &["the job sync has no record"]);
}

#[test]
fn a_finished_job_is_called_done_until_it_is_opened() {
    let cluster = Cluster::of(1).start();
    let kunci = |command: &str| done(&format!("{command} --endpoints {}", cluster.endpoints()));
    run(cluster.node(0), "report", DAY_MS, false);
    run(cluster.node(0), "report", DAY_MS, true);

    assert_has(&kunci("status report"), &["report is done opens in 20h"]);
    assert_has(&kunci("ls"), &["WAITING JOB report", "done for 20h"]);
    assert_has(&kunci("top --once"), &["done 20h"]);
    assert_has(&kunci("top --once --json"), &[r#""done":true"#]);
    assert_has(&kunci("history report"), &["released (failed)", "released, opens in 20h", "(done)"]);
    let audit = || done(&format!("audit report --kind released --data {}", cluster.data(0).display()));
    until("both runs are recorded", || (audit().lines().count() == 2).then_some(()));
    assert_has(&audit(), &["(failed)", "(done)"]);
    assert_has(&kunci("open rep --prefix"), &["report is done for another 20h"]);

    assert_has(&kunci("open report"), &["opened; the job can run again"]);

    assert_has(&kunci("jobs"), &["report due"]);
    assert_has(&kunci("status report"), &["report is free"]);
}

#[test]
fn the_list_has_the_jobs_of_all_pages() {
    const MANY: usize = 1_001;
    let cluster = Cluster::of(1).start();
    let mut stream = TcpStream::connect(cluster.address(0)).unwrap();
    // Without an id, a request that a busy machine has held up is refused.
    let starts: String = (0..MANY).map(|n| format!("A job-{n} 600 try req=r{n} every=3600\n")).collect();
    stream.write_all(starts.as_bytes()).unwrap();
    let mut responses = BufReader::new(&stream).lines().take(MANY).map(Result::unwrap);
    assert_eq!(responses.find(|line| !line.starts_with("A A ")), None);

    let list = done(&format!("jobs --endpoints {}", cluster.endpoints()));

    assert_eq!(list.lines().filter(|line| line.contains(" running ")).count(), MANY);
}
