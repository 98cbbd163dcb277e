//! A member that loses its log while one of its answers is still on its way to the leader.

use super::super::frames::{APPEND, untag};
use super::super::messages::Candidacy;
use super::cluster::{Node, until};
use super::net::{Net, member};
use super::snapshots::vote;
use crate::raft_types::encoding::Encoded;
use crate::raft_types::{Entry, LogId, Membership, Payload, TypeConfig};
use kunci_harness::virtual_time;
use kunci_transport::{Frame, Frames, Incoming, Purpose};
use kunci_types::{NodeId, RaftTerm};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteResponse};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep;

/// How many entries of the first term the leader has. The first entry of its own term has this index. With this number, the
/// last request of the leader's search brings that entry.
const EARLIER_ENTRIES: u64 = 38;

/// Node 2. It acknowledges the leader's last entry, and loses its log before that answer arrives.
#[derive(Default)]
struct Forgetful {
    log_length: AtomicU64,
    has_lost: AtomicBool,
    told_of_loss: Notify,
    has_answered_late: AtomicBool,
}

impl Forgetful {
    async fn serve(self: Arc<Self>, mut taken: mpsc::Receiver<Incoming>) {
        while let Some(Incoming { purpose, connection, .. }) = taken.recv().await {
            tokio::spawn(Arc::clone(&self).serve_one(purpose, connection.into_frames()));
        }
    }

    async fn serve_one(self: Arc<Self>, purpose: Purpose, mut connection: Frames) {
        while let Ok(Some(frame)) = connection.reader.read(1 << 20).await {
            let answer = if purpose == Purpose::Append {
                let (number, Encoded(request)): (u64, _) = frame.value().unwrap();
                Frame::holding(APPEND, &(number, Encoded(self.append(&request).await)))
            } else {
                let (tag, question) = untag(&frame).unwrap();
                let request: Candidacy = question.value().unwrap();
                let granted = VoteResponse::<TypeConfig>::new(request.vote, None, true);
                Frame::holding(question.kind, &(tag, Encoded(granted)))
            };
            drop(connection.writer.send(&answer.unwrap()).await);
        }
    }

    async fn append(&self, request: &AppendEntriesRequest<TypeConfig>) -> AppendResult<TypeConfig> {
        let length = self.log_length.load(Relaxed);
        if let Some(missing) = request.prev_log_id.filter(|previous| previous.index >= length) {
            self.told_of_loss.notify_waiters();
            return Err(AppendError::Conflict { log_id: missing, hint: None });
        }
        let Some(last) = request.entries.last().map(|entry| entry.log_id) else {
            return Ok(request.prev_log_id);
        };
        if self.has_lost.load(Relaxed) {
            // It never gets the entries again.
            return std::future::pending().await;
        }
        if last.index < EARLIER_ENTRIES {
            self.log_length.fetch_max(last.index + 1, Relaxed);
            return Ok(Some(last));
        }
        self.log_length.store(0, Relaxed);
        self.has_lost.store(true, Relaxed);
        self.told_of_loss.notified().await;
        sleep(Duration::from_millis(10)).await;
        self.has_answered_late.store(true, Relaxed);
        Ok(Some(last))
    }
}

/// Node 3 is down, so the entry is only on the leader's disk. The late answer belongs to the leader's search for the end of the
/// member's log.
#[virtual_time::test]
async fn an_answer_from_before_the_loss_of_a_log_commits_nothing() {
    let net = Net::default();
    let leader = Node::start(&net, NodeId::new(1)).await;
    let (taken, _endpoint) = net.scripted(2);
    let forgetful =
        Arc::new(Forgetful { log_length: AtomicU64::new(EARLIER_ENTRIES - 1), ..Forgetful::default() });
    tokio::spawn(Arc::clone(&forgetful).serve(taken));
    let members: BTreeMap<_, _> = (1..=3).map(|id| (NodeId::new(id), member(id))).collect();
    let membership = Membership::new(vec![members.keys().copied().collect()], members).unwrap();
    let entries = (0..EARLIER_ENTRIES).map(|index| Entry {
        log_id: LogId::new_term_index(1, index),
        payload: if index == 0 { Payload::Membership(membership.clone()) } else { Payload::Blank },
    });
    let vote = vote(RaftTerm::new(1), 3);
    let earlier =
        AppendEntriesRequest { vote, prev_log_id: None, entries: entries.collect(), leader_commit: None };
    drop(leader.raft.append_entries(earlier).await.unwrap());

    until("the late answer is sent", || forgetful.has_answered_late.load(Relaxed)).await;
    sleep(Duration::from_millis(200)).await;

    assert_eq!(leader.leader(), Some(leader.id));
    assert_eq!(leader.raft.metrics().borrow_watched().local_committed, None);
}
