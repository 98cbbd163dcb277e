//! A rejection that a protected resource reports, at a real node.

use kunci_client::Client;
use kunci_fence::Rejected;
use kunci_fence::report::reporter;
use kunci_harness::{Cluster, eventually};
use kunci_types::{FencingToken, ResourceName};

/// A report is counted by its sender, and the node's log has the resource and both tokens.
#[tokio::test]
async fn a_reported_rejection_is_counted_and_logged_with_both_tokens() {
    let cluster = Cluster::of(1).start();
    let (reporter, sending) = reporter(Client::builder(), &[cluster.endpoints()]).unwrap();
    tokio::spawn(sending);
    let token = |number| FencingToken::presented(number).unwrap();
    let resource = ResourceName::parse("orders/42").unwrap();

    reporter.report(Rejected { resource, found: token(41), kept: token(77) });

    eventually("the node has taken the report", async || reporter.counts().told == 1).await;
    let parts = ["refused a stale token", "orders/42", "41", "77"];
    let is_logged = async || cluster.log(0).lines().any(|line| parts.iter().all(|part| line.contains(part)));
    eventually("the report is logged", is_logged).await;
}
