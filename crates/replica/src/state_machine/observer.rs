//! The interface through which the audit log observes applied entries, in the log's order.

use crate::log_answer::Refusal;
use crate::raft_types::StoredMembership;
use crate::storage::data_directory::DirectoryLock;
use kunci_core::command::{Command, Entry};
use kunci_core::event::Event;
use kunci_core::reply::{Placed, Reply};
use kunci_core::session::SessionChange;
use kunci_transport::ClusterId;
use kunci_types::{ClusterTime, LogIndex, NodeId, Origin};
use std::collections::BTreeSet;
use std::fmt;

/// Observes the entries as they are applied.
///
/// Called by the task that applies entries, after each entry, in the log's order; so everything it gets is committed. It must
/// not block, since no entry is applied meanwhile. It gets secrets, which it must not reveal.
pub trait Observer: fmt::Debug + Send + Sync {
    /// The replica has locked its data directory. An observer that writes there keeps the lock until its last write.
    fn shares_lock(&self, _lock: DirectoryLock) {}

    /// The replica begins with a state that has all entries up to `index` in it; the next ones are shown. Those up to
    /// `log_end` were in its log already: no call waits for them, so the observer may take a while.
    fn begins(&self, node_id: NodeId, cluster_id: ClusterId, index: LogIndex, log_end: LogIndex);

    /// An entry was applied.
    fn applied(&self, seen: ObservedEntry);

    /// Whether the observer wants the commands of other leaders too. If not, it gets those that this node has proposed, those
    /// that were in the log at the node's start, and all changes of the members.
    fn sees_other_leaders(&self) -> bool;

    /// An entry of another leader was applied, and isn't shown.
    fn left_out(&self, index: LogIndex);

    /// The entries up to `index` are in a snapshot from now on. After a restart those might not be shown again.
    fn will_be_skipped(&self, index: LogIndex);

    /// The state was replaced by another member's, so the entries up to `index` that weren't shown never will be.
    fn skipped(&self, index: LogIndex);

    /// A command that would change nothing was answered as a read: the log knows nothing of it.
    fn answered(&self, command: &Command, origin: &Origin, reply: &Reply);

    /// A command was refused without being proposed, so it isn't in the log. `why` is `None` if it timed out in this node's
    /// queue.
    fn refused(&self, command: &Command, origin: &Origin, why: Option<Refusal>);
}

/// One applied entry.
#[derive(Clone, Debug)]
pub struct ObservedEntry {
    pub index: LogIndex,
    /// The cluster time at which it took effect.
    pub cluster_time: ClusterTime,
    /// What it was.
    pub what: ObservedContent,
}

/// What an applied entry was.
#[derive(Clone, Debug)]
pub enum ObservedContent {
    /// Commands, or only the time.
    Commands {
        entry: Entry,
        /// One for each command.
        replies: Vec<Placed<Reply>>,
        /// What happened, in order of revision.
        events: Vec<Event>,
        /// The native sessions that began or ended.
        sessions: Vec<SessionChange>,
    },
    /// A new membership.
    Members {
        /// Each set of voters whose quorum counts: one, or two while the change is made.
        voters: Vec<BTreeSet<NodeId>>,
        /// Members without a vote.
        learners: BTreeSet<NodeId>,
    },
}

impl ObservedContent {
    pub(crate) fn members(stored: &StoredMembership) -> Self {
        let membership = stored.membership();
        let voters = membership.get_joint_config().clone();
        Self::Members { voters, learners: membership.non_write_voter_ids().collect() }
    }
}
