//! What both replication modes share: their inputs and results, the hand-over, and the checks of the feature level.

pub(crate) mod feature_level;
pub(crate) mod hand_over;

use crate::config::ReplicaConfig;
use crate::members::member_report::MemberReport;
use crate::members::membership::Membership;
use crate::raft_types::EntryReplies;
use crate::replica_parts::ReplicaParts;
use crate::state_machine::StateMachine;
use crate::storage::log_store::LogStore;
use kunci_transport::IncomingConnections;
use kunci_types::{LogIndex, NodeId, NodeRole, RaftTerm};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a replication mode needs to start.
pub(crate) struct ReplicationInputs<'a> {
    pub(crate) parts: Arc<ReplicaParts>,
    pub(crate) config: &'a ReplicaConfig,
    pub(crate) log: LogStore,
    pub(crate) state_machine: StateMachine,
    pub(crate) incoming: IncomingConnections,
    pub(crate) founded: Founded,
}

/// Whether this start formed the cluster, or an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Founded {
    /// This start formed it.
    Now,
    Earlier,
}

/// What the replication mode knows at one moment, without asking another node.
pub(crate) struct ReplicationStatus {
    pub(crate) role: NodeRole,
    pub(crate) term: RaftTerm,
    pub(crate) membership: Membership,
    /// The reports of the members that were heard from recently.
    pub(crate) reports: BTreeMap<NodeId, MemberReport>,
    pub(crate) ids_used: NodeId,
    /// This field and the next may lag behind the state machine. They are `None` where only the state machine has the value.
    pub(crate) last_index: Option<LogIndex>,
    pub(crate) committed_index: Option<LogIndex>,
    pub(crate) blocks_today: usize,
}

/// An entry that is committed, and applied on this node.
pub(crate) struct WrittenEntry {
    pub(crate) index: LogIndex,
    pub(crate) replies: EntryReplies,
}
