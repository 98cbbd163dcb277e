//! The seam between a replica and the way in which its cluster agrees: by a quorum, or by priority.
//!
//! Owns: everything that the rest of the replica may ask of either. Never: a decision; each call goes to one side.

use crate::config::{AgreementSettings, ReplicaConfig};
use crate::leadership::term::InFlight;
use crate::log_answer::Refusal;
use crate::members::ChangeRefused;
use crate::members::hand_over::HandsOver as _;
use crate::members::member_report::MemberReport;
use crate::members::membership::Membership;
use crate::priority::Priority;
use crate::quorum::{ProposedEntry, Quorum};
use crate::raft_types::{EntryBytes, EntryReplies};
use crate::replica_parts::ReplicaParts;
use crate::state_machine::StateMachine;
use crate::storage::log_store::LogStore;
use futures::future::BoxFuture;
use kunci_transport::IncomingConnections;
use kunci_types::{LogIndex, NodeId, NodeRole, RaftTerm};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A running agreement. A clone is another handle to the same.
#[derive(Clone)]
pub(crate) enum Agreement {
    Quorum(Arc<Quorum>),
    Priority(Arc<Priority>),
}

/// What an agreement starts with.
pub(crate) struct AgreementInputs<'a> {
    pub(crate) parts: Arc<ReplicaParts>,
    pub(crate) config: &'a ReplicaConfig,
    pub(crate) log: LogStore,
    pub(crate) state_machine: StateMachine,
    pub(crate) incoming: IncomingConnections,
    pub(crate) founded: Founded,
}

/// When the cluster was formed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Founded {
    /// By this start.
    Now,
    Earlier,
}

/// What an agreement knows at one moment, without asking another node.
pub(crate) struct AgreementStatus {
    pub(crate) role: NodeRole,
    pub(crate) term: RaftTerm,
    pub(crate) membership: Membership,
    /// Of the members that were heard of lately.
    pub(crate) reports: BTreeMap<NodeId, MemberReport>,
    pub(crate) ids_used: NodeId,
    /// These two may be older than the state, and are `None` where the state says it all.
    pub(crate) last_index: Option<LogIndex>,
    pub(crate) committed_index: Option<LogIndex>,
    pub(crate) blocks_today: usize,
}

/// An entry that has its place behind all earlier ones.
pub(crate) enum AppendedEntry {
    Proposed(ProposedEntry),
    Decided(Result<WrittenEntry, Refusal>),
}

/// An entry that is agreed on, and applied here.
pub(crate) struct WrittenEntry {
    pub(crate) index: LogIndex,
    pub(crate) replies: EntryReplies,
}

impl AppendedEntry {
    pub(crate) async fn outcome(self) -> Result<WrittenEntry, Refusal> {
        match self {
            Self::Proposed(proposed) => proposed.outcome().await,
            Self::Decided(outcome) => outcome,
        }
    }
}

impl Agreement {
    pub(crate) async fn start(inputs: AgreementInputs<'_>) -> Result<Self, String> {
        match &inputs.config.agreement {
            AgreementSettings::Quorum => Quorum::start(inputs).await.map(Self::Quorum),
            AgreementSettings::Priority(settings) => {
                let started = Priority::start(inputs, settings.clone()).await;
                started.map(Self::Priority).map_err(|error| error.to_string())
            }
        }
    }

    /// Returns when the entry has its place behind all earlier ones, or is refused.
    pub(crate) async fn append(&self, entry: EntryBytes, in_flight: &InFlight) -> AppendedEntry {
        match self {
            Self::Quorum(quorum) => quorum.append(entry, in_flight).await,
            Self::Priority(priority) => AppendedEntry::Decided(priority.append(entry)),
        }
    }

    /// Succeeds if this node leads now, and its state has everything that it must show to a read.
    pub(crate) async fn prove_lead(&self) -> Result<(), Refusal> {
        match self {
            Self::Quorum(quorum) => quorum.prove_lead().await,
            Self::Priority(priority) => priority.prove_lead(),
        }
    }

    pub(crate) fn status(&self) -> AgreementStatus {
        match self {
            Self::Quorum(quorum) => quorum.status(),
            Self::Priority(priority) => priority.status(),
        }
    }

    pub(crate) fn hand_over(&self, to: Option<NodeId>) -> BoxFuture<'_, Result<NodeId, ChangeRefused>> {
        Box::pin(async move {
            match self {
                Self::Quorum(quorum) => quorum.hand_over(to).await,
                Self::Priority(priority) => priority.hand_over(to).await,
            }
        })
    }

    /// Notes that this node is about to stop.
    pub(crate) fn leave(&self) {
        match self {
            Self::Quorum(_) => {}
            Self::Priority(priority) => priority.leave(),
        }
    }

    /// The quorum, whose members can be changed while it runs.
    pub(crate) fn quorum(&self) -> Result<&Arc<Quorum>, ChangeRefused> {
        match self {
            Self::Quorum(quorum) => Ok(quorum),
            Self::Priority(_) => Err(ChangeRefused::BySettings),
        }
    }

    pub(crate) fn trigger_snapshot(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match self {
                Self::Quorum(quorum) => quorum.trigger_snapshot().await,
                Self::Priority(priority) => priority.trigger_snapshot(),
            }
        })
    }

    /// Closes the log. The replica's `stopped` must be cancelled before.
    pub(crate) fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match self {
                Self::Quorum(quorum) => quorum.stop().await,
                Self::Priority(priority) => priority.stop().await,
            }
        })
    }
}
