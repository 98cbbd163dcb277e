//! At most one node leads in a term of the consensus library: no vote is given twice, and none is forgotten.

use crate::simulation::Simulation;
use kunci_types::{NodeId, RaftTerm};

/// A node leads in a term.
pub(super) fn check(sim: &Simulation, term: RaftTerm, node_id: NodeId) {
    let before = *sim.watched().leaders.entry(term).or_insert(node_id);
    if before != node_id {
        sim.broken("one_leader", || format!("node {node_id} leads in term {term}, and so did node {before}"));
    }
}
