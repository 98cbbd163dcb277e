//! Confirms for reads that this node leads. The reads that wait share one confirmation, so their number hardly matters to the
//! replication thread.

use super::Quorum;
use crate::log_answer::Refusal;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use kunci_process::timeout;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::ReadPolicy;
use openraft::raft::linearizable_read::LinearizerOption;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long a read may wait for the leader's proof that it leads.
const READ_WITHIN: Duration = Duration::from_secs(2);
/// The most confirmations in flight.
const ROUNDS_MAX: usize = 4;

pub(super) type WaitingRead = oneshot::Sender<Result<(), Refusal>>;

/// Ends with the replica. A confirmation begins only after all its reads have arrived.
pub(super) async fn confirm_in_rounds(
    quorum: Arc<Quorum>,
    mut waiting: mpsc::UnboundedReceiver<WaitingRead>,
) {
    let (mut rounds, mut reads) = (FuturesUnordered::new(), Vec::new());
    loop {
        tokio::select! {
            biased;
            () = quorum.parts.tasks.stopped.cancelled() => return,
            Some(()) = rounds.next() => {}
            _ = waiting.recv_many(&mut reads, usize::MAX), if rounds.len() < ROUNDS_MAX => {
                rounds.push(quorum.confirm_for(std::mem::take(&mut reads)));
            }
        }
    }
}

impl Quorum {
    /// Waits until a quorum has confirmed that this node leads, and all that was committed by then is applied.
    pub(crate) async fn prove_lead(&self) -> Result<(), Refusal> {
        self.parts.leadership.term.check_served()?;
        let (read, proved) = oneshot::channel();
        drop(self.reads.send(read));
        self.within_term(async { proved.await.unwrap_or(Err(Refusal::NoLeader)) }).await
    }

    async fn confirm_for(&self, reads: Vec<WaitingRead>) {
        let proved = self.within_term(self.confirm_lead()).await;
        for read in reads {
            // The reader may have stopped waiting.
            read.send(proved).ok();
        }
    }

    async fn within_term(&self, proof: impl Future<Output = Result<(), Refusal>>) -> Result<(), Refusal> {
        let term = &self.parts.leadership.term;
        tokio::select! {
            biased;
            proved = timeout(READ_WITHIN, proof) => proved.unwrap_or(Err(Refusal::NoQuorum)),
            () = term.over() => Err(term.refusal()),
        }
    }

    /// The library sends the heartbeats, and waits until the committed entries are applied.
    async fn confirm_lead(&self) -> Result<(), Refusal> {
        // Read-index only, since a lease read trusts the members' clocks. The library's default wait is shorter than the time
        // after which this node gives up its term, so a short stall could end a read.
        let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(READ_WITHIN);
        self.raft.ensure_linearizable(option).await.map(drop).map_err(|error| match error {
            RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => Refusal::NoQuorum,
            RaftError::APIError(LinearizableReadError::ForwardToLeader(_)) | RaftError::Fatal(_) => {
                Refusal::NoLeader
            }
        })
    }
}
