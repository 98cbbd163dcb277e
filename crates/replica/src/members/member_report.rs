//! The health reports that each member sends to the leader once a second, and that the leader sends back. No decision about a
//! lock depends on them.

use crate::raft_types::{LogId, encoding};
use kunci_transport::Member;
use kunci_types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A member's report about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberReport {
    /// Its current addresses and release; they may have changed since it joined.
    pub(crate) member: Member,
    /// The last entry that it applied.
    pub(crate) applied_index: LogIndex,
    /// Whether its disk is nearly full.
    pub(crate) storage_low: bool,
    /// Whether its disk hasn't answered for too long.
    pub(crate) disk_stuck: bool,
    /// The latest digest of its state, which members compare; `None` in a priority cluster, and before the first digest.
    pub(crate) digest: Option<StateDigest>,
    /// The last entry of its log; `None` in a priority cluster.
    #[serde(with = "encoding")]
    pub(crate) last_entry: Option<LogId>,
}

/// The digest of a member's state after one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StateDigest {
    pub(crate) index: LogIndex,
    pub(crate) hash: u128,
}

/// The answer to a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberReports {
    /// Who leads, as far as the answering node knows.
    pub(crate) leader: Option<NodeId>,
    /// From the leader: the latest report of each member. Members without a recent report are missing.
    pub(crate) members: BTreeMap<NodeId, MemberReport>,
}
