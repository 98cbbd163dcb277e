//! Records the table's output so far, and checks its next output against the guarantees.

mod calls;

use super::model_words::{CLOSE_MS, index, lease_id, number_of, resource};
use super::{Action, Bound, TTL_MS};
use kunci_core::LockTable;
use kunci_core::command::Proof;
use kunci_core::event::{Event, EventKind, ResourceChange};
use kunci_core::reply::{AppliedEntry, RenewReply, Reply};
use kunci_types::LockMode;

const REQUESTS_MAX: usize = 3;
const RESOURCES_MAX: usize = 3;
const CALLS_MAX: usize = 2;

/// What no history may break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Promise {
    /// An exclusive lease is alone, permits never exceed their total, and a delay counts as its lease did.
    HoldersFit,
    OnlyTheHolderActs,
    TokensGrow,
    /// The epoch is that of the other holders, or else the lease's own token.
    EpochOfTheRun,
    OneGrantForARequest,
    AttachedWaitersInOrder,
    NoLostWakeUp,
    /// Nobody waits while nothing is held or closed.
    NoDeadlock,
    AllResourcesOrNone,
    NoGrantUnderAClosure,
    NoEndBeforeItsTime,
    DelaysLastAsAsked,
    NoGrantAfterARefusal,
    OneFinalAnswerForACall,
}

/// What the table has said so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Memory {
    /// The first promise that was broken.
    pub(crate) broken: Option<Promise>,
    pub(crate) takeovers: u8,
    pub(crate) has_transferred: bool,
    pub(crate) has_closed: bool,
    pub(crate) is_closed: bool,
    pub(crate) requests: [Known; REQUESTS_MAX],
    last_token: u64,
}

/// What the table has reported about one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Known {
    pub(crate) calls: u64,
    pending: [bool; CALLS_MAX],
    pub(crate) place: Option<u64>,
    /// The call whose lease id was granted.
    pub(crate) granted: Option<u64>,
    never: bool,
    pub(crate) lease: Option<Current>,
    /// Until when its ended lease keeps others out.
    pub(crate) delay: Option<u64>,
}

/// A current lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Current {
    pub(crate) token: u64,
    pub(crate) epoch: u64,
    since: u64,
    /// The earliest time at which the lease may expire.
    until: u64,
}

/// Checks one entry against the record, and then adds it.
pub(crate) struct StepChecker<'a> {
    bound: &'a Bound,
    table: &'a LockTable,
    memory: &'a mut Memory,
    action: Action,
    now: u64,
    /// Who is attached after the entry.
    attached: [bool; REQUESTS_MAX],
    /// For each resource, the queue place of the last request that this entry granted it to.
    served: [u64; RESOURCES_MAX],
}

impl<'a> StepChecker<'a> {
    pub(crate) fn new(
        bound: &'a Bound,
        table: &'a LockTable,
        memory: &'a mut Memory,
        action: Action,
    ) -> Self {
        let mut attached = [false; REQUESTS_MAX];
        for waiter in bound.resources().flat_map(|at| table.view().queue(resource(at))) {
            attached[number_of(&waiter.owner)] |= waiter.attached;
        }
        Self { bound, table, memory, action, now: table.now().as_ms(), attached, served: [0; RESOURCES_MAX] }
    }

    /// Compares what the table says now with what it said before, in the order in which it happened.
    pub(crate) fn entry(mut self, applied: &AppliedEntry) {
        for known in &mut self.memory.requests {
            known.delay.take_if(|until| *until <= self.now);
        }
        let reply = applied.replies.first().map(|reply| &reply.value);
        if let (Action::Renew(request) | Action::StepAndRenew(request), Some(Reply::Renew(replies))) =
            (self.action, reply)
            && let RenewReply::Renewed { .. } = replies[0]
        {
            match &mut self.memory.requests[request].lease {
                Some(lease) => lease.until = self.now + TTL_MS,
                None => self.expect(Promise::OnlyTheHolderActs, false),
            }
        }
        let mut events = applied.events.iter();
        while let Some(event) = events.next() {
            self.event(event, &mut events);
        }
        self.calls(applied, reply);
        self.resources();
    }

    fn expect(&mut self, promise: Promise, is_kept: bool) {
        if !is_kept {
            self.memory.broken.get_or_insert(promise);
        }
    }

    /// One event, and the same event of each further resource of its request, which must follow.
    fn event<'e>(&mut self, event: &'e Event, following: impl Iterator<Item = &'e Event>) {
        let EventKind::Resource { owner, change, requester, .. } = &event.kind else {
            self.memory.is_closed = matches!(event.kind, EventKind::Closed(_));
            return;
        };
        let request = number_of(owner);
        let wanted = self.bound.asks[request].resources;
        let found =
            std::iter::once(event).chain(following).take(wanted.len()).map(|event| match &event.kind {
                EventKind::Resource { resource, owner, change, .. } => Some((resource, owner, change)),
                _ => None,
            });
        self.expect(
            Promise::AllResourcesOrNone,
            found.eq(wanted.iter().map(|at| Some((resource(*at), owner, change)))),
        );
        let known = &mut self.memory.requests[request];
        match change {
            ResourceChange::Changed { .. } => unreachable!("the model has no keys"),
            ResourceChange::Queued => known.place = Some(event.revision.get()),
            ResourceChange::TimedOut | ResourceChange::Cancelled | ResourceChange::Dropped => {
                known.place = None;
                known.never = true;
            }
            ResourceChange::Granted { token, fence_epoch, .. } => {
                let lease = Current {
                    token: token.get(),
                    epoch: fence_epoch.get(),
                    since: self.now,
                    until: self.now + TTL_MS,
                };
                self.granted(request, lease, requester.lease_id().unwrap().as_bytes()[1].into());
            }
            ResourceChange::Released { token, .. }
            | ResourceChange::Expired { token, .. }
            | ResourceChange::Forced { token, .. }
            | ResourceChange::Abandoned { token }
            | ResourceChange::Transferred { token, .. } => {
                match known.lease.take_if(|lease| lease.token == token.get()) {
                    Some(lease) => self.ended(request, lease, change),
                    None => self.expect(Promise::OnlyTheHolderActs, false),
                }
            }
        }
    }

    fn granted(&mut self, request: usize, lease: Current, call: u64) {
        let known = self.memory.requests[request];
        let is_transfer = self.action == Action::Transfer(request) && index(call) >= CALLS_MAX;
        // A request that is granted without having queued counts as last in the queue.
        let place = known.place.unwrap_or(u64::MAX);
        for &at in self.bound.asks[request].resources {
            let run = self.at(at).find_map(|(_, other)| other.lease).map_or(lease.token, |other| other.epoch);
            self.expect(Promise::HoldersFit, self.fits(request, at));
            self.expect(Promise::EpochOfTheRun, lease.epoch == run);
            self.expect(Promise::NoGrantUnderAClosure, !self.is_closed(at));
            if !is_transfer {
                self.expect(
                    Promise::AttachedWaitersInOrder,
                    self.is_first(place, at) && self.served[at] < place,
                );
                self.served[at] = place;
            }
        }
        self.expect(Promise::TokensGrow, lease.token > self.memory.last_token);
        self.expect(
            Promise::OneGrantForARequest,
            known.lease.is_none() && known.granted.is_some() == is_transfer,
        );
        self.expect(Promise::NoGrantAfterARefusal, !known.never);
        self.memory.last_token = lease.token;
        self.memory.has_transferred |= is_transfer;
        self.memory.requests[request] =
            Known { place: None, granted: Some(call), lease: Some(lease), ..known };
    }

    fn ended(&mut self, request: usize, lease: Current, change: &ResourceChange) {
        if let ResourceChange::Expired { .. } = change {
            self.expect(Promise::NoEndBeforeItsTime, lease.until <= self.now);
        }
        let proof = Proof::LeaseId(lease_id(request, self.memory.requests[request].granted.unwrap()));
        for at in self.bound.asks[request].resources {
            self.expect(Promise::OnlyTheHolderActs, self.table.proven(resource(*at), &proof).is_err());
        }
        let until = match change {
            ResourceChange::Expired { .. } | ResourceChange::Forced { .. } => {
                self.now + self.bound.lock_delay_ms
            }
            ResourceChange::Released { .. } if self.action == Action::ReleaseAndClose(request) => {
                lease.since + CLOSE_MS
            }
            _ => self.now,
        };
        self.memory.requests[request].delay = (until > self.now).then_some(until);
    }

    /// After the entry, the table must show the holders that it has reported, and nobody may wait needlessly.
    fn resources(&mut self) {
        // While overdue work is pending, a delay may outlast its end, and the queues of an opened resource may not be served yet.
        let is_behind = self.table.is_behind();
        let mut is_settled = [false; RESOURCES_MAX];
        for at in self.bound.resources() {
            let status = self.table.view().status(resource(at));
            let holders = self.at(at).filter(|(_, known)| known.lease.is_some()).count();
            self.expect(Promise::AllResourcesOrNone, index(status.holder_count) == holders);
            let last_end = self.at(at).filter_map(|(_, known)| known.delay).max().unwrap_or(self.now);
            let shown_end = self.now + status.lock_delay_ms.unwrap_or(0);
            self.expect(Promise::DelaysLastAsAsked, holders > 0 || shown_end == last_end);
            is_settled[at] =
                !is_behind || (holders == 0 && status.lock_delay_ms.is_none() && !self.memory.has_closed);
        }
        for (request, ask) in self.bound.asks.iter().enumerate() {
            let Some(place) = self.memory.requests[request].place else { continue };
            let can_be_had = |&at: &usize| {
                is_settled[at] && self.is_first(place, at) && self.fits(request, at) && !self.is_closed(at)
            };
            self.expect(
                Promise::NoLostWakeUp,
                !(self.attached[request] && ask.resources.iter().all(can_be_had)),
            );
        }
        let is_taken =
            self.memory.requests.iter().any(|known| known.lease.is_some() || known.delay.is_some());
        self.expect(
            Promise::NoDeadlock,
            is_taken || is_behind || self.memory.is_closed || !self.attached.contains(&true),
        );
    }

    /// The requests for a resource.
    fn at(&self, at: usize) -> impl Iterator<Item = (usize, &Known)> {
        let all = self.memory.requests[..self.bound.asks.len()].iter().enumerate();
        all.filter(move |(request, _)| self.bound.asks[*request].resources.contains(&at))
    }

    fn is_first(&self, place: u64, at: usize) -> bool {
        !self.at(at).any(|(other, known)| self.attached[other] && known.place.is_some_and(|its| its < place))
    }

    fn is_closed(&self, at: usize) -> bool {
        self.memory.is_closed && self.bound.closes == Some(at)
    }

    fn fits(&self, request: usize, at: usize) -> bool {
        let there = self.at(at).filter(|(_, known)| known.lease.is_some() || known.delay.is_some());
        let mut modes = there.map(|(other, _)| self.bound.asks[other].mode);
        match self.bound.asks[request].mode {
            LockMode::Exclusive => modes.next().is_none(),
            LockMode::Shared => modes.all(|mode| mode == LockMode::Shared),
            LockMode::Permits(asked) => {
                let used: Option<u64> = modes.map(|mode| Some(mode.permits()?.count())).sum();
                used.is_some_and(|used| used + asked.count() <= asked.total())
            }
        }
    }
}
