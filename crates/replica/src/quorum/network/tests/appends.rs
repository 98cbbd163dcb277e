//! Entries and heartbeats in a cluster of three.

use super::cluster::{Cluster, until};
use kunci_harness::virtual_time;
use kunci_transport::Purpose;
use kunci_types::LogIndex;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Hundreds of entries and heartbeats use only two connections to each follower.
#[virtual_time::test]
async fn all_three_get_every_entry_over_one_connection_for_entries_and_one_for_heartbeats() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    let index = leader.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
    sleep(Duration::from_millis(300)).await;
    let before = others.map(|other| other.came_in(leader.id, Purpose::Append));
    for _ in 0..200 {
        leader.write(Vec::new()).await;
    }
    leader.fill(300).await;
    sleep(Duration::from_millis(500)).await;
    cluster.all_applied(LogIndex::new(leader.applied().get())).await;
    cluster.same_state();
    for (other, before) in others.into_iter().zip(before) {
        // The leader's first request to an empty log is rejected as a conflict, which closes that connection.
        assert!(before <= 3, "{before} connections during the election");
        assert_eq!(other.came_in(leader.id, Purpose::Append), before);
    }
}

/// Each transfer of leadership takes exactly one election.
#[virtual_time::test]
async fn the_lead_passes_to_the_member_that_is_named_and_back() {
    let cluster = Cluster::start().await;
    for _ in 0..3 {
        let leader = cluster.leader().await;
        let index = leader.write(Vec::new()).await;
        cluster.all_applied(LogIndex::new(index)).await;
        let [heir, _] = cluster.others(leader);
        let term = leader.term();
        leader.raft.trigger().transfer_leader(heir.id).await.unwrap();
        until("the heir leads", || heir.leader() == Some(heir.id)).await;
        assert_eq!(heir.term(), term + 1, "it took one election");
        assert_eq!(cluster.leader().await.id, heir.id);
    }
    let index = cluster.leader().await.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
}

/// A member that is cut off asks for pre-votes before it stands for election, and gets none.
#[virtual_time::test]
async fn a_member_that_was_cut_off_deposes_nobody_when_it_comes_back() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let [lonely, other] = cluster.others(leader);
    let term = leader.term();
    for peer in [leader.id, other.id] {
        cluster.net.part(lonely.id.get(), peer.get());
    }
    sleep(Duration::from_millis(3_500)).await;
    assert_eq!(lonely.term(), term, "its pre-votes were not granted by silence");
    for peer in [leader.id, other.id] {
        cluster.net.join(lonely.id.get(), peer.get());
    }
    let index = leader.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
    assert_eq!((leader.term(), leader.leader()), (term, Some(leader.id)));
}

#[virtual_time::test]
async fn a_lost_answer_wedges_nothing() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    for _ in 0..3 {
        for other in cluster.others(leader) {
            cluster.net.route(leader.id, other.id).lose_back.fetch_add(1, Relaxed);
        }
        // The entry itself arrived; only both answers to it are gone.
        let written = timeout(Duration::from_secs(5), leader.write(Vec::new())).await;
        cluster.all_applied(LogIndex::new(written.unwrap())).await;
    }
}

/// The library's own time limit for an answer is 50 ms.
#[virtual_time::test]
async fn a_follower_whose_answers_take_300_ms_keeps_its_connections() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let [slow, _] = cluster.others(leader);
    leader.write(Vec::new()).await;
    sleep(Duration::from_millis(200)).await;
    let (term, before) = (leader.term(), slow.came_in(leader.id, Purpose::Append));
    cluster.net.route(leader.id, slow.id).late_back_ms.store(300, Relaxed);
    for _ in 0..10 {
        leader.write(Vec::new()).await;
        sleep(Duration::from_millis(200)).await;
    }
    cluster.net.route(leader.id, slow.id).late_back_ms.store(0, Relaxed);
    cluster.all_applied(LogIndex::new(leader.applied().get())).await;
    assert_eq!(slow.came_in(leader.id, Purpose::Append), before);
    assert_eq!(cluster.leader().await.term(), term);
}

/// Without heartbeats, a follower would stand for election after about 600 ms.
#[virtual_time::test]
async fn followers_whose_answers_are_held_up_for_900_ms_go_on_hearing_their_leader() {
    let cluster = Cluster::start_with(150).await;
    let leader = cluster.leader().await;
    leader.write(Vec::new()).await;
    let term = leader.term();
    let routes = cluster.others(leader).map(|other| cluster.net.route(leader.id, other.id));

    routes.iter().for_each(|route| route.late_back_ms.store(900, Relaxed));
    sleep(Duration::from_millis(800)).await;
    routes.iter().for_each(|route| route.late_back_ms.store(0, Relaxed));
    sleep(Duration::from_millis(500)).await;

    assert!(cluster.nodes.iter().all(|node| (node.term(), node.leader()) == (term, Some(leader.id))));
}

/// The old leader reconnects, and truncates the entries that never reached a quorum.
#[virtual_time::test]
async fn a_leader_that_was_cut_off_follows_the_new_one_and_drops_what_only_it_had() {
    let cluster = Cluster::start().await;
    let old = cluster.leader().await;
    let index = old.write(Vec::new()).await;
    cluster.all_applied(LogIndex::new(index)).await;
    let [one, other] = cluster.others(old);
    for peer in [one.id, other.id] {
        cluster.net.part(old.id.get(), peer.get());
    }
    let raft = old.raft.clone();
    let lost = tokio::spawn(async move {
        let entry = kunci_core::command::Entry::new(kunci_types::ClusterTime::from_ms(1), Vec::new());
        let entry = crate::raft_types::EntryBytes(entry.encode().into());
        raft.client_write(entry).await.is_err()
    });
    let new = cluster.leader_among(&[one.id, other.id]).await;
    new.fill(200).await;
    for peer in [one.id, other.id] {
        cluster.net.join(old.id.get(), peer.get());
    }
    cluster.all_applied(LogIndex::new(new.applied().get())).await;
    assert!(timeout(Duration::from_secs(5), lost).await.unwrap().unwrap(), "its write was not acknowledged");
    assert_eq!(old.leader(), Some(new.id));
    cluster.same_state();
}

/// A follower records when it last heard its leader, and the leader answers its health report.
#[virtual_time::test]
async fn followers_note_that_they_hear_the_leader_and_answer_pulses() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    for other in cluster.others(leader) {
        until("it has heard the leader", || other.host.roster.silent_for(leader.id).is_some()).await;
        assert!(other.host.roster.silent_for(leader.id).unwrap() < Duration::from_millis(500));
        let report = crate::members::member_report::MemberReport::default();
        let reports =
            other.peer_requests.report(leader.id, "", &report, Duration::from_secs(1)).await.unwrap();
        assert_eq!(reports.leader, Some(other.id), "the test's leader answers who asked");
    }
}
