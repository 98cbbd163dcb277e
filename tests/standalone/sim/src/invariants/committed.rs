//! The committed history, as the nodes reported it while they applied it.
//!
//! The record may have gaps, which are never filled. There is one when a node was killed right after it applied an entry, while
//! the others installed a snapshot. The revisions that a raise of the tokens skips are no gap: they count as events that change
//! nothing.

use crate::simulation::Simulation;
use crate::workload::{JOBS, POOLS};
use kunci_core::RequestKey;
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::key::KeySelection;
use kunci_oracle::{AskedMode, AskedScope};
use kunci_types::{ClosureId, LockMode, ResourceScope, SessionId};
use std::collections::BTreeMap;

/// One event about one resource.
pub(super) struct CommittedEvent {
    pub(super) resource: String,
    pub(super) owner: String,
    /// The request that the event is about; `None` for an event of a Redis or etcd key.
    pub(super) request: Option<RequestKey>,
    /// The value and the session of a key.
    pub(super) key: Option<(String, Option<u64>)>,
    pub(super) mode: AskedMode,
    pub(super) change: ResourceChange,
    /// Cluster time in ms.
    pub(super) at_ms: u64,
    /// For a release with a closing time: the cluster time at which the time of day has ended that, if it has.
    pub(super) day_end_ms: Option<u64>,
}

impl CommittedEvent {
    /// Whether it is about a key that an import has copied.
    pub(super) fn is_imported(&self) -> bool {
        self.owner.ends_with(":imported")
    }
}

/// The most revisions that a raise may skip for them to be recorded one by one. A skip to the clock stays a gap.
const FILLED_MAX: u64 = 100_000;

/// All events.
pub(super) struct CommittedHistory {
    by_revision: BTreeMap<u64, Option<CommittedEvent>>,
    /// The cluster time of each revision, in ms.
    times_ms: BTreeMap<u64, u64>,
    policy_changes: Vec<u64>,
    /// The first missing revision of each gap, and the one after the last event, in order.
    gaps: Vec<u64>,
    /// The closures that began, with their scope, or ended, by revision.
    pub(super) closures: BTreeMap<u64, (ClosureId, Option<AskedScope>)>,
    /// The largest revision that any node has at the end.
    pub(super) last: u64,
}

impl CommittedHistory {
    pub(super) fn of(sim: &Simulation) -> Self {
        let (mut by_revision, policy_changes): (BTreeMap<u64, _>, _) = sim.committed(|events| {
            let changes = events.iter().filter(|(_, event)| event.kind == EventKind::PolicyChanged);
            let changes = changes.map(|(revision, _)| *revision).collect();
            (events.iter().map(|(revision, event)| (*revision, happened(event))).collect(), changes)
        });
        for (revision, event) in &mut by_revision {
            if let Some(CommittedEvent {
                change: ResourceChange::Released { closed_ms: Some(ms), .. },
                at_ms,
                day_end_ms,
                ..
            }) = event
            {
                *day_end_ms = sim.watched().time_of_day.end_of_closing_ms(*revision, *at_ms + *ms);
            }
        }
        let time = |(revision, event): (&u64, &Event)| (*revision, event.at.as_ms());
        let mut times_ms: BTreeMap<u64, u64> = sim.committed(|events| events.iter().map(time).collect());
        for (raise, first) in sim.watched().raises.iter().filter(|_| sim.plan().imports) {
            let at_ms = times_ms.get(raise).copied().filter(|_| raise.saturating_sub(*first) <= FILLED_MAX);
            let Some(at_ms) = at_ms else { continue };
            by_revision.extend((*first..*raise).map(|revision| (revision, None)));
            times_ms.extend((*first..*raise).map(|revision| (revision, at_ms)));
        }
        let closures = sim.committed(|events| {
            events.iter().filter_map(|(revision, event)| Some((*revision, closure(event)?))).collect()
        });
        let nodes = sim.running();
        let replicas = nodes.iter().filter_map(|(_, node)| node.replica());
        let last = replicas.map(|replica| replica.local_view(|_| ()).revision.get()).max();
        let gaps = by_revision
            .keys()
            .map(|revision| revision + 1)
            .filter(|next| !by_revision.contains_key(next))
            .collect();
        Self { by_revision, times_ms, policy_changes, gaps, closures, last: last.unwrap_or(0) }
    }

    /// The event of a revision. The outer `None` is a gap; the inner one an event that isn't about a resource, or is about a job or a pool.
    pub(super) fn at(&self, revision: u64) -> Option<Option<&CommittedEvent>> {
        self.by_revision.get(&revision).map(Option::as_ref)
    }

    /// The event that granted a resource with a token. The outer `None` is a gap; the inner one says that there is none.
    pub(super) fn grant(&self, token: u64, resource: &str) -> Option<Option<&CommittedEvent>> {
        let is_of_it = |happened: &&CommittedEvent| matches!(happened.change, ResourceChange::Granted { token: of, .. } if of.get() == token);
        let mut revision = token;
        loop {
            match self.at(revision)?.filter(is_of_it) {
                Some(happened) if happened.resource != resource => revision += 1,
                found => return Some(found),
            }
        }
    }

    /// The revisions of all events with their cluster times in ms, in order.
    pub(super) fn times_ms(&self) -> impl Iterator<Item = (u64, u64)> {
        self.times_ms.iter().map(|(revision, at_ms)| (*revision, *at_ms))
    }

    /// The cluster time of a revision, in ms; `None` for a gap.
    pub(super) fn time_ms(&self, revision: u64) -> Option<u64> {
        self.times_ms.get(&revision).copied()
    }

    /// All events of resources, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &CommittedEvent)> {
        self.by_revision.iter().filter_map(|(revision, happened)| Some((*revision, happened.as_ref()?)))
    }

    /// The revisions at which the limits changed.
    pub(super) fn policy_changes(&self) -> impl Iterator<Item = u64> {
        self.policy_changes.iter().copied()
    }

    /// Whether the grant `next` is known to be the one that followed the grant `token` of the same resource.
    pub(super) fn grant_follows(&self, token: u64, next: u64) -> bool {
        if next <= token {
            return false;
        }
        let of_it = |revision| self.at(revision).flatten().map(|happened| happened.resource.as_str());
        let resource = of_it(token);
        let between = self.by_revision.range(token + 1..next).filter_map(|(_, happened)| happened.as_ref());
        self.is_whole(token, next)
            && resource == of_it(next)
            && !between
                .filter(|happened| Some(happened.resource.as_str()) == resource)
                .any(|happened| matches!(happened.change, ResourceChange::Granted { .. }))
    }

    /// When the request of the grant `next` joined the queue; `None` if it didn't wait, or if there is a gap since
    /// `token`.
    pub(super) fn queued_ms(&self, token: u64, next: u64) -> Option<u64> {
        let granted = self.at(next).flatten()?;
        let is_of_it = |happened: &&CommittedEvent| {
            happened.change == ResourceChange::Queued
                && (&happened.resource, &happened.owner) == (&granted.resource, &granted.owner)
        };
        let before = self.by_revision.range(..next).rev().filter_map(|(_, happened)| happened.as_ref());
        before.filter(is_of_it).map(|happened| happened.at_ms).next().filter(|_| self.is_whole(token, next))
    }

    /// Whether the record has every revision from `from` to `to`. Revisions before the first recorded one are ignored, since no
    /// clients ran yet.
    pub(super) fn is_whole(&self, from: u64, to: u64) -> bool {
        let Some(from) = self.by_revision.keys().next().map(|first| from.max(*first)) else { return false };
        let next_gap = self.gaps.get(self.gaps.partition_point(|gap| *gap < from));
        from <= to && self.by_revision.contains_key(&from) && next_gap.is_some_and(|gap| *gap > to)
    }
}

/// A mode in the oracle's terms.
pub(crate) fn asked_mode(mode: LockMode) -> AskedMode {
    match mode {
        LockMode::Exclusive => AskedMode::Exclusive,
        LockMode::Shared => AskedMode::Shared,
        LockMode::Permits(permits) => AskedMode::Permits { count: permits.count(), of: permits.total() },
    }
}

fn closure(event: &Event) -> Option<(ClosureId, Option<AskedScope>)> {
    match &event.kind {
        EventKind::Closed(closure) => {
            let scope = match &closure.scope {
                ResourceScope::Prefix(prefix) => AskedScope::Prefix(prefix.to_string()),
                ResourceScope::Resource(resource) => AskedScope::Resource(resource.to_string()),
            };
            Some((closure.id.clone(), Some(scope)))
        }
        EventKind::Opened { id, .. } => Some((id.clone()?, None)),
        _ => None,
    }
}

fn happened(event: &Event) -> Option<CommittedEvent> {
    let EventKind::Resource { resource, owner, mode, change, requester, .. } = &event.kind else {
        return None;
    };
    if [JOBS, POOLS].iter().any(|prefix| resource.as_str().starts_with(prefix)) {
        return None;
    }
    let (request, key) = match requester {
        Requester::Request { request, .. } => (Some(request.clone()), None),
        Requester::Key(_) => (None, event.of_key(&KeySelection::One(resource.clone()))),
    };
    let key = key.and_then(|change| change.after.or(change.before)).map(|key| {
        (String::from_utf8_lossy(key.value.as_bytes()).into_owned(), key.session.map(SessionId::get))
    });
    Some(CommittedEvent {
        resource: resource.to_string(),
        owner: owner.to_string(),
        request,
        key,
        mode: asked_mode(*mode),
        change: change.clone(),
        at_ms: event.at.as_ms(),
        day_end_ms: None,
    })
}
