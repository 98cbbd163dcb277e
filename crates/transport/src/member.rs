//! What the members of a cluster know of each other.

use crate::version::NodeVersion;
use kunci_types::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How the members of a cluster are reached. Part of the replicated membership, so every node knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// `host:port` where the other members reach it.
    pub peer: String,
    /// `host:port` where clients reach it, with any protocol.
    pub address: String,
    /// Failure zone, when the operator named one.
    #[serde(default)]
    pub zone: Option<String>,
    /// Leadership moves to the healthy member with the largest priority.
    #[serde(default)]
    pub priority: u8,
    /// The member whose place it takes once it has caught up.
    #[serde(default)]
    pub replaces: Option<NodeId>,
    /// The earlier member whose certificate it has kept. `None` when its certificate names its own id.
    #[serde(default)]
    pub certificate_of: Option<NodeId>,
    /// Whether it speaks TLS with clients.
    #[serde(default)]
    pub tls: bool,
    /// Whether it requires clients to authenticate even while the cluster's access mode is open.
    #[serde(default)]
    pub must_prove: bool,
    /// The release that it runs.
    pub version: NodeVersion,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.peer)
    }
}
