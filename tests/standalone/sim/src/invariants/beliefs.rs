//! Checks the leases that clients believe they hold: they are compatible and have one fence epoch, so only one client believes in
//! an exclusive lock. A client that has lost its lease never believes in it again.
//!
//! A client stops believing before the server grants its lock to another. This needs clock rates within the tolerated error, as
//! in every run; a time daemon's corrections don't matter. A client whose machine was frozen can't know for how long, so it may
//! believe too long by that time at most. Meanwhile only the fence protects the data (`s9_fence`).

use super::session_losses::end_of;
use crate::report::RarePath;
use crate::simulation::Simulation;
use crate::workload::Belief;

/// Compares the beliefs of all holders at one moment. Returns whether some conflict, which only a priority cluster allows.
pub(crate) fn check(sim: &Simulation, seen: &[Belief]) -> bool {
    for one in seen.iter().filter(|one| one.believes && one.had_lost) {
        sim.broken("one_believes", || {
            format!("{} had lost {} with token {}, and believes again", one.who, one.resource, one.token)
        });
    }
    let mut overlaps = false;
    for (place, one) in seen.iter().enumerate().filter(|(_, one)| one.is_promised) {
        let is_too_late = |other: &&Belief| {
            other.believes && !other.is_promised && other.resource == one.resource && other.token < one.token
        };
        sim.counts().add_path(RarePath::BeliefAfterFreeze, seen.iter().filter(is_too_late).count() as u64);
        let others: Vec<&Belief> = seen
            .iter()
            .skip(place + 1)
            .filter(|other| other.is_promised && other.resource == one.resource)
            .collect();
        if !one.mode.fits(others.iter().map(|other| other.mode))
            || others.iter().any(|other| is_in_other_epoch(sim, one, other))
        {
            overlaps = true;
            if sim.plan().priority.is_none() {
                sim.broken("one_believes", || format!("{one:?} can't be true together with {others:?}"));
            }
        }
    }
    overlaps
}

/// A forced holder keeps its place until it lets go, but ends its epoch, so that a fence can refuse it.
fn is_in_other_epoch(sim: &Simulation, one: &Belief, other: &Belief) -> bool {
    let older = if one.token < other.token { one } else { other };
    one.token != other.token && !end_of(sim, older).is_some_and(|end| end.is_forced)
}
