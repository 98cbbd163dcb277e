//! Expiry and timeouts in the reference model.

use super::paths::Path;
use super::{Call, Reference, State, Waiting, fence};
use kunci_core::RequestKey;
use kunci_core::event::{ResourceChange, SpanOf};
use kunci_core::reply::{AcquireRefusal, AcquireReply, Repeated, WaitEnd};

impl Reference {
    pub(super) fn pass_time(&mut self) {
        let now = self.now;
        if self.presence_until.take_if(|until| *until <= now).is_some() {
            let current = self.term;
            let stayed_away =
                |waiting: &Waiting| matches!(waiting.call, Call::Open { term, .. } if term < current);
            // Detach all absent waiters before serving any queue, so that detaching one doesn't grant another.
            let mut left = Vec::new();
            while let Some(waiting) = self.first_due(stayed_away) {
                self.detach_waiter(&waiting.terms.request);
                left.push(waiting.terms.locks);
            }
            for locks in left {
                self.hand_on(locks.resources(), Path::AfterReturnPeriod);
            }
        }
        self.reach_day_ends();
        while let Some(waiting) = self.first_due(|waiting| due(waiting) <= now) {
            let how = if waiting.until <= now { WaitEnd::TimedOut } else { WaitEnd::Dropped };
            self.wait_over(&waiting.terms.request, how);
        }
        self.end_holdings();
        self.end_closures();
        self.records
            .retain(|record| record.ended_at().is_none_or(|at| at + self.policy.retry_window_ms > now));
    }

    /// Leases and delays that end by now, first by time, then by token.
    fn end_holdings(&mut self) {
        loop {
            let ends = self.leases.iter().map(|lease| (lease.until, lease));
            let opens = self.delays.iter().map(|delay| (delay.until, &delay.lease));
            let first = ends
                .chain(opens)
                .filter(|(at, _)| *at <= self.now)
                .min_by_key(|(at, lease)| (*at, lease.token));
            let Some(lease) = first.map(|(_, lease)| lease.clone()) else { return };
            if let Some(at) = self.delays.iter().position(|delay| delay.lease.token == lease.token) {
                self.delays.remove(at);
                self.hand_on(lease.terms.locks.resources(), Path::AfterDelay);
            } else {
                let is_at_hold_limit = lease.until >= lease.hold_until;
                self.end(&lease, &ResourceChange::Expired { token: fence(lease.token), is_at_hold_limit });
            }
        }
    }

    fn end_closures(&mut self) {
        let ends = self.closures.iter().filter_map(|(id, closure)| Some((closure.until?, id.clone())));
        let mut ends: Vec<_> = ends.filter(|(at, _)| *at <= self.now).collect();
        ends.sort();
        for (_, id) in ends {
            self.end_closure(id, Path::AfterClosureEnded);
        }
    }

    /// The one of these waiters that must be looked at first: by when, then by place.
    fn first_due(&self, among: impl Fn(&Waiting) -> bool) -> Option<Waiting> {
        self.waiting()
            .filter(|waiting| among(waiting))
            .min_by_key(|waiting| (due(waiting), waiting.place))
            .cloned()
    }

    pub(super) fn waiting_of(&mut self, request: &RequestKey) -> &mut Waiting {
        match &mut self.record_mut(request).state {
            State::Waiting(waiting) => waiting,
            _ => panic!("this request doesn't wait"),
        }
    }

    pub(super) fn detach_waiter(&mut self, request: &RequestKey) {
        self.waiting_of(request).call = Call::Away { until: self.now + self.policy.waiter_grace_ms };
        if self.waiting_of(request).terms.server_made {
            self.leave(request, WaitEnd::Dropped);
        }
    }

    pub(super) fn wait_over(&mut self, request: &RequestKey, how: WaitEnd) {
        let locks = self.waiting_of(request).terms.locks.clone();
        self.leave(request, how);
        self.hand_on(locks.resources(), Path::AfterWait);
    }

    /// Takes a waiter out of its queues without a grant.
    pub(super) fn leave(&mut self, request: &RequestKey, how: WaitEnd) {
        let (at, waiting) = (self.now, self.waiting_of(request).clone());
        let cancelled = AcquireRefusal::Cancelled(Repeated::No);
        let (change, state, refusal) = match how {
            WaitEnd::TimedOut => {
                (ResourceChange::TimedOut, State::TimedOut { at }, AcquireRefusal::TimedOut(Repeated::No))
            }
            WaitEnd::Cancelled => (ResourceChange::Cancelled, State::Cancelled { at }, cancelled),
            WaitEnd::Dropped => (ResourceChange::Dropped, State::Cancelled { at }, cancelled),
            WaitEnd::Granted => panic!("a grant is no way to leave"),
        };
        self.happened(&waiting.terms, &change, Some((waiting.since, SpanOf::Wait(how))));
        self.record_mut(request).state = state;
        match waiting.call {
            Call::Open { attempt, .. } => {
                self.answers.push((attempt, AcquireReply::Refused(refusal), self.revision));
            }
            // No client ever received the request id, so none can come back and ask.
            Call::Away { .. } if waiting.terms.server_made => {
                self.records.retain(|record| record.request != *request);
            }
            Call::Away { .. } => {}
        }
    }
}

fn due(waiting: &Waiting) -> u64 {
    match waiting.call {
        Call::Open { .. } => waiting.until,
        Call::Away { until } => until.min(waiting.until),
    }
}
