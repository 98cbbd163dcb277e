//! A leader that is deposed while its callers wait, and then gets a snapshot.

use super::cluster::{Cluster, until};
use super::net::Net;
use super::snapshots::{source, vote};
use crate::raft_types::{EntryBytes, LogId};
use futures::future::join_all;
use kunci_core::command::Entry;
use kunci_harness::virtual_time::{self, promptly};
use kunci_types::{ClusterTime, LogIndex, NodeId, RaftTerm};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::AppendEntriesRequest;
use std::pin::pin;

/// The snapshot covers the first of three entries that callers wait for. The other two are committed while it is installed.
#[virtual_time::test]
async fn a_snapshot_ends_the_wait_for_the_entries_that_it_covers_and_later_ones_are_applied() {
    let (_source, snapshot) = source(&Net::default(), 100).await;
    let covered = snapshot.meta.last_log_id.unwrap().index;
    let cluster = Cluster::start().await;
    let node = cluster.node(NodeId::new(1));
    cluster.all_applied(LogIndex::new(covered - 1)).await;
    (2..=3).for_each(|other| cluster.net.part(1, other));
    let entry = EntryBytes(Entry::new(ClusterTime::from_ms(1), Vec::new()).encode().into());
    let mut writes = pin!(join_all((0..3).map(|_| node.raft.client_write(entry.clone()))));
    assert!(futures::poll!(&mut writes).is_pending());
    let last = Some(LogId::new_term_index(1, covered + 2));
    until("the entries are in its log", || node.raft.data_metrics().borrow_watched().last_log == last).await;
    let successor = vote(RaftTerm::new(5), 2);
    let heartbeat = |leader_commit| {
        let request =
            AppendEntriesRequest { vote: successor, prev_log_id: last, entries: Vec::new(), leader_commit };
        node.raft.append_entries(request)
    };
    drop(heartbeat(None).await.unwrap());

    let (installed, committed) =
        tokio::join!(biased; node.raft.install_full_snapshot(successor, snapshot), heartbeat(last));

    assert!(installed.is_ok() && committed.is_ok(), "{installed:?} {committed:?}");
    let written = promptly(writes).await;
    assert!(
        matches!(
            &written[..],
            [Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))), Ok(_), Ok(_)]
        ),
        "{written:?}"
    );
}
