//! A member that forwards a read confirms the lead only where the two are a quorum in one term.

use futures::FutureExt as _;
use kunci_harness::commands::grant;
use kunci_harness::replica_cluster::{Cluster, until};
use kunci_harness::virtual_time;
use kunci_replica::{ForwarderTerm, Replica};
use kunci_types::{NodeId, RaftTerm};

/// Whether a read is answered without a wait, and so without a message. The tests' one thread runs nothing else meanwhile.
fn confirms(replica: &Replica, member: NodeId, term: RaftTerm) -> bool {
    replica
        .read_with(Some(ForwarderTerm { voted: Some((member, term)), ticket: None }), |_| ())
        .now_or_never()
        .is_some_and(|read| read.is_ok())
}

async fn leader_and_follower(cluster: &Cluster) -> (&Replica, &Replica) {
    let leader = &cluster.led().await.replica;
    (leader, &cluster.nodes.iter().find(|node| node.replica.node_id() != leader.node_id()).unwrap().replica)
}

#[virtual_time::test]
async fn only_another_voter_in_the_term_of_the_leader_confirms_a_read() {
    let cluster = Cluster::of(3).await;
    let (leader, follower) = leader_and_follower(&cluster).await;
    let member = follower.node_id();
    until("the follower counts", || follower.voted_term().is_some_and(|term| confirms(leader, member, term)))
        .await;
    let term = leader.term();

    for other in [term.get() - 1, term.get() + 1] {
        assert!(!confirms(leader, member, RaftTerm::new(other)));
    }
    assert!(!confirms(leader, leader.node_id(), term));
    assert!(!confirms(leader, NodeId::new(9), term));
    assert!(!confirms(follower, leader.node_id(), term));
}

#[virtual_time::test]
async fn two_of_four_voters_confirm_nothing() {
    let cluster = Cluster::of(4).await;
    let (leader, follower) = leader_and_follower(&cluster).await;
    grant(leader, 1).await.unwrap();

    assert!(!confirms(leader, follower.node_id(), leader.term()));
}

#[virtual_time::test]
async fn a_forwarder_does_not_count_while_an_entry_is_in_flight() {
    let cluster = Cluster::of(3).await;
    let (leader, follower) = leader_and_follower(&cluster).await;
    for node in &cluster.nodes {
        cluster.cuts.cut_both_ways(&cluster.node(leader.node_id()).member.peer, &node.member.peer);
    }

    tokio::select! {
        biased;
        granted = grant(leader, 1) => drop(granted.unwrap_err()),
        () = until("the entry is in the log", || leader.readings().last_index > leader.readings().committed_index) => {}
    }

    assert!(!confirms(leader, follower.node_id(), leader.term()));
}
