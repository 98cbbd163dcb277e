//! Many clients that want few locks on a faulty network, and the times at which each believed to hold one.

use crate::cluster::Cluster;
use crate::network::FaultyNetwork;
use kunci_client::{Client, FencingToken, HeldLock};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time in which a client believed to hold a lock, exclusive at its end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Belief {
    pub(crate) resource: usize,
    pub(crate) token: FencingToken,
    pub(crate) from: Instant,
    pub(crate) until: Instant,
}

/// Acquires one lock after another until `end`, and returns its beliefs.
pub(crate) async fn member(client: Client, number: usize, resources: usize, end: Instant) -> Vec<Belief> {
    let mut beliefs = Vec::new();
    for round in 0.. {
        if Instant::now() >= end {
            break;
        }
        // Without a random source, but different for each member and round.
        let resource = (number * 7 + round * 3) % resources;
        let request = client.lock(format!("crowd/{resource}")).ttl(Duration::from_secs(1));
        let Ok(lock) = request.wait(Duration::from_secs(2)).acquire().await else { continue };
        // Some hold a lock for longer than its lease lasts, so that it is renewed or lost.
        let longest = if (number + round).is_multiple_of(2) { 300 } else { 3_000 };
        let hold = Duration::from_millis(((number * 131 + round * 61) % longest) as u64);
        let belief = believe(&lock, hold).await;
        beliefs.push(Belief { resource, ..belief });
        if round.is_multiple_of(3) {
            drop(lock);
        } else {
            let _ = lock.release().await;
        }
    }
    beliefs
}

/// Works under a lock for some time, or until it is lost.
async fn believe(lock: &HeldLock, hold: Duration) -> Belief {
    let from = Instant::now();
    let mut deadline = from;
    while from.elapsed() < hold {
        let remaining = lock.remaining();
        if remaining.is_zero() {
            break;
        }
        // Read after the remaining time, so that the deadline is never earlier than the lock's own.
        deadline = Instant::now() + remaining;
        sleep(Duration::from_millis(5)).await;
    }
    Belief { resource: 0, token: lock.token(), from, until: deadline.min(Instant::now()) }
}

/// The faults of the network and the operator's actions meanwhile.
pub(crate) async fn storm(cluster: &Cluster, stormy: &FaultyNetwork, end: Instant) {
    let pause = Duration::from_millis(400);
    // Clients that are cut off lose their locks to the others.
    for silence in [1_500, 900, 1_100].into_iter().cycle() {
        if Instant::now() >= end {
            break;
        }
        sleep(pause).await;
        stormy.cut();
        sleep(pause).await;
        cluster.lead_moves().await;
        sleep(pause).await;
        stormy.silent();
        sleep(Duration::from_millis(silence)).await;
        stormy.back();
    }
}

/// Pairs of clients that believed to hold one lock at the same time.
pub(crate) fn overlaps(mut beliefs: Vec<Belief>) -> Vec<(Belief, Belief)> {
    beliefs.sort_by_key(|belief| (belief.resource, belief.token));
    let pairs = beliefs.windows(2).map(|pair| (pair[0], pair[1]));
    pairs.filter(|(one, next)| one.resource == next.resource && one.until > next.from).collect()
}
