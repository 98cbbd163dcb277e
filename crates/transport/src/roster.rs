//! The members that this node knows, and when each was last heard. The roster decides whether a node may connect.

use crate::cluster_id::ClusterId;
use crate::member::Member;
use crate::peers::Peers;
use kunci_types::NodeId;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A member counts as having clients for this long after it forwarded a call.
const CLIENTS_STAY: Duration = Duration::from_secs(1);

/// Which node of which cluster this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalNode {
    pub cluster_id: ClusterId,
    pub node_id: NodeId,
}

/// The standing of a node in the newest membership that is known here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RosterStatus {
    /// It is a voter or a learner, or its removal isn't known to be committed.
    Member,
    /// Its id was used and isn't a member's any more. Its votes and messages are refused.
    Removed,
    /// Its id is newer than what is known here: this node may be behind, so it isn't refused.
    Newer,
}

/// The members as this node knows them. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    inner: Arc<Mutex<KnownMembers>>,
    /// The setting `peers` of a priority cluster; `None` in a quorum cluster.
    peers: Option<Arc<Peers>>,
    /// Where the members serve clients, as far as that is known.
    client_addresses: watch::Sender<Vec<String>>,
}

#[derive(Debug, Default)]
struct KnownMembers {
    members: BTreeMap<NodeId, Member>,
    /// The committed membership. A member that only this one has is being removed. A new leader may roll that removal back, and
    /// that leader can be the member itself, so it isn't refused yet.
    committed: BTreeMap<NodeId, Member>,
    /// The largest node id that was ever given out. Only applied log entries count, because an addition that is rolled back frees
    /// its id again.
    ids_used: NodeId,
    heard: BTreeMap<NodeId, Instant>,
    /// When each member last forwarded a client's call.
    called: BTreeMap<NodeId, Instant>,
    /// The clusters of the federation, if this one is a cell.
    cells: Vec<ClusterId>,
    /// Another member said that this node was removed.
    is_removed: bool,
}

impl KnownMembers {
    /// A member that may connect.
    fn admitted(&self, node_id: NodeId) -> Option<&Member> {
        self.members.get(&node_id).or_else(|| self.committed.get(&node_id))
    }
}

impl Roster {
    /// The roster of a priority cluster has its `peers` from the beginning; that of a quorum is empty at first.
    pub fn among(peers: Option<Peers>) -> Self {
        let at = |(id, peer): (NodeId, &str)| (id, Member { peer: peer.to_owned(), ..Member::default() });
        let members = peers.iter().flat_map(Peers::iter).map(at).collect();
        let known = KnownMembers { members, ..KnownMembers::default() };
        Self { inner: Arc::new(Mutex::new(known)), peers: peers.map(Arc::new), ..Self::default() }
    }

    /// The nodes of a priority cluster; `None` in a quorum.
    pub fn peers(&self) -> Option<&Peers> {
        self.peers.as_deref()
    }

    /// Stores what a member reports about itself, except the peer address, which comes from `peers`.
    pub fn describe(&self, node_id: NodeId, said: Member) {
        let mut known = self.known();
        if let Some(member) = known.members.get_mut(&node_id) {
            *member = Member { peer: std::mem::take(&mut member.peer), ..said };
        }
        self.publish_addresses(&known);
    }

    /// The addresses at which the members serve clients, and each change of them.
    pub fn client_addresses(&self) -> watch::Receiver<Vec<String>> {
        self.client_addresses.subscribe()
    }

    fn publish_addresses(&self, known: &KnownMembers) {
        let addresses =
            || known.members.values().map(|member| &member.address).filter(|address| !address.is_empty());
        if !self.client_addresses.borrow().iter().eq(addresses()) {
            self.client_addresses.send_replace(addresses().cloned().collect());
        }
    }

    /// All members, with their addresses.
    pub fn members(&self) -> BTreeMap<NodeId, Member> {
        self.known().members.clone()
    }

    /// The members other than `leader`, in the order in which they stand for election when it ends: higher priorities first.
    pub fn successors(&self, leader: NodeId) -> Vec<NodeId> {
        let known = self.known();
        let mut others: Vec<_> = known.members.keys().copied().filter(|id| *id != leader).collect();
        others.sort_by_key(|id| Reverse(known.members[id].priority));
        others
    }

    /// Stores a newer membership.
    pub fn update(&self, members: BTreeMap<NodeId, Member>) {
        let mut known = self.known();
        known.heard.retain(|id, _| members.contains_key(id));
        known.called.retain(|id, _| members.contains_key(id));
        known.members = members;
        self.publish_addresses(&known);
    }

    /// Stores the membership that is known to be committed.
    pub fn note_committed(&self, members: BTreeMap<NodeId, Member>) {
        self.known().committed = members;
    }

    /// Stores the clusters of the federation.
    pub fn set_cells(&self, cells: Vec<ClusterId>) {
        self.known().cells = cells;
    }

    /// The number of the cell that a cluster is.
    pub(crate) fn cell_of(&self, cluster_id: ClusterId) -> Option<usize> {
        self.known().cells.iter().position(|cell| *cell == cluster_id)
    }

    /// Stores the largest node id that was ever given out.
    pub fn note_ids_used(&self, ids_used: NodeId) {
        self.known().ids_used = ids_used;
    }

    /// The membership status of `node_id`.
    pub fn standing(&self, node_id: NodeId) -> RosterStatus {
        let known = self.known();
        if known.admitted(node_id).is_some() {
            RosterStatus::Member
        } else if node_id <= known.ids_used {
            RosterStatus::Removed
        } else {
            RosterStatus::Newer
        }
    }

    /// How a member is reached.
    pub fn member(&self, node_id: NodeId) -> Option<Member> {
        self.known().members.get(&node_id).cloned()
    }

    /// The id that a node's certificate names: its own, unless it has kept the certificate of a member that it replaced.
    pub fn id_in_certificate(&self, node_id: NodeId) -> NodeId {
        self.known().admitted(node_id).and_then(|member| member.certificate_of).unwrap_or(node_id)
    }

    /// Whether `node_id` may show the certificate that names `named`.
    ///
    /// A certificate is valid until the last member that uses it is removed. A node that isn't known here yet may show any
    /// certificate that is still valid in this sense.
    pub(crate) fn allows_certificate(&self, node_id: NodeId, named: NodeId) -> bool {
        if named == node_id {
            return true;
        }
        match self.standing(node_id) {
            RosterStatus::Member => self.id_in_certificate(node_id) == named,
            // Pass this check, so that the node is refused as removed and learns of its removal.
            RosterStatus::Removed => true,
            RosterStatus::Newer => {
                self.standing(named) != RosterStatus::Removed
                    || self.known().members.values().any(|member| member.certificate_of == Some(named))
            }
        }
    }

    /// Notes a sign of life: bytes of a member that passed its handshake.
    pub fn heard_from(&self, node_id: NodeId) {
        let mut known = self.known();
        if known.members.contains_key(&node_id) {
            known.heard.insert(node_id, kunci_process::now());
        }
    }

    /// How long ago a member was last heard from; `None` if never since the start.
    pub fn silent_for(&self, node_id: NodeId) -> Option<Duration> {
        let heard = self.known().heard.get(&node_id).copied()?;
        Some(kunci_process::now().saturating_duration_since(heard))
    }

    /// Notes that a member has forwarded the call of a client.
    pub fn note_call_from(&self, node_id: NodeId) {
        let mut known = self.known();
        if known.members.contains_key(&node_id) {
            known.called.insert(node_id, kunci_process::now());
        }
    }

    /// Whether a member has forwarded a client's call lately. If so, its clients may be waiting for it to apply new log entries.
    pub fn has_clients(&self, node_id: NodeId) -> bool {
        self.known().called.get(&node_id).is_some_and(|at| kunci_process::since(*at) < CLIENTS_STAY)
    }

    /// Notes that another member refused this node as removed.
    pub(crate) fn note_removed(&self) {
        self.known().is_removed = true;
    }

    /// Notes that a leader counts this node among the members. Any member that had refused it as removed had outdated
    /// information.
    pub fn note_followed(&self) {
        self.known().is_removed = false;
    }

    /// Whether another member refused this node as removed, and no leader was followed since.
    pub fn is_removed(&self) -> bool {
        self.known().is_removed
    }

    fn known(&self) -> MutexGuard<'_, KnownMembers> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A removed node is distinguished from one that this node doesn't know yet.
    #[test]
    fn an_id_that_was_used_before_is_no_member_and_a_larger_one_may_be() {
        let roster = Roster::default();
        let members = |ids: &[u64]| ids.iter().map(|id| (NodeId::new(*id), Member::default())).collect();
        roster.note_ids_used(NodeId::new(3));
        roster.update(members(&[1, 2, 3]));
        roster.update(members(&[1, 2]));

        assert_eq!(roster.standing(NodeId::new(2)), RosterStatus::Member);
        assert_eq!(roster.standing(NodeId::new(3)), RosterStatus::Removed);
        assert_eq!(roster.standing(NodeId::new(4)), RosterStatus::Newer);
    }

    #[test]
    fn a_member_may_connect_with_its_certificate_until_its_removal_is_committed() {
        let (roster, [one, two, three]) = (Roster::default(), [1, 2, 3].map(NodeId::new));
        let after = BTreeMap::from([(one, Member::default())]);
        let mut before = after.clone();
        before.insert(three, Member { certificate_of: Some(two), ..Member::default() });
        roster.note_ids_used(three);
        roster.note_committed(before);

        roster.update(after.clone());

        assert_eq!(roster.standing(three), RosterStatus::Member);
        assert!(roster.allows_certificate(three, two) && !roster.allows_certificate(three, one));
        roster.note_committed(after);
        assert_eq!(roster.standing(three), RosterStatus::Removed);
    }
}
