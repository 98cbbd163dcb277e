//! The running requests of each resource, those with an unknown outcome, and those that wait. A request with an unknown
//! outcome may still have an effect for a configured time, its settle time.

use kunci_types::{FencingToken, ResourceName};
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(super) struct OpenRequests {
    /// Has an entry only for resources with a running, waiting or unknown request.
    pub(super) by_resource: HashMap<ResourceName, ResourceRequests>,
    /// Requests with an unknown outcome, in the order in which their settle times end.
    pub(super) lost: VecDeque<(Instant, ResourceName)>,
    pub(super) in_flight: usize,
    pub(super) waiting: usize,
    /// The resources that this process has had a request for. Kept only while requests of the previous process may still
    /// have an effect.
    pub(super) seen: HashSet<ResourceName>,
}

#[derive(Debug, Default)]
pub(super) struct ResourceRequests {
    /// How many requests of each token are running.
    pub(super) in_flight: BTreeMap<FencingToken, usize>,
    /// Until when requests with an unknown outcome may have an effect, by token.
    pub(super) lost: BTreeMap<FencingToken, Instant>,
    /// How many wait.
    pub(super) waiting: usize,
    /// The largest token that waits or waited. Running requests watch it.
    pub(super) newest: watch::Sender<Option<FencingToken>>,
    /// Changes whenever a request ends.
    pub(super) ended: watch::Sender<()>,
}

/// An older request that a newer one has to wait for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Blocker {
    pub(super) older: FencingToken,
    /// The end of its settle time; `None` while it is running.
    pub(super) until: Option<Instant>,
}

impl ResourceRequests {
    pub(super) fn obstacle(&self, token: FencingToken) -> Option<Blocker> {
        let in_flight = self.in_flight.keys().next().filter(|older| **older < token);
        if let Some(older) = in_flight {
            return Some(Blocker { older: *older, until: None });
        }
        let lost = self.lost.range(..token).max_by_key(|(_, until)| **until)?;
        Some(Blocker { older: *lost.0, until: Some(*lost.1) })
    }

    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.lost.is_empty() && self.waiting == 0
    }
}

impl OpenRequests {
    /// Forgets requests whose settle time is over.
    pub(super) fn settle(&mut self, now: Instant) {
        while let Some((until, resource)) = self.lost.pop_front_if(|(until, _)| *until <= now) {
            if let Some(of_resource) = self.by_resource.get_mut(&resource) {
                of_resource.lost.retain(|_, of_token| *of_token > until);
                of_resource.ended.send_replace(());
            }
            self.drop_if_idle(&resource);
        }
    }

    pub(super) fn lose(&mut self, resource: &ResourceName, token: FencingToken, until: Instant) {
        let of_resource = self.by_resource.entry(resource.clone()).or_default();
        let of_token = of_resource.lost.entry(token).or_insert(until);
        *of_token = until.max(*of_token);
        // The list stays in order, because the settle time is the same for all requests. Those of the previous process
        // come first.
        let at = self.lost.partition_point(|(other, _)| *other <= until);
        self.lost.insert(at, (until, resource.clone()));
    }

    pub(super) fn drop_if_idle(&mut self, resource: &ResourceName) {
        if self.by_resource.get(resource).is_some_and(ResourceRequests::is_idle) {
            self.by_resource.remove(resource);
        }
    }
}

/// Sets `newest` to `token` if that is larger, and returns whether it did.
pub(super) fn raise(newest: &mut Option<FencingToken>, token: FencingToken) -> bool {
    let is_newer = newest.is_none_or(|newest| newest < token);
    if is_newer {
        *newest = Some(token);
    }
    is_newer
}
