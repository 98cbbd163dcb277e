//! Members compare the digests of their states.

use kunci_core::LockTable;
use kunci_harness::commands::grant;
use kunci_harness::replica_cluster::{Cluster, Node, until};
use kunci_harness::virtual_time;
use kunci_process::files::at_once;
use kunci_replica::snapshot_store::SnapshotStore;
use kunci_replica::{Lead, NodeVersion};
use kunci_types::NodeId;
use std::time::Duration;

/// Gives a stopped node a snapshot with sound checksums, from which all locks are missing.
async fn lose_the_locks(node: &Node) {
    let directory = node.data.join("snapshots");
    let open = || at_once(SnapshotStore::open(&directory, node.replica.cluster_id(), None)).unwrap();
    let sound = open().newest().unwrap();
    std::fs::remove_file(sound.path()).unwrap();
    open().write(sound.meta().clone(), NodeId::new(3), LockTable::new().snapshot().chunks()).await.unwrap();
}

#[virtual_time::test]
async fn a_node_whose_state_differs_from_the_majoritys_stops_and_does_not_start_again() {
    let cluster = Cluster::of(3).await;
    let token = grant(&cluster.led().await.replica, 1).await.unwrap().token;
    let wrong = cluster.nodes.iter().find(|node| node.replica.lead() != Lead::Here).unwrap();
    until("it has the lock", || wrong.replica.local_view(LockTable::revision).value.get() >= token.get())
        .await;
    wrong.replica.trigger_snapshot().await;
    until("it has a snapshot", || wrong.replica.readings().snapshot_bytes > 0).await;
    wrong.replica.stop().await;
    lose_the_locks(wrong).await;

    let wrong = cluster.start_again(wrong, &wrong.member.peer).await;

    let why = tokio::time::timeout(Duration::from_secs(60), wrong.replica.failed()).await.unwrap();
    assert!(why.contains("differs from that of node") && why.contains("rebuild this member"), "{why}");
    wrong.replica.stop().await;
    let again = cluster.start_as(&wrong, &wrong.member.peer, NodeVersion::default()).await;
    assert_eq!(again.err().unwrap().to_string(), why);
    grant(&cluster.led().await.replica, 2).await.unwrap();
}
