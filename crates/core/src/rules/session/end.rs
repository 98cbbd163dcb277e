//! Ends native sessions.
//!
//! A session ends in one step, which cancels its waiters. Its leases may be too many for one entry, so its record stays overdue
//! until the following entries have ended them all. A command first ends those that it concerns.
//!
//! Invariants:
//!
//! 1. A session expires only when its time is over, including the failover grace.
//! 2. A session that has ended is overdue, and gets no more grace.
//! 3. A session's leases end with it only after the session itself has ended.
//! 4. A session that has ended has no waiters.

use crate::broken::broken;
use crate::records::countdown::{Countdown, Grace};
use crate::records::holding::{Holding, Holdings};
use crate::records::outcome::OutcomeRecord;
use crate::records::request::LeaseTerms;
use crate::records::session::{SessionChange, SessionEnding};
use crate::records::session_record::{NativeSession, SessionKind, SessionRecord};
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseEnding;
use crate::rules::wait::WaitFailure;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{FencingToken, LockSet, ResourceName, SessionId};
use triomphe::Arc;

impl LockTable {
    /// Ends a session for a command.
    pub(crate) fn end_native_session(&mut self, effects: &mut Effects, id: SessionId, ending: SessionEnding) {
        self.end_and_serve(effects, id, ending);
        self.end_leases_within_budget(effects, id);
    }

    /// Ends as many leases of an ended session as the commands of this entry may still end.
    pub(crate) fn end_leases_within_budget(&mut self, effects: &mut Effects, id: SessionId) {
        while self.store.session(id).is_some() && effects.hand_offs.take() {
            let answers = self.end_next_lease(effects, id);
            effects.hand_offs.count_answers(answers);
        }
    }

    /// Takes the next step for a session whose time is over. Returns how many waiters it has answered.
    pub(crate) fn native_session_is_due(&mut self, effects: &mut Effects, id: SessionId) -> usize {
        match self.session_in_use(id).1.ending {
            None => {
                assert!(self.is_session_over(id), "a session expires before its end");
                self.end_and_serve(effects, id, SessionEnding::Expired)
            }
            Some(_) => self.end_next_lease(effects, id),
        }
    }

    /// Whether the time of a session in use is over, grace included.
    pub(crate) fn is_session_over(&self, id: SessionId) -> bool {
        self.session_in_use(id).0.countdown.end(&self.head) <= self.now()
    }

    /// Ends a native session if its time is over. Its leases are left to [`Self::catch_up_session_leases`] and the next entries.
    pub(crate) fn catch_up_native_session(&mut self, effects: &mut Effects, id: SessionId) {
        if self.native_session(id).is_some_and(|(_, native)| native.ending.is_none())
            && self.is_session_over(id)
        {
            effects.step();
            self.end_and_serve(effects, id, SessionEnding::Expired);
        }
    }

    /// Ends the leases of a resource whose sessions are over.
    pub(crate) fn catch_up_session_leases(&mut self, effects: &mut Effects, resource: &ResourceName) {
        let holdings = self.store.holdings(resource).into_iter().flat_map(Holdings::iter);
        let leases = holdings.filter_map(|holding| Some((holding.session()?, holding.token)));
        let over: Vec<(SessionId, FencingToken)> =
            leases.filter(|(id, _)| self.is_session_over(*id)).collect();
        for (id, token) in over {
            self.catch_up_native_session(effects, id);
            effects.step();
            self.end_lease_with_session(effects, resource, token);
        }
    }

    /// Marks a session as ended, and cancels its waiters. Returns their resources, whose queues the caller must serve.
    pub(crate) fn mark_ended(
        &mut self,
        effects: &mut Effects,
        id: SessionId,
        ending: SessionEnding,
    ) -> Vec<LockSet> {
        let (now, how, (session, native)) = (self.now(), ending.name(), self.session_in_use(id));
        let outcome = OutcomeRecord::of_session(session, native.secret, now, how);
        let countdown =
            Countdown { until: session.countdown.until.min(now), grace: Grace::Used, ..session.countdown };
        assert!(countdown.end(&self.head) <= now, "a session that has ended has time left");
        let kind = SessionKind::Native(NativeSession { ending: Some(ending), ..native.clone() });
        self.put_changed_session(effects, SessionRecord { countdown, kind, ..session.clone() });
        self.store.push_outcome(outcome);
        #[cfg(kunci_inject)]
        self.spare_waiters(id);
        let waiting: Vec<_> = self.store.index().sessions.waiters_of(id).cloned().collect();
        let cancel = |terms: Arc<LeaseTerms>| {
            let Some(waiter) = self.store.waiter(&terms.request).cloned() else {
                broken("I8: a session has a waiter that doesn't wait")
            };
            self.end_wait(effects, &waiter, WaitFailure::SessionEnded(how));
            terms.locks.clone()
        };
        let cancelled = waiting.into_iter().map(cancel).collect();
        debug_assert!(
            self.store.index().sessions.waiters_of(id).next().is_none(),
            "a session that has ended has a waiter"
        );
        cancelled
    }

    /// Stores a native session that has just begun or ended, and reports that.
    pub(crate) fn put_changed_session(&mut self, effects: &mut Effects, session: SessionRecord) {
        let Some(native) = session.native() else { broken("I10: an etcd session is taken for a native one") };
        effects.sessions.push(SessionChange {
            place: effects.place(),
            id: session.id,
            owner: native.owner.clone(),
            origin: session.origin.clone(),
            ttl: session.countdown.ttl,
            ending: native.ending.clone(),
        });
        self.head.has_had_sessions = true;
        self.store.set_session(session.id, Some(session));
    }

    fn end_and_serve(&mut self, effects: &mut Effects, id: SessionId, ending: SessionEnding) -> usize {
        let cancelled = self.mark_ended(effects, id, ending);
        cancelled.iter().map(|locks| 1 + self.hand_off(effects, locks)).sum()
    }

    /// Ends the oldest lease of an ended session, or removes the session once it has none.
    fn end_next_lease(&mut self, effects: &mut Effects, id: SessionId) -> usize {
        let oldest = self.store.index().sessions.leases_of(id, None).next();
        let Some((token, resource)) = oldest.map(|(token, resource)| (token, resource.clone())) else {
            let moved = self.store.records().moved_leases_of(id, None).next().map(|lease| lease.token);
            if !moved.is_some_and(|token| self.store.remove_moved_lease(id, token)) {
                self.store.set_session(id, None);
            }
            return 0;
        };
        self.end_lease_with_session(effects, &resource, token)
    }

    fn end_lease_with_session(
        &mut self,
        effects: &mut Effects,
        resource: &ResourceName,
        token: FencingToken,
    ) -> usize {
        let lease = self.store.lease(resource, token).cloned();
        let ending =
            lease.as_ref().and_then(Holding::session).and_then(|id| self.session_in_use(id).1.ending.clone());
        let Some((lease, ending)) = lease.zip(ending) else {
            broken("I10: a lease ends with a session that hasn't ended")
        };
        let ending = match &ending {
            SessionEnding::Released => LeaseEnding::Released(None, None),
            // Writes of a dead process may still be on their way, so the lock-delay applies after a guardian's end too.
            SessionEnding::Expired | SessionEnding::Exited => LeaseEnding::Expired,
            SessionEnding::Forced(reason, until) => {
                LeaseEnding::Forced(reason, until.map(|until| until.min(lease.until)))
            }
        };
        self.end_own_lease(effects, &lease, ending);
        self.hand_off(effects, &lease.terms.locks)
    }
}
