//! Followers whose syncs hang. They still answer heartbeats, but they can't store an entry.

use kunci_harness::commands::{grant, held};
use kunci_harness::replica_cluster::{Cluster, Node, until};
use kunci_harness::virtual_time::{self, HungDisk, promptly};
use kunci_replica::{ChangeRefused, Lead, Refusal, Removal, Replica};
use std::time::Duration;
use tokio::time::sleep;

async fn leader_and_followers(cluster: &Cluster) -> (&Replica, Vec<&Node>) {
    let leader = &cluster.led().await.replica;
    (leader, cluster.nodes.iter().filter(|node| node.replica.node_id() != leader.node_id()).collect())
}

#[virtual_time::test]
async fn a_leader_refuses_while_the_disks_of_both_followers_hang_and_keeps_its_term() {
    let cluster = Cluster::of(3).await;
    let (leader, followers) = leader_and_followers(&cluster).await;
    let term = leader.readings().term;

    let hung: Vec<_> = followers.iter().map(|node| HungDisk::under(&node.data)).collect();
    assert_eq!(promptly(grant(leader, 1)).await, Err(Refusal::OutcomeUnknown));
    for number in 2..10 {
        assert_eq!(grant(leader, number).await, Err(Refusal::NoQuorum));
        sleep(Duration::from_millis(400)).await;
    }

    drop(hung);
    promptly(until("it serves again", || leader.lead() == Lead::Here)).await;
    assert_eq!((held(leader).await, leader.readings().term), (Ok(1), term));
}

#[virtual_time::test]
async fn a_removal_that_would_leave_a_hung_disk_in_every_quorum_is_refused() {
    let cluster = Cluster::of(3).await;
    let (leader, followers) = leader_and_followers(&cluster).await;
    let _hung = HungDisk::under(&followers[0].data);
    grant(leader, 1).await.unwrap();
    sleep(Duration::from_millis(1_100)).await;

    let refused = leader.remove_member(followers[1].replica.node_id(), Removal::Safe).await;

    assert!(matches!(refused, Err(ChangeRefused::Unsafe { healthy: 1, voters: 2, .. })), "{refused:?}");
    leader.remove_member(followers[0].replica.node_id(), Removal::Safe).await.unwrap();
}

#[virtual_time::test]
async fn syncs_of_most_of_a_second_delay_no_read_and_refuse_no_write() {
    let cluster = Cluster::of(3).await;
    let (leader, followers) = leader_and_followers(&cluster).await;
    let hung: Vec<_> = followers.iter().map(|node| HungDisk::under(&node.data)).collect();

    let meanwhile = async {
        sleep(Duration::from_millis(800)).await;
        assert_eq!(held(leader).await, Ok(0));
        drop(hung);
    };

    tokio::join!(grant(leader, 1), meanwhile).0.unwrap();
}
