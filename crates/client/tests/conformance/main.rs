//! Plays docs/conformance.txt against three nodes with real sockets.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

mod cluster;
mod crowd;
mod network;
mod runner;
mod step;

use cluster::Cluster;
use kunci_client::Status;
use network::FaultyNetwork;
use runner::ScenarioRunner;
use std::time::Duration;
use step::Scenario;
use tokio::time::{Instant, sleep, timeout};

const SCRIPT: &str = include_str!("../../../../docs/conformance.txt");

/// Cases C01, C57, C63, C67, C68, C81, C85, C98, C99 and similar ones, against real nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_passes_the_conformance_script() {
    let cluster = Cluster::start().await;
    let scenarios = Scenario::read_all(SCRIPT);
    assert!(scenarios.len() >= 15, "{} scenarios", scenarios.len());
    // One scenario alone, by a part of its name.
    let only = std::env::var("KUNCI_SCENARIO").unwrap_or_default();
    let mut failures = Vec::new();
    for (number, scenario) in scenarios.iter().enumerate().filter(|(_, one)| one.name.contains(&only)) {
        let mut runner = ScenarioRunner::new(&cluster, format!("s{number}"));
        if let Err(failure) = runner.play(scenario).await {
            failures.push(format!("{}: {failure}", scenario.name));
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// K11, S1: by one clock, no two clients believed in one lock at one time; afterwards nothing is left behind.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_two_clients_believe_in_one_lock_at_one_time() {
    const MEMBERS: usize = 40;
    const RESOURCES: usize = 6;
    let cluster = Cluster::start().await;
    let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
    let before = tasks();
    let end = Instant::now() + Duration::from_secs(12);
    let (stormy, calm) = (FaultyNetwork::fine(), FaultyNetwork::fine());
    let mut members = Vec::new();
    for number in 0..MEMBERS {
        let network = if number % 2 == 0 { &stormy } else { &calm };
        let client = cluster.client(&format!("member-{number}"), network).await;
        members.push((client.clone(), tokio::spawn(crowd::member(client, number, RESOURCES, end))));
    }
    crowd::storm(&cluster, &stormy, end).await;
    let mut beliefs = Vec::new();
    for (client, member) in members {
        beliefs.extend(timeout(Duration::from_secs(30), member).await.unwrap().unwrap());
        client.close().await;
    }
    assert!(beliefs.len() > 60, "only {} locks were had", beliefs.len());
    let overlaps = crowd::overlaps(beliefs);
    assert!(overlaps.is_empty(), "{overlaps:#?}");
    for resource in 0..RESOURCES {
        cluster.nobody_has_or_wants(&format!("crowd/{resource}")).await;
    }
    // The nodes have a few that come and go; 40 clients with three connections and a keeper each would be 160 and more.
    cluster::until("the clients' tasks are gone", async || tasks() < before + MEMBERS).await;
}

/// C63 over HTTP: a dropped acquire leaves neither a waiter nor a lease behind, also when the grant comes at the same
/// time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquire_over_http_that_is_dropped_leaves_nothing_behind() {
    let cluster = Cluster::start().await;
    let client = cluster.http_client().await;
    for after_ms in 1..40 {
        let held = client.lock("r").acquire().await.unwrap();
        let releasing = async {
            sleep(Duration::from_millis(20)).await;
            held.release().await
        };
        let waiting = timeout(Duration::from_millis(after_ms), client.lock("r").acquire());
        let (released, waited) = tokio::join!(releasing, waiting);
        released.unwrap();
        drop(waited);
        cluster.nobody_has_or_wants("r").await;
    }

    let held = client.lock("r").acquire().await.unwrap();
    assert!(timeout(Duration::from_millis(50), client.lock("r").acquire()).await.is_err());
    cluster::until("the waiter has left the queue", async || {
        matches!(cluster.status("r").await, Status::Held { queue_length: 0, .. })
    })
    .await;
    held.release().await.unwrap();
}
