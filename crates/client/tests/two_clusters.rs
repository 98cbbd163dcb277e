//! Addresses that lead to unrelated clusters: all clients take the same one, or none.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use crate::fake::{A, B, C, Fake, FakeCells, NodeCondition};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Nodes at A, B and C that name these clusters, and no federation.
fn nodes_of(clusters: [&str; 3]) -> FakeCells {
    let nodes = FakeCells::new();
    for (node, cluster) in nodes.0.iter().zip(clusters) {
        let mut fixture = node.fixture();
        (fixture.cluster, fixture.federation) = (cluster.to_owned(), None);
        fixture.owners.clear();
    }
    nodes
}

#[tokio::test(start_paused = true)]
async fn no_lock_is_taken_until_only_one_cluster_answers() {
    let nodes = nodes_of(["one", "two", "three"]);
    nodes.0[2].kill(C);
    let client = nodes.builder().build([A, B, C]).unwrap();

    let error = client.lock("r").try_acquire().await.unwrap_err().to_string();

    assert!(error.contains("the endpoints belong to two clusters"), "{error}");
    assert!(nodes.0.iter().all(|node| node.holder("r").is_none()));
    nodes.0[0].kill(A);
    sleep(Duration::from_secs(7)).await;
    let _lock = client.lock("r").try_acquire().await.unwrap();
    assert!(nodes.0[1].holder("r").is_some());
}

#[tokio::test(start_paused = true)]
async fn the_cluster_of_most_addresses_serves_although_another_answers_first() {
    let nodes = nodes_of(["stray", "one", "one"]);
    let client = nodes.builder().build([A, B, C]).unwrap();

    let _lock = client.lock("r").try_acquire().await.unwrap();

    assert_eq!(client.cluster_id().as_deref(), Some("one"));
    assert_eq!(nodes.0[0].holder("r"), None);
}

#[tokio::test(start_paused = true)]
async fn a_silent_address_of_three_delays_nothing() {
    let fake = Fake::three();
    fake.weather(C, NodeCondition::Blackhole);
    let started_at = Instant::now();

    fake.client().await;

    assert_eq!(started_at.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_client_does_not_move_to_a_cluster_that_only_one_address_has_become() {
    let nodes = nodes_of(["one", "one", "one"]);
    let client = nodes.builder().connect([A, B, C]).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    "stray".clone_into(&mut nodes.0[0].fixture().cluster);
    nodes.0.iter().for_each(Fake::cut_all);
    sleep(Duration::from_millis(200)).await;

    let locks = ["p", "q", "r"].map(async |name| client.lock(name).try_acquire().await.unwrap());
    let _locks = futures::future::join_all(locks).await;

    assert_eq!(client.cluster_id().as_deref(), Some("one"));
}

#[tokio::test(start_paused = true)]
async fn an_outvoted_node_grants_nothing_while_the_others_are_down() {
    let nodes = nodes_of(["stray", "one", "one"]);
    let client = nodes.builder().connect([A, B, C]).await.unwrap();
    nodes.0[1].kill(B);
    nodes.0[2].kill(C);
    sleep(Duration::from_secs(10)).await;

    let error = client.lock("r").try_acquire().await.unwrap_err().to_string();

    assert!(error.contains("until now most endpoints in cluster one"), "{error}");
    assert_eq!(nodes.0[0].holder("r"), None);
}
