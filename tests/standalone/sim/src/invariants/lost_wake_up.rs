//! No lost wake-up: after each entry of the log, no attached waiter (one whose client is connected) is left that could be
//! granted.
//!
//! Events don't tell who is attached. But a waiter whose only call was answered was attached all the time. If it could be
//! granted, and so could each waiter before it, then one of them should have been, whichever of the others are attached. This
//! also finds a resource that stays blocked although no event says so, as by a leaked permit or a delay that never ends.

use super::committed::CommittedEvent;
use super::policy::Policies;
use super::replayed::{ReplayedLocks, replay};
use super::{Evidence, Violation, asked_once};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut attached = asked_once::by_request(case);
    let policies = Policies::of(case, &mut Vec::new());
    let mut found = Vec::new();
    replay(case.committed, |locks, next| {
        let is_end_of_entry = case.committed.time_ms(next) > Some(locks.now_ms);
        if !is_end_of_entry || locks.is_after_gap {
            return;
        }
        let holders_max = policies.holders_max(locks.revision);
        for (name, resource) in &locks.resources {
            for waiter in
                resource.queue.iter().take_while(|waiter| could_be_granted(locks, waiter, holders_max))
            {
                let Some(call) = attached.remove(&waiter.request) else { continue };
                let text = format!(
                    "{name}: {} still waits after revision {}, though it fits the leases {:?}",
                    waiter.owner, locks.revision, resource.leases
                );
                found.push(Violation::new(text, &[call]));
            }
        }
    });
    found
}

/// Whether a waiter could certainly be granted, apart from the waiters ahead of it on `waiter.resource`. In the queues of its
/// other resources it must be first.
fn could_be_granted(locks: &ReplayedLocks<'_>, waiter: &CommittedEvent, holders_max: u64) -> bool {
    locks.resources.iter().all(|(name, resource)| {
        resource.place_of(waiter).is_none_or(|place| {
            (place == 0 || *name == waiter.resource)
                && locks.closure_over(name).is_none()
                && waiter.mode.fits(resource.holdings_at_most(locks.now_ms))
                && (resource.holdings_at_most(locks.now_ms).count() as u64) < holders_max
        })
    })
}
