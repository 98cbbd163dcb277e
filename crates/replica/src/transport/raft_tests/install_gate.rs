//! A snapshot that comes right behind a new leader's first appends: the library's issue 2116.

use super::cluster::Node;
use super::net::Net;
use super::snapshots::{source, vote};
use crate::raft_types::{Entry, LogId, Payload, Snapshot, TypeConfig};
use kunci_types::{NodeId, RaftTerm};
use openraft::errors::Fatal;
use openraft::raft::AppendEntriesRequest;

/// Node 1 has the first entries of node 2's log, and doesn't know that they are committed. Then node 2 leads in a later term, and
/// two of its probes for the end of that log are still in the library when `install` brings its snapshot.
async fn behind_two_probes<T>(install: impl AsyncFnOnce(&Node, Snapshot) -> T) -> T {
    let net = Net::default();
    let (_source, snapshot) = source(&net, 500).await;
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
    let entries = (0..3).map(|index| Entry { log_id: id(index), payload: Payload::Blank });
    assert!(append(1, None, entries.collect()).await.unwrap().is_success());

    let probes = futures::future::join_all([1, 2].map(|index| append(5, Some(id(index)), Vec::new())));
    tokio::join!(biased; probes, install(&node, snapshot)).1
}

/// When this fails, the library is mended, and the gate can go.
#[tokio::test]
async fn the_library_panics_without_the_gate() {
    let installed = behind_two_probes(async |node, snapshot| {
        node.raft.install_full_snapshot(vote(RaftTerm::new(5), 2), snapshot).await
    });
    assert_eq!(installed.await, Err(Fatal::Panicked));
}

#[tokio::test]
async fn the_snapshot_is_installed_through_the_gate() {
    behind_two_probes(async |node, snapshot| {
        let last = snapshot.meta.last_log_id.unwrap();
        node.host.gate.install(&node.raft, vote(RaftTerm::new(5), 2), snapshot).await.unwrap();
        assert_eq!(node.applied().get(), last.index);
    })
    .await;
}
