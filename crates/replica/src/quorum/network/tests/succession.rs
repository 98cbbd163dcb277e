//! Tests elections after a leader's process has ended, or after one member wrongly thinks so. Election timeouts are 20 s here, so
//! no election in these tests comes from a timeout.

use super::cluster::{Cluster, until};
use kunci_harness::virtual_time;
use kunci_types::{LogIndex, NodeId};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const ELECTION_TIMEOUT_MS: u64 = 20_000;

#[virtual_time::test]
async fn a_leader_whose_process_has_ended_is_followed_by_another_at_once() {
    is_followed_at_once(0).await;
}

#[virtual_time::test]
async fn a_leader_whose_address_closes_late_is_followed_without_a_timeout() {
    is_followed_at_once(2).await;
}

async fn is_followed_at_once(accepts: usize) {
    let mut cluster = Cluster::start_with(ELECTION_TIMEOUT_MS).await;
    let leader = cluster.leader().await.id;
    let index = cluster.leader().await.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
    let term = cluster.node(leader).term();
    let ended = cluster.nodes.remove(cluster.nodes.iter().position(|node| node.id == leader).unwrap());
    ended.end(&cluster.net, accepts).await;

    let others: Vec<NodeId> = cluster.nodes.iter().map(|node| node.id).collect();
    let next = timeout(Duration::from_millis(ELECTION_TIMEOUT_MS / 2), cluster.leader_among(&others)).await;
    let next = next.expect("they waited for an election timeout");
    assert_eq!((next.id, next.term()), (others[0], term + 1), "the first in turn leads");
    next.write(Vec::new()).await;
}

/// A broken connection doesn't prove that the leader has ended: a leader that accepts a new connection is alive.
#[virtual_time::test]
async fn a_leader_that_loses_its_connections_goes_on_leading() {
    let cluster = Cluster::start_with(ELECTION_TIMEOUT_MS).await;
    let leader = cluster.leader().await;
    let term = leader.term();
    for _ in 0..3 {
        let index = leader.write(Vec::new()).await;
        cluster.all_applied(LogIndex::new(index)).await;
        for other in cluster.others(leader) {
            cluster.net.route(leader.id, other.id).break_all();
        }
        sleep(Duration::from_millis(300)).await;
    }
    let index = leader.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
    assert_eq!((leader.term(), leader.leader()), (term, Some(leader.id)));
}

/// A firewall or a changed address can make one member think that the leader has ended. The others still hear the leader, and
/// refuse their votes.
#[virtual_time::test]
async fn a_member_that_alone_takes_the_leader_for_gone_deposes_nobody() {
    let cluster = Cluster::start_with(ELECTION_TIMEOUT_MS).await;
    let leader = cluster.leader().await;
    let [mistaken, other] = cluster.others(leader);
    let index = leader.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
    let term = leader.term();
    let routes = [cluster.net.route(leader.id, mistaken.id), cluster.net.route(mistaken.id, leader.id)];
    for route in &routes {
        route.is_refused.store(true, Relaxed);
        route.break_all();
    }
    let tried = &cluster.net.route(mistaken.id, leader.id).refused;
    until("it looks after the leader", || tried.load(Relaxed) > 0).await;
    sleep(Duration::from_millis(500)).await;
    let index = leader.write(Vec::new()).await;
    until("the other applies it", || other.applied() >= LogIndex::new(index)).await;
    assert!(mistaken.applied() < LogIndex::new(index), "it was meant to be cut off");
    assert_eq!(mistaken.term(), term, "it stood although a quorum hears the leader");

    for route in &routes {
        route.is_refused.store(false, Relaxed);
    }
    let index = leader.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
    assert_eq!((leader.term(), leader.leader()), (term, Some(leader.id)));
}
