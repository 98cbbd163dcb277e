//! The consensus library's type configuration, and short names for its types.
//!
//! Outside `quorum`, this crate uses these names or its own types instead of the library's.

pub(crate) mod encoding;
mod runtime;

use bytes::Bytes;
use kunci_core::reply::{Placed, Reply};
use kunci_transport::Member;
use kunci_types::{ClusterTime, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// One log entry as the state machine wrote it. To the log it is only bytes; the first byte is the format
/// version of the codec that owns them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryBytes(pub Bytes);

impl fmt::Display for EntryBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The result of applying one entry, for the node that proposed it.
#[derive(Clone, Debug, Default)]
pub struct EntryReplies {
    /// When the entry took effect.
    pub now: ClusterTime,
    /// One for each command, in the entry's order. They may be missing for the entry of another leader.
    pub replies: Vec<Placed<Reply>>,
}

openraft::declare_raft_types!(
    /// The type configuration: at most one leader per term; terms and indexes are `u64` in the library.
    pub TypeConfig:
        D = EntryBytes,
        R = EntryReplies,
        NodeId = NodeId,
        Node = Member,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = runtime::Runtime,
);

/// Where an entry stands: the term of its leader, and its index.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// One entry with its place.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// What an entry carries: nothing, our bytes, or a membership.
pub type Payload = openraft::alias::PayloadOf<TypeConfig>;
/// Term and candidate.
pub type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
/// Term, candidate, and whether a quorum made it leader.
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
/// A membership with the place where it was agreed.
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The voters, the learners and how to reach them.
pub type Membership = openraft::Membership<NodeId, Member>;
/// What a snapshot covers: the last entry in it, and the membership at that place.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// Whether a majority of each set of voters counts. A cluster has two sets while its voters change.
pub fn is_quorum(sets: &[BTreeSet<NodeId>], counts: impl Fn(&NodeId) -> bool) -> bool {
    sets.iter().all(|voters| voters.iter().filter(|voter| counts(voter)).count() * 2 > voters.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// The logs, snapshots and messages of earlier releases encode node ids this way.
    #[test]
    fn node_ids_are_bare_numbers_on_disk_and_wire() {
        let bare = (BTreeSet::from([1_u64, 300]), BTreeMap::from([(300_u64, Some(1_u64))]));
        let ids = (
            BTreeSet::from([1, 300].map(NodeId::new)),
            BTreeMap::from([(NodeId::new(300), Some(NodeId::new(1)))]),
        );

        let text = serde_json::to_string(&ids).unwrap();

        assert_eq!(text, serde_json::to_string(&bare).unwrap());
        assert_eq!(
            serde_json::from_str::<(BTreeSet<NodeId>, BTreeMap<NodeId, Option<NodeId>>)>(&text).unwrap(),
            ids
        );
        assert_eq!(postcard::to_allocvec(&ids).unwrap(), postcard::to_allocvec(&bare).unwrap());
    }
}
