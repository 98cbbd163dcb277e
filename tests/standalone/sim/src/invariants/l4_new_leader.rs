//! L4: with a quorum up and reachable, a new leader serves within about six election timeouts of the old one's death.
//! An election without a winner is rare but
//! possible, so this allows for one more election.
//!
//! It is checked at the end of a run without other faults: the leader is killed, and all other nodes are asked.

use crate::simulation::Simulation;
use std::time::Duration;

/// The heartbeat interval that L4 assumes.
const HEARTBEAT: Duration = Duration::from_millis(50);
/// Five election timeouts with that heartbeat, plus the time of one more election.
const WITHIN: Duration = Duration::from_millis(1_000 + 600);

/// How long a new leader may take in this run.
pub(crate) fn within(sim: &Simulation) -> Duration {
    let longer = sim.plan().heartbeat.as_secs_f64() / HEARTBEAT.as_secs_f64();
    WITHIN.mul_f64(longer.max(1.0))
}

/// Checks the time without service.
pub(crate) fn check(sim: &Simulation, leader: &str, took: Option<Duration>) {
    let within = within(sim);
    if took.is_none_or(|took| took > within) {
        sim.broken("l4_new_leader", || {
            let took = took.map_or_else(
                || "nobody served for long".to_owned(),
                |took| format!("another one served after {took:?}"),
            );
            format!("{leader} led and died, and {took}, within {within:?} expected")
        });
    }
}
