//! A quiet caller beside one that asks for far more than its quota.

use super::callers::{CallerConnection, ask_quietly, make_caller};
use super::scene::Scene;
use crate::clock::{HANGS_AFTER, now_us, since};
use kunci_api::AccessToken;
use kunci_harness::assert_latency;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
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
/// A round beside the flood also lasts until so many of its requests were over the quota.
const REFUSED_MIN: usize = 10 * CLIENTS;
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
    let p99 = |refused| {
        let quiet = quiet.clone();
        scene.testbed.inside(move || p99_of_a_round(address, quiet, refused))
    };
    let (mut alone, mut beside) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        alone.push(p99(None));
        let refused = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&refused);
        let ended = CancellationToken::new();
        let (loud, lease, until) = (loud.clone(), lease.clone(), ended.clone());
        let flood = scene.testbed.begin_inside(move || flood(address, loud, lease, until, counter));
        beside.push(p99(Some(refused)));
        ended.cancel();
        flood.join().unwrap();
    }
    alone.sort_unstable();
    beside.sort_unstable();
    println!("p99 alone: {alone:?}\np99 beside the flood: {beside:?}");

    assert_latency!(beside[ROUNDS / 2], 2 * alone[ROUNDS / 2] + NOISE, "the flood slows the quiet caller");
}

async fn p99_of_a_round(
    address: SocketAddr,
    token: AccessToken,
    refused: Option<Arc<AtomicUsize>>,
) -> Duration {
    // The flood's clients connect meanwhile, and use up the burst that the quota allows.
    sleep(ROUND / 5).await;
    let began_us = now_us();
    let is_enough = |grants| {
        let is_flooded = refused.as_ref().is_none_or(|count| count.load(Ordering::Relaxed) > REFUSED_MIN);
        assert!(is_flooded || since(began_us) < HANGS_AFTER, "the flood isn't over its quota: {refused:?}");
        is_flooded && grants > 0 && since(began_us) >= ROUND
    };
    let mut took = ask_quietly(address, token, is_enough).await;
    took.sort_unstable();
    took[took.len() * 99 / 100]
}

/// Takes the lock `loud/held`, and returns its lease id.
async fn hold(address: SocketAddr, token: AccessToken) -> String {
    let grant = CallerConnection::open(address, &token).await.ask("A loud/held 10 try\n").await;
    grant.split(' ').find_map(|field| field.strip_prefix("lease=")).expect(&grant).to_owned()
}

/// Floods until `ended`, and renews the lease meanwhile. Counts the requests that were over the quota in `refused`.
async fn flood(
    address: SocketAddr,
    token: AccessToken,
    lease: String,
    ended: CancellationToken,
    refused: Arc<AtomicUsize>,
) {
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        let (token, ended, refused) = (token.clone(), ended.clone(), Arc::clone(&refused));
        clients.spawn(async move {
            let mut connection = CallerConnection::open(address, &token).await;
            while !ended.is_cancelled() {
                let answer = connection.ask(&format!("A loud/{client}-{} 600 try\n", now_us())).await;
                refused.fetch_add(usize::from(answer.contains("code=rate_limited")), Ordering::Relaxed);
            }
        });
    }
    let mut holder = CallerConnection::open(address, &token).await;
    while !ended.is_cancelled() {
        let answer = holder.ask(&format!("N loud/held {lease}\n")).await;
        assert!(answer.starts_with("N N "), "{answer}");
        sleep(ROUND / 10).await;
    }
    clients.join_all().await;
}
