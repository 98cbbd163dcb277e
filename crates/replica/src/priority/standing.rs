//! The state that each node of a priority cluster reports to the others, and what this node knows of each.

use super::block::Block;
use kunci_types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The state that a node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeStanding {
    pub(super) role: PriorityRole,
    /// The largest block of tokens that the node has heard of or taken, and has recorded on its disk.
    pub(super) heard: Block,
    /// The last entry of its state; 0 without a state.
    pub(super) index: LogIndex,
    /// Whether the node is able to take the lead.
    pub(super) can_lead: bool,
    /// Of the other nodes that it hears leading or taking the lead, the one with the highest priority.
    pub(super) hears: Option<NodeId>,
}

/// What a node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum PriorityRole {
    /// It doesn't lead. `in_sync_with` is the node that it has caught up with, if any.
    Follower {
        in_sync_with: Option<NodeId>,
    },
    /// It is recording and announcing a new block of tokens, and will lead after that.
    Promoting,
    Leader,
    /// It leads, appends nothing more, and waits for this successor.
    HandingOver(NodeId),
    /// It has stepped down, and sends its holders to the leader.
    Merging,
}

/// What this node knows of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sighting {
    /// This node has only just begun to listen.
    Unknown,
    Heard(NodeStanding),
    /// Its machine responds, but no node of this cluster runs there.
    Ended,
    /// Nothing was heard for long. It may still run.
    Silent,
}

/// What this node knows of all other nodes, highest priority first.
#[derive(Clone, Debug, Default)]
pub(super) struct Sightings(pub(super) BTreeMap<NodeId, Sighting>);

impl PriorityRole {
    pub(super) const fn leads(self) -> bool {
        matches!(self, Self::Leader | Self::HandingOver(_))
    }
}

impl Sightings {
    pub(super) fn heard(&self) -> impl Iterator<Item = (NodeId, &NodeStanding)> {
        self.0.iter().filter_map(|(id, sighting)| match sighting {
            Sighting::Heard(standing) => Some((*id, standing)),
            Sighting::Unknown | Sighting::Ended | Sighting::Silent => None,
        })
    }

    pub(super) fn standing(&self, node_id: NodeId) -> Option<&NodeStanding> {
        self.heard().find(|(id, _)| *id == node_id).map(|(_, standing)| standing)
    }

    /// The leader to follow. Among several it is the first in priority, and a successor is preferred to the leader that hands
    /// over to it.
    pub(super) fn leader(&self) -> Option<(NodeId, &NodeStanding)> {
        let leaders = self.heard().filter(|(_, standing)| standing.role.leads());
        leaders.min_by_key(|(id, standing)| (standing.role != PriorityRole::Leader, *id))
    }

    /// Of the nodes that lead or are taking the lead, the one with the highest priority.
    pub(super) fn first_claimant(&self) -> Option<NodeId> {
        let claims = |role: PriorityRole| role.leads() || role == PriorityRole::Promoting;
        self.heard().find(|(_, standing)| claims(standing.role)).map(|(id, _)| id)
    }

    /// Of the nodes that lead or are taking the lead, but that only other nodes can hear, the one with the highest priority.
    pub(super) fn claimant_of_others(&self, me: NodeId) -> Option<NodeId> {
        let named = self.heard().filter_map(|(_, standing)| standing.hears);
        named.filter(|id| *id != me && self.standing(*id).is_none()).min()
    }
}
