//! What the consensus library's metrics say of the members.

use super::Quorum;
use crate::members::membership::{InForce, Membership};
use crate::raft_types::{LogId, TypeConfig, is_quorum};
use kunci_transport::Member;
use kunci_types::{LogIndex, NodeId};
use openraft::{Instant as _, RaftMetrics};
use std::collections::BTreeMap;

impl Membership {
    pub(super) fn of(metrics: &RaftMetrics<TypeConfig>) -> Self {
        let membership = metrics.membership_config.membership();
        let configs = membership.get_joint_config();
        let committed = metrics.committed_membership_config.membership();
        // The first membership of a cluster has no committed one before it.
        let in_force = if committed.get_joint_config().is_empty() { membership } else { committed };
        Self {
            members: members_of(membership),
            in_force: InForce {
                members: members_of(in_force),
                voters: in_force.get_joint_config().first().cloned().unwrap_or_default(),
            },
            voters: configs.last().cloned().unwrap_or_default(),
            is_joint: configs.len() > 1,
            is_committed: metrics.membership_config == metrics.committed_membership_config,
        }
    }
}

fn members_of(membership: &openraft::Membership<NodeId, Member>) -> BTreeMap<NodeId, Member> {
    membership.nodes().map(|(id, member)| (*id, member.clone())).collect()
}

/// The last entry that a member is known to have. Only a leader knows.
pub(super) fn matched(metrics: &RaftMetrics<TypeConfig>, node_id: NodeId) -> Option<LogIndex> {
    matched_entry(metrics, node_id).map(|matched| LogIndex::new(matched.index))
}

fn matched_entry(metrics: &RaftMetrics<TypeConfig>, node_id: NodeId) -> Option<LogId> {
    *metrics.replication.as_ref()?.get(&node_id)?
}

impl Quorum {
    /// Whether this node, as the leader, has had an answer from the member recently, and waits for no overdue one.
    pub(super) fn is_up(&self, metrics: &RaftMetrics<TypeConfig>, node_id: NodeId) -> bool {
        let answered =
            metrics.heartbeat.as_ref().and_then(|heartbeat| heartbeat.get(&node_id).copied().flatten());
        answered.is_some_and(|answered| answered.elapsed() <= self.timeouts.member_silent)
            && self.stores_entries(metrics, node_id)
    }

    /// Whether a quorum answers this node, as the leader, and stores its entries.
    pub(super) fn has_quorum(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        let membership = metrics.membership_config.membership();
        let is_alone = membership.voter_ids().eq([self.parts.me.node_id]);
        // At the beginning of a term no answer can be overdue yet.
        let is_late =
            metrics.last_quorum_acked.is_some_and(|acked| acked.elapsed() > self.timeouts.member_silent);
        is_alone
            || !is_late
                && is_quorum(membership.get_joint_config(), |voter| self.stores_entries(metrics, *voter))
    }

    fn stores_entries(&self, metrics: &RaftMetrics<TypeConfig>, node_id: NodeId) -> bool {
        !self.overdue.is_owed_by(node_id, matched_entry(metrics, node_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::membership::PendingChange;
    use crate::raft_types::{self, StoredMembership};
    use std::collections::BTreeSet;
    use std::sync::Arc;

    /// A member that has proposed a change sees it in its own log at once.
    #[test]
    fn the_membership_in_force_is_the_committed_one() {
        let stored = |index: u64, ids: &[u64]| {
            let ids = || ids.iter().copied().map(NodeId::new);
            let members = ids().map(|id| (id, Member::default())).collect::<BTreeMap<_, _>>();
            let membership = raft_types::Membership::new(vec![ids().collect()], members).unwrap();
            Arc::new(StoredMembership::new(Some(LogId::new_term_index(1, index)), membership))
        };
        let mut metrics = RaftMetrics::<TypeConfig>::new_initial(NodeId::new(1));
        metrics.committed_membership_config = stored(4, &[1, 2, 3]);
        metrics.membership_config = stored(9, &[1, 2]);

        let membership = Membership::of(&metrics);

        assert!(!membership.is_committed);
        assert_eq!(membership.in_force.voters, BTreeSet::from([1, 2, 3].map(NodeId::new)));
        let pending = membership.standing().into_values().filter_map(|(_, pending)| pending);
        assert_eq!(pending.collect::<Vec<_>>(), [PendingChange::Leaves]);
    }
}
