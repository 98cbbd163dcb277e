//! Commands are applied in order of arrival, also when the consensus library defers entries.

use kunci_core::reply::AcquireReply;
use kunci_harness::commands::{acquire, decided, final_reply};
use kunci_harness::replica_cluster::Cluster;
use kunci_harness::virtual_time;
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

/// The only follower's answers are late enough that the library defers entries, but not so late that the leader gives up its quorum.
#[virtual_time::test]
async fn no_entry_passes_one_that_was_put_off() {
    let cluster = Cluster::of(2).await;
    let (leader, [from, to]) = (&cluster.nodes[0].replica, [0, 1].map(|at| &cluster.nodes[at].member.peer));
    cluster.cuts.delay_answers(from, to);
    tokio::time::sleep(Duration::from_millis(500)).await;
    let answers = async {
        tokio::time::sleep(Duration::from_millis(150)).await;
        cluster.cuts.let_answers_through(from, to);
    };

    let (tokens, ()) = tokio::join!(tokens(leader, 0..100), answers);

    assert!(leader.measures().entries_put_off.get() > 0, "no entry was put off");
    assert!(tokens.len() == 100 && tokens.is_sorted(), "{tokens:?}");
}
