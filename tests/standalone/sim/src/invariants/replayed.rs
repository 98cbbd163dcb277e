//! The leases, delays, queues and closures that follow from the committed events.
//!
//! At a gap in the events everything is forgotten. So the state is always true, but complete only before the first gap. No code
//! of the lock table is used, since its mistakes would be repeated.

use super::committed::{CommittedEvent, CommittedHistory};
use super::{Evidence, Violation};
use crate::workload::LOCK_DELAY_MS_MAX;
use kunci_core::event::ResourceChange;
use kunci_oracle::{AskedMode, AskedScope};
use kunci_types::ClosureId;
use std::collections::BTreeMap;

/// The state after an event.
#[derive(Default)]
pub(super) struct ReplayedLocks<'a> {
    pub(super) revision: u64,
    /// Cluster time in ms.
    pub(super) now_ms: u64,
    pub(super) is_after_gap: bool,
    pub(super) resources: BTreeMap<&'a str, ReplayedResource<'a>>,
    closures: BTreeMap<&'a ClosureId, &'a AskedScope>,
}

/// The state of one resource.
#[derive(Default)]
pub(super) struct ReplayedResource<'a> {
    /// The mode and fence epoch of each current lease, by token. A key counts as an exclusive one.
    pub(super) leases: BTreeMap<u64, (AskedMode, u64)>,
    /// The events by which its waiters joined the queue, in order.
    pub(super) queue: Vec<&'a CommittedEvent>,
    /// Whether its last event was a transfer, whose grant comes next.
    pub(super) is_in_transfer: bool,
    /// The mode and earliest possible end of each delay that a release has left.
    stays_closed: Vec<(AskedMode, u64)>,
    /// The mode and latest possible end of each delay that may be running. Events don't show a lease's lock-delay.
    possible_delays: Vec<(AskedMode, u64)>,
}

/// The grant of one resource, with the state just before it.
pub(super) struct ReplayedGrant<'r, 'a> {
    pub(super) event: &'a CommittedEvent,
    pub(super) token: u64,
    pub(super) epoch: u64,
    pub(super) resource: &'r ReplayedResource<'a>,
    pub(super) locks: &'r ReplayedLocks<'a>,
}

/// Calls `before` with the state before each event, and with that event's revision.
pub(super) fn replay<'a>(committed: &'a CommittedHistory, mut before: impl FnMut(&ReplayedLocks<'a>, u64)) {
    let mut locks = ReplayedLocks::default();
    for (revision, at_ms) in committed.times_ms() {
        // There were no clients before the first observed event.
        if locks.revision > 0 && revision > locks.revision + 1 {
            locks = ReplayedLocks { is_after_gap: true, ..ReplayedLocks::default() };
        }
        before(&locks, revision);
        (locks.revision, locks.now_ms) = (revision, at_ms);
        if let Some(event) = committed.at(revision).flatten() {
            locks.resources.entry(&event.resource).or_default().take(event);
        }
        match committed.closures.get(&revision) {
            Some((id, Some(scope))) => drop(locks.closures.insert(id, scope)),
            Some((id, None)) => drop(locks.closures.remove(id)),
            None => {}
        }
    }
}

/// Calls `fault` for each committed grant, and returns a violation for each that it describes as wrong.
pub(super) fn wrong_grants(
    case: &Evidence<'_>,
    fault: impl Fn(&ReplayedGrant<'_, '_>) -> Option<String>,
) -> Vec<Violation> {
    let (mut found, untouched) = (Vec::new(), ReplayedResource::default());
    replay(case.committed, |locks, revision| {
        let Some(event) = case.committed.at(revision).flatten() else { return };
        let ResourceChange::Granted { token, fence_epoch, .. } = event.change else { return };
        let resource = locks.resources.get(event.resource.as_str()).unwrap_or(&untouched);
        let grant = ReplayedGrant { event, token: token.get(), epoch: fence_epoch.get(), resource, locks };
        if let Some(fault) = fault(&grant) {
            let CommittedEvent { resource, owner, mode, .. } = event;
            let text = format!("{resource} was granted to {owner} as {mode:?} with token {token}, {fault}");
            found.push(Violation::new(text, &[]));
        }
    });
    found
}

impl ReplayedLocks<'_> {
    /// A closure that the resource is under.
    pub(super) fn closure_over(&self, resource: &str) -> Option<&ClosureId> {
        self.closures.iter().find(|(_, scope)| scope.covers(resource)).map(|(id, _)| *id)
    }
}

impl<'a> ReplayedResource<'a> {
    /// The modes of its current leases.
    pub(super) fn held(&self) -> impl Iterator<Item = AskedMode> {
        self.leases.values().map(|(mode, _)| *mode)
    }

    /// The modes of the leases and delays that it certainly has at a time.
    pub(super) fn holdings_at_least(&self, now_ms: u64) -> impl Iterator<Item = AskedMode> {
        self.held().chain(running(&self.stays_closed, now_ms))
    }

    /// The modes of the leases and delays that it may have at a time.
    pub(super) fn holdings_at_most(&self, now_ms: u64) -> impl Iterator<Item = AskedMode> {
        self.held().chain(running(&self.possible_delays, now_ms))
    }

    /// The place in the queue of the request that an event is about.
    pub(super) fn place_of(&self, event: &CommittedEvent) -> Option<usize> {
        self.queue.iter().position(|queued| queued.request == event.request)
    }

    fn take(&mut self, event: &'a CommittedEvent) {
        self.is_in_transfer = matches!(event.change, ResourceChange::Transferred { .. });
        // Any later event of a queued request removes it from the queue.
        self.queue.retain(|queued| queued.request != event.request);
        match event.change {
            ResourceChange::Queued => self.queue.push(event),
            ResourceChange::Granted { token, fence_epoch, .. } => {
                self.leases.insert(token.get(), (event.mode, fence_epoch.get()));
            }
            ResourceChange::Released { token, closed_ms, .. } => {
                self.leases.remove(&token.get());
                if let Some(end_ms) = closed_ms.map(|ms| event.at_ms + ms) {
                    self.stays_closed.push((event.mode, end_ms.min(event.day_end_ms.unwrap_or(end_ms))));
                    self.possible_delays.push((event.mode, end_ms));
                }
            }
            ResourceChange::Expired { token, .. } | ResourceChange::Forced { token, .. } => {
                self.leases.remove(&token.get());
                let closed_ms = if let ResourceChange::Forced { closed_ms, .. } = event.change {
                    closed_ms
                } else {
                    None
                };
                // A Redis or etcd key has no request, and leaves no lock-delay.
                let delay = event
                    .request
                    .is_some()
                    .then_some((event.mode, event.at_ms + closed_ms.unwrap_or(LOCK_DELAY_MS_MAX)));
                self.possible_delays.extend(delay);
            }
            ResourceChange::Abandoned { token } | ResourceChange::Transferred { token, .. } => {
                self.leases.remove(&token.get());
            }
            ResourceChange::Changed { .. }
            | ResourceChange::TimedOut
            | ResourceChange::Cancelled
            | ResourceChange::Dropped => {}
        }
    }
}

fn running(delays: &[(AskedMode, u64)], now_ms: u64) -> impl Iterator<Item = AskedMode> {
    delays.iter().filter(move |(_, until_ms)| *until_ms > now_ms).map(|(mode, _)| *mode)
}
