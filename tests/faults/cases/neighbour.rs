//! A quiet caller beside one that asks for far more than its quota.

use super::callers::{CallerConnection, ask_quietly, make_caller};
use super::scene::Scene;
use crate::clock::now_us;
use kunci_api::AccessToken;
use kunci_harness::assert_latency;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The loud caller's record, with its quota.
const LOUD: &str = r#"{"limits":{"requestsPerSecondMax":50}}"#;
/// Its clients. Each asks again as soon as it is answered.
const CLIENTS: usize = 64;
/// The test alternates between times with and without the flood, so that one pause of the machine doesn't skew the comparison.
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_millis(1_500);
/// The p99 beside the flood may be twice that without it, and this much more: the flood's own clients share the processors.
const NOISE: Duration = Duration::from_millis(10);

#[test]
fn a_caller_over_its_quota_slows_no_other_and_keeps_its_own_lease() {
    let mut scene = Scene::on_small_disks("a_caller_over_its_quota_slows_no_other_and_keeps_its_own_lease");
    let leader = scene.testbed.leader();
    let address = scene.testbed.node(leader).address();
    let (quiet, loud) = scene.testbed.inside(move || async move {
        (make_caller(address, "quiet", "{}").await, make_caller(address, "loud", LOUD).await)
    });
    let lease = scene.testbed.inside({
        let loud = loud.clone();
        move || hold(address, loud)
    });
    let p99 = || {
        let quiet = quiet.clone();
        scene.testbed.inside(move || p99_of_a_round(address, quiet))
    };
    let (mut alone, mut beside, mut refused) = (Vec::new(), Vec::new(), 0);
    for _ in 0..ROUNDS {
        alone.push(p99());
        let ended = CancellationToken::new();
        let (loud, lease, until) = (loud.clone(), lease.clone(), ended.clone());
        let flood = scene.testbed.begin_inside(move || flood(address, loud, lease, until));
        beside.push(p99());
        ended.cancel();
        refused += flood.join().unwrap();
    }
    alone.sort_unstable();
    beside.sort_unstable();
    println!("p99 alone: {alone:?}\np99 beside the flood: {beside:?}\nrefused: {refused}");

    assert!(refused > 0, "the flood is over its quota");
    assert_latency!(refused > 10 * CLIENTS * ROUNDS, "the flood is far over its quota");
    assert_latency!(beside[ROUNDS / 2] < 2 * alone[ROUNDS / 2] + NOISE, "the flood slows the quiet caller");
}

async fn p99_of_a_round(address: SocketAddr, token: AccessToken) -> Duration {
    // The flood's clients connect meanwhile, and use up the burst that the quota allows.
    sleep(ROUND / 5).await;
    let ended = CancellationToken::new();
    let asking = tokio::spawn(ask_quietly(address, token, ended.clone()));
    sleep(ROUND).await;
    ended.cancel();
    let mut took = asking.await.unwrap();
    took.sort_unstable();
    took[took.len() * 99 / 100]
}

/// Takes the lock `loud/held`, and returns its lease id.
async fn hold(address: SocketAddr, token: AccessToken) -> String {
    let grant = CallerConnection::open(address, &token).await.ask("A loud/held 10 try\n").await;
    grant.split(' ').find_map(|field| field.strip_prefix("lease=")).expect(&grant).to_owned()
}

/// Floods until `ended`, and renews the lease meanwhile. Returns the number of requests that were over the quota.
async fn flood(address: SocketAddr, token: AccessToken, lease: String, ended: CancellationToken) -> usize {
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        let (token, ended) = (token.clone(), ended.clone());
        clients.spawn(async move {
            let mut connection = CallerConnection::open(address, &token).await;
            let mut refused = 0;
            while !ended.is_cancelled() {
                let answer = connection.ask(&format!("A loud/{client}-{} 600 try\n", now_us())).await;
                refused += usize::from(answer.contains("code=rate_limited"));
            }
            refused
        });
    }
    let mut holder = CallerConnection::open(address, &token).await;
    while !ended.is_cancelled() {
        let answer = holder.ask(&format!("N loud/held {lease}\n")).await;
        assert!(answer.starts_with("N N "), "{answer}");
        sleep(ROUND / 10).await;
    }
    clients.join_all().await.into_iter().sum()
}
