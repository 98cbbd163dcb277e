//! The answers to a change of the members, the leader or the feature level.

pub(crate) mod member_health;
pub(crate) mod member_report;
pub(crate) mod membership;

use crate::log_answer::Refusal;
use kunci_core::FeatureLevel;
use kunci_core::reply::Repeated;
use kunci_transport::{ClusterId, NodeVersion};
use kunci_types::NodeId;

/// A node was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Added {
    pub node_id: NodeId,
    /// Whether it had been added before.
    pub repeated: Repeated,
}

/// A member was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Removed {
    /// Whether it had been removed before.
    pub repeated: Repeated,
}

/// Whether a removal may leave the cluster without a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// Only if the voters that are left are known to have a quorum.
    Safe,
    /// In any case.
    Forced,
}

/// Why a membership change is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeRefused {
    /// This node can't change anything now, or can't know whether it did.
    #[error(transparent)]
    Undecided(#[from] Refusal),
    /// A cluster that replicates by priority, without a quorum, takes its members from the setting `peers`.
    #[error(
        "the members of a priority cluster are its setting `peers`: change that on each node, and restart one node at a time; a \
         node with an empty data directory joins by itself"
    )]
    BySettings,
    /// The only member would form a second cluster after the loss of its data.
    #[error(
        "the node at {address} forms a cluster by itself when its data directory is empty, so after a loss of its data it \
         would grant locks beside the other members: restart it with --wait-for-cluster, which keeps its data and its locks, \
         and repeat this command"
    )]
    FormsByItself {
        /// The member's address for clients.
        address: String,
    },
    /// Another change isn't finished.
    #[error("{0}; there is one change of the members at a time: wait for it, or remove that node")]
    InProgress(String),
    /// No process answers at the address, or it isn't a node of kunci.
    #[error("no new node answers at {address}: {why}; check the address and that the node runs")]
    Unreachable {
        /// The peer address.
        address: String,
        /// What happened.
        why: String,
    },
    /// The node at the address belongs to another cluster.
    #[error(
        "the node at {address} belongs to cluster {found}; if its data isn't needed, stop it, move its data directory \
         away, and start it again with an empty one and --wait-for-cluster"
    )]
    OtherCluster {
        /// The peer address.
        address: String,
        found: ClusterId,
    },
    /// The node at the address was removed from this cluster.
    #[error(
        "the node at {address} is node {node_id}, which was removed; ids are used once: stop it, move its data directory \
         away, and start it again with an empty one and --wait-for-cluster"
    )]
    WasRemoved {
        /// The peer address.
        address: String,
        node_id: NodeId,
    },
    /// A member's data is gone.
    #[error(
        "node {node_id} at {address} has lost its data and can't go on under its old id: `kunci cluster replace \
         {node_id} {address}` takes it in under a new one"
    )]
    Emptied {
        /// The peer address.
        address: String,
        /// The member.
        node_id: NodeId,
    },
    /// The node at the address can't replace a member, because it already is one.
    #[error(
        "the node at {address} is node {node_id}, a member already, so it can't take the place of node {replaces}; start a \
         new node with an empty data directory, and name its address"
    )]
    NotNew {
        /// The peer address.
        address: String,
        /// The node at that address.
        node_id: NodeId,
        /// The member that it was to replace.
        replaces: NodeId,
    },
    /// No such member.
    #[error("node {node_id} is no voter of this cluster; `kunci cluster status` lists the members")]
    NotAMember { node_id: NodeId },
    /// The change would leave too few live voters for a quorum.
    #[error(
        "without node {node_id} only {healthy} of {voters} voters are known to be up, which is no quorum; bring one back \
         first, or say --force if the others are up all the same"
    )]
    Unsafe {
        /// The member.
        node_id: NodeId,
        /// Voters that would be up.
        healthy: usize,
        /// Voters that there would be.
        voters: usize,
    },
    /// The last voter can't go.
    #[error(
        "node {node_id} is the only voter, so no other can lead in its place: add the new node first, and then remove this one"
    )]
    LastVoter {
        /// The member.
        node_id: NodeId,
    },
    /// A member can't lead now.
    #[error(
        "node {node_id} can't take over now: it isn't heard of, lacks part of the log, or its disk is in trouble"
    )]
    NotReady {
        /// The member.
        node_id: NodeId,
    },
    /// A node doesn't know the feature level that is in force, or that is asked for.
    #[error(
        "the node at {address} runs kunci {}, which knows feature level {} and not level {level}; upgrade that node first",
        version.number, version.feature_level
    )]
    VersionTooOld {
        /// The peer address.
        address: String,
        /// The release that the node runs.
        version: NodeVersion,
        level: FeatureLevel,
    },
    /// A member doesn't say which feature level it knows.
    #[error(
        "node {node_id} doesn't say which release it runs: {why}; every member must know a feature level before it is in force, \
         so bring that node back or remove it"
    )]
    VersionUnknown {
        /// The member.
        node_id: NodeId,
        /// What happened.
        why: String,
    },
    /// No member is ready to take over from this one.
    #[error("no other voter can take over now")]
    NobodyReady,
}

/// The node that founds a quorum. Those that join get larger ids.
pub(crate) const FOUNDER: NodeId = NodeId::new(1);
