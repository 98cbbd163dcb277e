//! A snapshot that comes while another is being installed, with entries to apply in between.

use super::cluster::{Node, until};
use super::net::Net;
use super::snapshots::{send, source, vote};
use crate::quorum::Snapshot;
use crate::raft_types::{Entry, LogId, Payload, TypeConfig};
use kunci_types::{NodeId, RaftTerm};
use openraft::raft::AppendEntriesRequest;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// Node 1 has entries that it doesn't know to be committed. While it installs a small snapshot, it gets two probes for the end of
/// its log, and then a larger snapshot. Returns what `install` says of both.
async fn overlapping<T>(install: impl AsyncFn(&Net, &Node, &Snapshot) -> T) -> (T, T) {
    let ((_one, small), (_other, large)) =
        (source(&Net::default(), 100).await, source(&Net::default(), 900).await);
    let net = Net::default();
    let node = Node::start(&net, NodeId::new(1)).await;
    let id = |index| LogId::new_term_index(1, index);
    let append = |term, prev_log_id, entries| {
        let vote = vote(RaftTerm::new(term), 2);
        node.raft.append_entries(AppendEntriesRequest::<TypeConfig> {
            vote,
            prev_log_id,
            entries,
            leader_commit: None,
        })
    };
    let entries = (0..20).map(|index| Entry { log_id: id(index), payload: Payload::Blank });
    assert!(append(1, None, entries.collect()).await.unwrap().is_ok());

    // Holding the state's lock blocks the install.
    let (machine, (go_on, held)) = (Arc::clone(&node.machine), std::sync::mpsc::sync_channel(0));
    std::thread::spawn(move || machine.view(|_| held.iter().count()));
    go_on.send(()).unwrap();
    let has_accepted = async |snapshot: &Snapshot| {
        node.raft.with_raft_state(|state| state.snapshot_meta.last_log_id).await
            == Ok(snapshot.meta.last_log_id)
    };
    let meanwhile = async {
        until("the first snapshot is kept", || node.host.snapshots.newest().is_some()).await;
        let mut probes =
            pin!(futures::future::join_all([6, 7].map(|index| append(5, Some(id(index)), Vec::new()))));
        assert!(futures::poll!(&mut probes).is_pending() && has_accepted(&small).await);
        let let_go = async {
            for _ in 0..100 {
                if !has_accepted(&large).await {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            }
            drop(go_on);
        };
        tokio::join!(install(&net, &node, &large), let_go, probes).0
    };
    tokio::join!(install(&net, &node, &small), meanwhile)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_consensus_library_installs_both() {
    let installed = overlapping(async |_, node, snapshot| {
        node.raft.install_full_snapshot(vote(RaftTerm::new(5), 2), snapshot.clone()).await
    });
    let (small, large) = installed.await;
    assert!(small.is_ok() && large.is_ok(), "{small:?} {large:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_installs_one_after_the_other() {
    let sent =
        overlapping(async |net, _, snapshot| send(net, vote(RaftTerm::new(5), 2), snapshot, pending()).await);
    let (small, large) = sent.await;
    assert!(small.is_ok() && large.is_ok(), "{small:?} {large:?}");
}
