//! Changes of the members at the edges of a leader's term.

use super::cluster::{Cluster, until};
use super::net::member;
use kunci_harness::virtual_time;
use kunci_transport::Member;
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};

/// A node can be elected while its removal is under way. It commits that, and leads for a moment more.
#[virtual_time::test]
async fn a_leader_that_has_committed_its_own_removal_can_still_change_the_members() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let [moved, _] = cluster.others(leader);
    leader.write(Vec::new()).await;
    leader
        .raft
        .change_membership(ChangeMembers::RemoveVoters(BTreeSet::from([leader.id])), false)
        .await
        .unwrap();

    let described = Member { priority: 5, ..member(moved.id.get()) };
    let change = ChangeMembers::SetNodes(BTreeMap::from([(moved.id, described.clone())]));
    leader.raft.change_membership(change, false).await.unwrap();

    let membership = || moved.raft.metrics().borrow_watched().membership_config.clone();
    until("the others have it", || membership().membership().get_node(&moved.id) == Some(&described)).await;
}
