//! Commands are applied in order of arrival, also when the consensus library defers entries.

use kunci_core::reply::AcquireReply;
use kunci_harness::commands::{acquire, decided, final_reply};
use kunci_harness::replica_cluster::Cluster;
use kunci_replica::Replica;
use std::ops::Range;
use std::time::Duration;

/// Proposes an acquire every 2 ms without waiting for answers. Returns the tokens of those that were granted, in that order.
async fn tokens(leader: &Replica, numbers: Range<u64>) -> Vec<u64> {
    let mut calls = Vec::new();
    for number in numbers {
        calls.push(decided(leader, acquire(number)));
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    let mut tokens = Vec::new();
    for call in calls {
        if let Ok(AcquireReply::Granted(grant)) = final_reply(call.await).await {
            tokens.push(grant.token.get());
        }
    }
    tokens
}

/// The only follower stalls long enough that the library defers entries, but not so long that the leader gives up its quorum.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_entry_passes_one_that_was_put_off() {
    let mut cluster = Cluster::of(1).await;
    let of_follower =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let new = cluster.new_node(0).await;
    let (peer, joining) = (new.member.peer.clone(), of_follower.spawn(new.join()));
    let added = cluster.leader().replica.add_member(&peer).await.unwrap();
    cluster.nodes.push(joining.await.unwrap());
    cluster.until_voter(added.node_id).await;
    let leader = &cluster.nodes[0].replica;

    // On a busy machine the leader may lose its quorum instead, so there are several rounds.
    let mut rounds = 0..20;
    while leader.measures().entries_put_off.get() == 0 {
        let first = rounds.next().expect("no entry was ever put off") * 100;
        if leader.check_serves().is_err() {
            drop(cluster.led().await.replica.transfer_lead(Some(leader.node_id())).await);
        }
        of_follower.spawn(async { std::thread::sleep(Duration::from_millis(650)) });
        tokio::time::sleep(Duration::from_millis(500)).await;
        let tokens = tokens(leader, first..first + 100).await;
        assert!(tokens.is_sorted(), "{tokens:?}");
    }
    of_follower.shutdown_background();
}
