//! Proposes entries to a quorum.
//!
//! An entry is appended in the term that gave it its time, or not at all. No later entry overtakes one that the library
//! defers.

use super::Quorum;
use crate::leadership::term::InFlight;
use crate::log_answer::Refusal;
use crate::mode::WrittenEntry;
use crate::raft_types::{EntryBytes, LogId, TypeConfig};
use futures::future::BoxFuture;
use kunci_process::timeout;
use kunci_types::{LogIndex, RaftTerm};
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::vote::leader_id_std::CommittedLeaderId;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

/// How long a proposed entry may take before its commands' outcomes count as unknown.
const OUTCOME_WITHIN: Duration = Duration::from_secs(10);
/// The time until an entry that the library defers is tried again.
pub(super) const AGAIN_AFTER: Duration = Duration::from_millis(20);

impl Quorum {
    /// Returns when the entry has its place in the log, or never will: so entries keep the order of these calls.
    ///
    /// The library defers entries when its followers were silent for longer than an election takes. They may just have stalled
    /// for a moment, so callers aren't refused: the entry is tried again until this node stops serving.
    pub(crate) async fn append(&self, bytes: EntryBytes, in_flight: &InFlight) -> AppendedEntry {
        let over = in_flight.over();
        let mut limit: EntryLimit = Box::pin(async move { drop(timeout(OUTCOME_WITHIN, over).await) });
        let mut was_put_off = false;
        loop {
            let tried = tokio::select! {
                biased;
                () = &mut limit => None,
                tried = self.try_append(bytes.clone(), in_flight.term()) => tried,
            };
            match tried {
                Some(AppendTry::Taken(entry)) => {
                    return AppendedEntry::Proposed(ProposedEntry { entry, limit });
                }
                Some(AppendTry::Decided(outcome)) => return AppendedEntry::Decided(outcome),
                None => return AppendedEntry::Decided(Err(Refusal::OutcomeUnknown)),
                Some(AppendTry::PutOff) => {}
            }
            if !std::mem::replace(&mut was_put_off, true) {
                self.parts.machine.measures.entries_put_off.count();
            }
            if timeout(AGAIN_AFTER, &mut limit).await.is_ok() {
                return AppendedEntry::Decided(Err(Refusal::NoLeader));
            }
        }
    }

    /// `None` when the library has ended.
    async fn try_append(&self, bytes: EntryBytes, term: RaftTerm) -> Option<AppendTry> {
        let mut entry = self.submit(bytes, term).await?;
        // The library handles its messages in order, and refuses an entry at once or takes it.
        self.raft.with_raft_state(|_| ()).await.ok()?;
        Some(match entry.outcome.try_recv() {
            Err(TryRecvError::Empty) => AppendTry::Taken(entry),
            Ok(Err(error)) if puts_off(&error) => AppendTry::PutOff,
            outcome => AppendTry::Decided(written(outcome.ok())),
        })
    }

    /// Gives an entry to the library, which refuses it unless this node leads in `term`. `None` when the library has ended.
    pub(super) async fn submit(&self, bytes: EntryBytes, term: RaftTerm) -> Option<SubmittedEntry> {
        let (responder, committed, outcome) = ProgressResponder::<TypeConfig, WriteOutcome>::new();
        let leader = CommittedLeaderId::new(term.get());
        self.raft.write(bytes).with_leader(leader).responder(responder).await.ok()?;
        Some(SubmittedEntry { _committed: committed, outcome })
    }
}

type WriteOutcome = ClientWriteResult<TypeConfig>;
/// Resolves when this node can no longer learn an entry's outcome: after a timeout, or when it loses its quorum or leadership.
type EntryLimit = BoxFuture<'static, ()>;

enum AppendTry {
    Taken(SubmittedEntry),
    PutOff,
    Decided(Result<WrittenEntry, Refusal>),
}

/// An entry that the library was given.
pub(super) struct SubmittedEntry {
    /// Unused, but the library logs a warning if it is dropped.
    _committed: oneshot::Receiver<LogId>,
    outcome: oneshot::Receiver<WriteOutcome>,
}

impl SubmittedEntry {
    /// Waits until the entry is on a quorum's disks and applied.
    pub(super) async fn written(mut self) -> Result<WrittenEntry, Refusal> {
        written((&mut self.outcome).await.ok())
    }
}

/// An entry that is in the leader's log.
pub(crate) struct ProposedEntry {
    entry: SubmittedEntry,
    limit: EntryLimit,
}

impl ProposedEntry {
    /// Waits until the entry is on a quorum's disks and applied, or until that can't be learnt any more.
    pub(crate) async fn outcome(self) -> Result<WrittenEntry, Refusal> {
        tokio::select! {
            biased;
            outcome = self.entry.written() => outcome,
            () = self.limit => Err(Refusal::OutcomeUnknown),
        }
    }
}

fn written(outcome: Option<WriteOutcome>) -> Result<WrittenEntry, Refusal> {
    match outcome {
        Some(Ok(written)) => {
            Ok(WrittenEntry { index: LogIndex::new(written.log_id.index), replies: written.data })
        }
        // The library returns this error only for entries that it never appended.
        Some(Err(ClientWriteError::ForwardToLeader(_))) => Err(Refusal::NoLeader),
        Some(Err(_)) | None => Err(Refusal::OutcomeUnknown),
    }
}

/// Whether the error means that the library has deferred the write, and may accept it later.
pub(super) fn puts_off(error: &ClientWriteError<TypeConfig>) -> bool {
    matches!(error, ClientWriteError::ForwardToLeader(to) if to.reason == ForwardReason::LeaseExpired)
}

/// The result of appending an entry: it is in the log and awaits its commit, or its outcome is already known.
pub(crate) enum AppendedEntry {
    Proposed(ProposedEntry),
    Decided(Result<WrittenEntry, Refusal>),
}

impl AppendedEntry {
    pub(crate) async fn outcome(self) -> Result<WrittenEntry, Refusal> {
        match self {
            Self::Proposed(proposed) => proposed.outcome().await,
            Self::Decided(outcome) => outcome,
        }
    }
}
