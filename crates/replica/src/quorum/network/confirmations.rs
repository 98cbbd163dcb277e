//! Proves that this node still leads: a quorum has answered requests that were sent after the proof began.
//!
//! The library has such a proof too, but it can count one answer for two requests. After a commit it sends a request without
//! entries, and takes the answer to the entries before it for the answer to this one. Late answers would then prove the lead
//! of a node that has a successor.

use crate::raft_types::is_quorum;
use kunci_types::{NodeId, RaftTerm};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// The moment at which a request was sent or a proof began, given as the term and the number of proofs begun so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProofRound {
    term: RaftTerm,
    proofs: u64,
}

/// What the members have confirmed. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Confirmations {
    proofs: Arc<AtomicU64>,
    answered: watch::Sender<BTreeMap<NodeId, ProofRound>>,
}

impl Confirmations {
    /// Begins a proof that this node leads in `term`. Only requests that are sent from now on count for it.
    pub(crate) fn begin(&self, term: RaftTerm) -> ProofRound {
        ProofRound { term, proofs: self.proofs.fetch_add(1, Ordering::SeqCst) + 1 }
    }

    /// The round of a request that is about to be sent.
    pub(super) fn round(&self, term: RaftTerm) -> ProofRound {
        ProofRound { term, proofs: self.proofs.load(Ordering::SeqCst) }
    }

    /// Notes that a member has answered a request of `round`, and knew no later term then.
    pub(super) fn note(&self, member: NodeId, round: ProofRound) {
        self.answered.send_if_modified(|answered| {
            let is_later = answered.get(&member) < Some(&round);
            if is_later {
                answered.insert(member, round);
            }
            is_later
        });
    }

    /// Waits until a majority of each set of `voters` has answered a request that was sent after `proof` began. `me` counts as
    /// having answered.
    pub(crate) async fn confirmed(&self, proof: ProofRound, me: NodeId, voters: &[BTreeSet<NodeId>]) {
        let counts = |round: &ProofRound| round.term == proof.term && round.proofs >= proof.proofs;
        let has_quorum = |answered: &BTreeMap<NodeId, ProofRound>| {
            is_quorum(voters, |voter| *voter == me || answered.get(voter).is_some_and(counts))
        };
        // The sender lives in `self`.
        drop(self.answered.subscribe().wait_for(has_quorum).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[test]
    fn a_proof_needs_later_requests_of_its_term_answered_by_most_of_each_set_of_voters() {
        let (confirmations, term) = (Confirmations::default(), RaftTerm::new(3));
        let voters = [[1, 2, 3], [1, 4, 5]].map(|ids| BTreeSet::from(ids.map(NodeId::new)));
        let earlier = confirmations.round(term);
        let proof = confirmations.begin(term);
        let is_confirmed_with = |member: u64, round: ProofRound| {
            confirmations.note(NodeId::new(member), round);
            confirmations.confirmed(proof, NodeId::new(1), &voters).now_or_never().is_some()
        };

        assert!(!is_confirmed_with(2, confirmations.round(term)), "the second set is missing");
        assert!(!is_confirmed_with(4, earlier));
        assert!(!is_confirmed_with(5, confirmations.round(RaftTerm::new(4))));
        assert!(is_confirmed_with(4, confirmations.round(term)));
    }
}
