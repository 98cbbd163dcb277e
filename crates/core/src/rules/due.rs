//! Everything that the passing of cluster time changes.
//!
//! Expired waits end first, then leases, delays and keys, then sessions, each by (deadline, order). So a lease is never
//! granted to a request whose wait ended at the same instant.
//!
//! One entry makes a limited number of these changes, so that a million leases that end together don't delay other requests.
//! The next entries do the rest. Each command first ends the overdue wait and leases that it concerns, so it never sees one
//! that is past its end.
//!
//! A hand-off grants a freed resource to its waiters. A holding is a lease, or the delay that keeps its resources closed
//! afterwards.
//!
//! Invariants:
//!
//! 1. A lease or a delay ends by time only once cluster time has reached its end.
//! 2. An entry looks for expired leases only after all leases have got the failover grace.
//! 3. An entry looks for expired leases only after all waits that are over have ended.

use crate::broken::broken;
use crate::records::command::{Command, OpenResources};
use crate::records::event::EventKind;
use crate::records::head::ReturnPeriod;
use crate::records::holding::{HoldingKind, Holdings};
use crate::records::request::Attachment;
use crate::records::request_key::RequestKey;
use crate::records::session::{SessionClaim, SessionCommand};
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseEnding;
use crate::rules::wait::WaitFailure;
use crate::state::budget::DueBudget;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use core::ops::Bound;
use core::slice;
use kunci_types::{ClosureId, ClusterTime, FencingToken, ResourceName};

impl LockTable {
    /// The next instant at which time alone changes something; `None` while nothing is pending.
    pub fn next_deadline(&self) -> Option<ClusterTime> {
        let of_job = self.store.index().job_deadlines.first().map(|(at, _)| *at);
        self.next_change().into_iter().chain(self.next_forgetting()).chain(of_job).min()
    }

    /// The next deadline, ignoring those at which ended requests and idle jobs are forgotten, since that affects no other request.
    pub(crate) fn next_change(&self) -> Option<ClusterTime> {
        let (head, index) = (&self.head, self.store.index());
        let deadlines = [
            head.pending_grace.map(|pending_grace| pending_grace.since),
            head.return_period.map(|return_period| return_period.until),
            index.waits.first_key_value().map(|((at, _), _)| *at),
            index.deadlines.next().map(|((at, _), _)| *at),
            self.next_day_end(),
            head.closures.next_end().map(|(at, _)| at),
            head.pending_hand_off.as_ref().map(|_| head.now),
            self.access.next_end().map(|(at, _)| at),
            index.keys.session_deadlines.first().map(|(at, _)| *at),
            index.tree.container_deadlines.first().map(|(at, _)| *at),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Whether changes that are due weren't made yet: the next entry should follow at once.
    pub fn is_behind(&self) -> bool {
        self.next_deadline().is_some_and(|deadline| deadline <= self.now())
    }

    fn next_forgetting(&self) -> Option<ClusterTime> {
        Some(self.store.records().outcomes.oldest_end()?.plus_ms(self.head.policy.retry_window_ms))
    }

    pub(crate) fn apply_due(&mut self, effects: &mut Effects, due_max: usize) {
        let (now, mut budget) = (self.now(), DueBudget::new(due_max));
        self.give_grace(&mut budget);
        self.end_return_period(effects, &mut budget);
        self.reach_day_ends(&mut budget);
        while let Some(((at, _), terms)) = self.store.index().waits.first_key_value()
            && *at <= now
            && budget.take()
        {
            let answers = self.end_wait_if_over(effects, &terms.request.clone());
            budget.count_answers(
                answers.unwrap_or_else(|| broken("I6: a wait ends of a request that doesn't wait")),
            );
        }
        while let Some((&(at, token), resource)) = self.store.index().deadlines.next()
            && at <= now
            && budget.take()
        {
            assert!(
                self.head.pending_grace.is_none(),
                "token {token} expires before the failover grace is given"
            );
            debug_assert!(
                self.store.index().waits.first_key_value().is_none_or(|((due, _), _)| *due > now),
                "token {token} expires before a wait that is over has ended"
            );
            budget.count_answers(self.end_holding(effects, &resource.clone(), token));
        }
        while let Some(&(at, id)) = self.store.index().keys.session_deadlines.first()
            && at <= now
            && budget.take()
        {
            budget.count_answers(self.session_is_due(effects, id));
        }
        while let Some((at, name)) = self.store.index().tree.container_deadlines.first()
            && *at <= now
            && budget.take()
        {
            self.end_container(effects, name.clone());
        }
        // Closures are few, so they end on time whatever else is due.
        while let Some((_, id)) = self.head.closures.next_end().filter(|(at, _)| *at <= now) {
            effects.step();
            self.end_closure(effects, &id.clone());
        }
        if self.head.pending_hand_off.is_some() {
            effects.step();
            self.continue_hand_offs(effects);
        }
        while let Some((_, id)) = self.access.next_end().filter(|(at, _)| *at <= now)
            && budget.take()
        {
            effects.step();
            self.access.remove_token(id);
            self.access.revision = self.add_event(effects, EventKind::AccessChanged);
        }
        while let Some((at, name)) = self.store.index().job_deadlines.first()
            && *at <= now
            && budget.take()
        {
            self.forget_job(&name.clone());
        }
        while self.next_forgetting().is_some_and(|at| at <= now) && budget.take() {
            self.store.pop_outcome();
        }
    }

    /// Detaches the waiters whose clients didn't reconnect in time after a leader change.
    fn end_return_period(&mut self, effects: &mut Effects, budget: &mut DueBudget) {
        let Some(period) = self.head.return_period.filter(|period| period.until <= self.now()) else {
            return;
        };
        // A waiter that didn't reconnect has kept its place in the index, so the scan misses none.
        let unseen = self.store.index().waits.range((Bound::Excluded(period.seen), Bound::Unbounded));
        let waits: Vec<_> = unseen.take(budget.count()).map(|(at, terms)| (*at, terms.clone())).collect();
        let rest = (waits.len() == budget.count()).then(|| waits.last().map_or(period.seen, |(at, _)| *at));
        self.head.return_period = rest.map(|seen| ReturnPeriod { seen, ..period });
        let mut detached = Vec::new();
        for (_, terms) in waits {
            budget.take();
            if let Some(waiter) = self.store.waiter(&terms.request).cloned()
                && matches!(waiter.attachment, Attachment::Attached { term, .. } if term < self.head.term)
                && !self.head.is_frozen(terms.locks.first())
            {
                effects.step();
                self.detach_waiter(effects, &waiter);
                detached.push(waiter.terms);
            }
        }
        // Hand off only after all are detached, so that no absent waiter gets a grant.
        for terms in detached {
            budget.count_answers(self.hand_off(effects, &terms.locks));
        }
    }

    /// Ends a request's wait if its time is over. Returns how many other waiters were answered as a result.
    fn end_wait_if_over(&mut self, effects: &mut Effects, request: &RequestKey) -> Option<usize> {
        let waiter = self.store.waiter(request)?.clone();
        let failure = WaitFailure::by_time(&waiter, self.now())?;
        if self.postpone_waiter(&waiter) {
            return Some(0);
        }
        effects.step();
        self.end_wait(effects, &waiter, failure);
        Some(self.hand_off(effects, &waiter.terms.locks))
    }

    /// Ends a lease, a delay or a key whose time is over, and returns how many waiters that has answered.
    fn end_holding(&mut self, effects: &mut Effects, resource: &ResourceName, token: FencingToken) -> usize {
        let Some(holding) = self.store.holding(resource, token).cloned() else {
            let key = self.store.key(resource).filter(|key| key.token == token).cloned();
            let key = key.unwrap_or_else(|| broken("I4: a deadline of a holding that isn't there"));
            return self.key_is_due(effects, &key);
        };
        assert!(holding.until <= self.now(), "the holding with token {token} ends before its time");
        if self.postpone_holding(&holding) {
            return 0;
        }
        effects.step();
        match holding.lease() {
            Some(_) => self.end_lease(effects, &holding, LeaseEnding::Expired),
            None => {
                let next = (holding.kind == HoldingKind::LockDelay).then(|| self.delay_of_job(&holding));
                self.store.set_holding(&holding.terms.locks, token, next.flatten().as_ref());
            }
        }
        self.hand_off(effects, &holding.terms.locks)
    }

    /// Ends a closure, and serves the waiters that it held up.
    pub(crate) fn end_closure(&mut self, effects: &mut Effects, id: &ClosureId) {
        if let Some(closure) = self.head.closures.remove(id) {
            self.add_event(effects, EventKind::Opened { scope: closure.scope.clone(), id: Some(closure.id) });
            self.hand_off_from(effects, closure.scope.as_str());
        }
    }

    /// Ends the wait of the command's request, and the holdings of its resources, if their time is over.
    pub(crate) fn catch_up_for(&mut self, effects: &mut Effects, command: &Command) {
        if let Some(claim) = command.session_of_lease() {
            self.catch_up_native_session(effects, claim.id);
        }
        let (resources, request): (&[ResourceName], _) = match command {
            Command::Acquire(acquire) => {
                (acquire.locks.resources(), Some(RequestKey::new(&acquire.caller, &acquire.request_id)))
            }
            Command::Cancel(cancel) => {
                (slice::from_ref(&cancel.resource), Some(RequestKey::new(&cancel.caller, &cancel.request_id)))
            }
            Command::Detach(detach) => (&[], Some(detach.request.clone())),
            Command::Abandon(abandon) => (&[], Some(abandon.request.clone())),
            Command::Release(release) => (slice::from_ref(&release.resource), None),
            Command::ForceRelease(force) => (slice::from_ref(&force.resource), None),
            Command::Transfer(transfer) => (slice::from_ref(&transfer.resource), None),
            Command::Open(OpenResources::Resource(resource)) | Command::RemoveJob(resource) => {
                (slice::from_ref(resource), None)
            }
            Command::Keys(asked) => return self.catch_up_keys(effects, &asked.request),
            Command::Session(
                SessionCommand::End(SessionClaim { id, .. }) | SessionCommand::Force { id, .. },
            ) => {
                return self.catch_up_native_session(effects, *id);
            }
            // Renewals are applied before expiries, so they may extend an overdue lease. A merge ends overdue holdings itself,
            // for each record that it adds.
            Command::Renew(_)
            | Command::Session(
                SessionCommand::Begin(_) | SessionCommand::Keep(_) | SessionCommand::EndGuarded(_),
            )
            | Command::Merge(_)
            | Command::Import(_)
            | Command::Cell(_)
            | Command::Close(_)
            | Command::Open(OpenResources::Closure { .. })
            | Command::SetClock(_)
            | Command::TakeOver
            | Command::SetPolicy(_)
            | Command::RaiseRevision(_)
            | Command::RaiseFeatureLevel(_)
            | Command::Configure(_)
            | Command::ChangeAccess(_) => return,
        };
        let terms = request.and_then(|request| Some(self.store.request(&request)?.terms().clone()));
        if let Some(terms) = &terms {
            self.end_wait_if_over(effects, &terms.request);
        }
        for resource in resources.iter().chain(terms.iter().flat_map(|terms| terms.locks.resources())) {
            self.catch_up_resource(effects, resource);
        }
    }

    /// Ends the holdings or the key of a resource if their time is over.
    pub(crate) fn catch_up_resource(&mut self, effects: &mut Effects, resource: &ResourceName) {
        self.catch_up_key(effects, resource);
        self.catch_up_session_leases(effects, resource);
        if let Some(pending) = self.head.pending_grace {
            let horizon = pending.since.plus_ms(self.head.policy.failover_grace_ms);
            for (_, token) in self.holdings_that_end(resource, horizon) {
                self.give_grace_to(resource, token);
            }
        }
        for (_, token) in self.holdings_that_end(resource, self.now()) {
            self.end_holding(effects, resource, token);
        }
    }

    /// The holdings of a resource that end by `time`, in that order.
    fn holdings_that_end(
        &self,
        resource: &ResourceName,
        time: ClusterTime,
    ) -> Vec<(ClusterTime, FencingToken)> {
        let holdings = self.store.holdings(resource).into_iter().flat_map(Holdings::iter);
        let mut ends: Vec<_> = holdings
            .map(|holding| (holding.until, holding.token))
            .filter(|(until, _)| *until <= time)
            .collect();
        ends.sort_unstable();
        ends
    }
}
