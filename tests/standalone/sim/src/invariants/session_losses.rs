//! A holder in a session stops believing in its lock before the lease ends (`session_time`). Only an operator may end the lease
//! earlier, and then the holder knows of that within a TTL, even if the notification is lost (`session_losses`).
//!
//! A quorum cluster is checked against its log, during faults too. A priority cluster may lose any lease at a fault, so it is
//! checked against its leader's table once the faults are over.

use super::sessions::LeaseEnd;
use crate::simulation::Simulation;
use crate::workload::{Belief, SESSION_HOLDS};
use kunci_core::LockTable;
use kunci_types::ResourceName;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// How the lease of a belief has ended, if it has.
pub(super) fn end_of(sim: &Simulation, belief: &Belief) -> Option<LeaseEnd> {
    sim.clusters().iter().find_map(|cluster| cluster.watched().sessions.end_of(belief.grant_token))
}

/// Compares beliefs with the log. Removes those in leases that an operator has ended without waiting for the holder, since others may
/// rightly hold these locks.
pub(crate) fn check_against_log(sim: &Simulation, seen: &mut Vec<Belief>) {
    seen.retain(|belief| {
        let Some(end) = end_of(sim, belief) else { return true };
        if belief.is_promised && end.is_forced {
            // A grant may reach its holder after the lease has ended.
            check_known_in_time(sim, belief, end.at.max(belief.since));
        } else if belief.is_promised {
            sim.broken("session_time", || {
                format!("the lease of {belief:?} has ended {:?} ago", end.at.elapsed())
            });
        }
        !end.is_forced || end.is_awaited || belief.had_lost
    });
}

/// Since when the leader has lacked each lease that a holder believes in, by token.
#[derive(Default)]
pub(crate) struct MissingLeases(BTreeMap<u64, Instant>);

impl MissingLeases {
    /// Compares beliefs with the leader's table.
    pub(crate) fn check(&mut self, sim: &Simulation, table: &LockTable, seen: &[Belief]) {
        for belief in seen.iter().filter(|one| one.is_promised && one.resource.starts_with(SESSION_HOLDS)) {
            let holders = table.view().holders(&ResourceName::from_log(&belief.resource), usize::MAX);
            if !holders.iter().any(|held| held.token.get() == belief.grant_token) {
                check_known_in_time(
                    sim,
                    belief,
                    *self.0.entry(belief.grant_token).or_insert_with(Instant::now),
                );
            }
        }
    }
}

fn check_known_in_time(sim: &Simulation, belief: &Belief, ended: Instant) {
    if ended.elapsed() > belief.ttl {
        sim.broken("session_losses", || format!("the lease of {belief:?} has ended more than a TTL ago"));
    }
}
