//! Lets a member that forwards a read confirm that this node leads, which saves a round of heartbeats.
//!
//! The member reads the term of its vote after the client's request has arrived. If that is still the leader's own term, then
//! neither of the two had voted in a later term when the read began. If they are a quorum, no later leader had been elected by then.

use crate::raft_types::{LogId, Vote};
use crate::replica::Replica;
use crate::state_machine::tickets::SentTicket;
use kunci_types::{NodeId, RaftTerm, ReplicationMode};

/// What the client's node says about the term of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwarderTerm {
    /// For a read: the member, and its word that it had voted in no later term than this one when the read had already begun.
    pub voted: Option<(NodeId, RaftTerm)>,
    /// For a write to keys: its ticket, which is valid in one term.
    pub ticket: Option<SentTicket>,
}

impl Replica {
    /// The term for a [`ForwarderTerm`]; `None` in a priority cluster. It is read from the log, which has each vote before any other
    /// node hears of it. The consensus library's metrics may be behind.
    pub fn voted_term(&self) -> Option<RaftTerm> {
        self.term_and_last_entry().map(|(term, _)| term)
    }

    /// Whether a read that came with this term may use this node's state at once.
    pub(super) fn is_confirmed_by(&self, forwarder: ForwarderTerm) -> bool {
        let Some((member, term)) = forwarder.voted else { return false };
        let Some((own_term, last)) = self.term_and_last_entry() else { return false };
        let served = &self.parts.leadership.term;
        if own_term != term || served.served_in() != term || served.check_served().is_err() {
            return false;
        }
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::ForwarderWithoutQuorum) {
            return true;
        }
        // An entry that isn't applied here may change the voters, or be committed and seen at another node.
        self.parts.machine.view(|state| state.has_applied(last) && state.is_quorum(&[self.node_id(), member]))
    }

    fn term_and_last_entry(&self) -> Option<(RaftTerm, LogId)> {
        let (Vote { leader_id, .. }, last) = self.resources.log.vote_and_last_entry()?;
        (self.replication() == ReplicationMode::Quorum).then(|| (RaftTerm::new(leader_id.term), last))
    }
}
