//! S6: attached waiters, whose clients are connected, are served in the order in which their requests were committed, whatever
//! their modes, and no request overtakes them. This is checked in the queues that clients read, and in the committed history: no
//! grant but that of a transfer passes over a waiter that was attached all the time.

use super::replayed::wrong_grants;
use super::{Evidence, Violation, asked_once};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let attached = asked_once::by_request(case);
    let mut found = case.breaches_of("S6");
    found.extend(wrong_grants(case, |grant| {
        let queue = &grant.resource.queue;
        // A granted request that isn't in the queue overtakes all waiters, unless the event of its joining wasn't recorded.
        let is_newcomer = !grant.resource.is_in_transfer && !grant.locks.is_after_gap;
        let place = grant.resource.place_of(grant.event).or(is_newcomer.then_some(queue.len()))?;
        let passed = queue.iter().take(place).find(|queued| attached.contains_key(&queued.request))?;
        Some(format!("past {}, which had been attached since cluster time {} ms", passed.owner, passed.at_ms))
    }));
    found
}
