//! A rejection that a protected resource reports, at a real node.

use kunci_client::Client;
use kunci_fence::Rejected;
use kunci_fence::report::reporter;
use kunci_harness::node::{Node, call, free_port};
use kunci_types::{FencingToken, ResourceName};
use std::time::Duration;

/// A report is counted by the node that took it, and its log has the resource and both tokens.
#[test]
fn a_reported_rejection_is_counted_and_logged_with_both_tokens() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::spawn(&directory.path().join("data"), free_port(), &[]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (reporter, sending) = reporter(Client::builder(), &[node.http().to_string()]).unwrap();
        tokio::spawn(sending);
        let token = |number| FencingToken::presented(number).unwrap();
        let resource = ResourceName::parse("orders/42").unwrap();
        let rejected = Rejected { resource, found: token(41), kept: token(77) };
        // The node may still be starting.
        for _ in 0..600 {
            reporter.report(rejected.clone());
            tokio::time::sleep(Duration::from_millis(50)).await;
            if reporter.counts().told > 0 {
                break;
            }
        }
        let told = reporter.counts().told;
        assert!(told > 0, "{}", node.words());
    });
    let (status, metrics) = call(node.http(), "GET", "/metrics", None).unwrap();
    assert_eq!(status, 200, "{metrics}");
    // The log is written by a thread of its own.
    for _ in 0..600 {
        if node.words().contains("refused a stale token") {
            break;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    let words = node.words();
    let line = words
        .lines()
        .find(|line| line.contains("refused a stale token"))
        .unwrap_or_else(|| panic!("{words}"));
    assert!(["orders/42", "41", "77"].iter().all(|part| line.contains(part)), "{line}");
}
