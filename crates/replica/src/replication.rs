//! The interface between a replica and its replication mode. Each call is dispatched to the quorum or the priority
//! implementation.

use crate::config::ReplicationSettings;
use crate::leadership::term::InFlight;
use crate::log_answer::Refusal;
use crate::members::ChangeRefused;
use crate::mode::hand_over::HandsOver as _;
use crate::mode::{ReplicationInputs, ReplicationStatus};
use crate::priority::Priority;
use crate::quorum::{AppendedEntry, Quorum};
use crate::raft_types::EntryBytes;
use futures::future::BoxFuture;
use kunci_types::{NodeId, RaftTerm};
use std::sync::Arc;

/// The running replication mode. Clones share the same state.
#[derive(Clone)]
pub(crate) enum Replication {
    Quorum(Arc<Quorum>),
    Priority(Arc<Priority>),
}

impl Replication {
    pub(crate) async fn start(inputs: ReplicationInputs<'_>) -> Result<Self, String> {
        match &inputs.config.replication {
            ReplicationSettings::Quorum => Quorum::start(inputs).await.map(Self::Quorum),
            ReplicationSettings::Priority(settings) => {
                let started = Priority::start(inputs, settings.clone()).await;
                started.map(Self::Priority).map_err(|error| error.to_string())
            }
        }
    }

    /// Returns when the entry is ordered after all earlier ones, or is refused.
    pub(crate) async fn append(&self, entry: EntryBytes, in_flight: &InFlight) -> AppendedEntry {
        match self {
            Self::Quorum(quorum) => quorum.append(entry, in_flight).await,
            Self::Priority(priority) => AppendedEntry::Decided(priority.append(entry)),
        }
    }

    /// Succeeds if this node leads now, and has applied every entry that a read must see.
    pub(crate) async fn prove_lead(&self) -> Result<(), Refusal> {
        match self {
            Self::Quorum(quorum) => quorum.prove_lead().await,
            Self::Priority(priority) => priority.prove_lead(),
        }
    }

    pub(crate) fn term(&self) -> RaftTerm {
        match self {
            Self::Quorum(quorum) => quorum.term(),
            Self::Priority(priority) => priority.term(),
        }
    }

    pub(crate) fn status(&self) -> ReplicationStatus {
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

    /// The quorum replication, for a change of the members. Fails in a priority cluster, whose members are a setting.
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
