//! At most one node leads in a term of the consensus library: no vote is given twice, and none is forgotten.

use crate::simulation::Simulation;
use kunci_types::{NodeId, RaftTerm};

/// Records that a node leads in a term, and checks that no other node did.
pub(super) fn check(sim: &Simulation, term: RaftTerm, node_id: NodeId) {
    let before = *sim.watched().leaders.entry(term).or_insert(node_id);
    if before != node_id {
        sim.broken("one_leader", || format!("node {node_id} leads in term {term}, and so did node {before}"));
    }
}
