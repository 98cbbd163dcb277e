//! Answers that reach a leader after it was cut off.

use kunci_harness::commands::{grant, held};
use kunci_harness::replica_cluster::{Cluster, Node, until};
use kunci_harness::virtual_time;
use std::time::Duration;
use tokio::time::sleep;

/// Checks guarantee S8 (no stale reads): the followers may have elected another leader since they answered. The first answer
/// commits an entry. The second names the same entry as the later notice of that commit, and must not count as its answer.
#[virtual_time::test]
async fn responses_to_appends_sent_before_a_read_do_not_confirm_leadership_for_it() {
    const STEP: Duration = Duration::from_millis(30);
    let cluster = Cluster::of(3).await;
    let Node { replica: leader, member, .. } = cluster.led().await;
    let followers: Vec<&Node> = cluster.nodes.iter().filter(|node| node.member.peer != member.peer).collect();
    grant(leader, 0).await.unwrap();
    sleep(STEP).await;
    let before = leader.readings().last_index;
    followers.iter().for_each(|node| cluster.cuts.delay_answers(&member.peer, &node.member.peer));

    let read = async {
        until("both have the entry", || {
            followers.iter().all(|node| node.replica.readings().last_index > before)
        })
        .await;
        followers.iter().for_each(|node| cluster.cuts.cut_both_ways(&member.peer, &node.member.peer));
        let answers = async {
            for node in &followers {
                sleep(STEP).await;
                cluster.cuts.let_answers_through(&member.peer, &node.member.peer);
            }
        };
        tokio::join!(held(leader), answers).0
    };
    let (_, read) = tokio::join!(grant(leader, 1), read);

    assert!(read.is_err(), "a leader that was cut off has answered {read:?}");
}
