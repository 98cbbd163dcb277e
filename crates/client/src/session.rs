//! One session of this client: what its acquires, its locks and the keeper task share.
//!
//! A keep is the request that extends a session, and with it all its leases.

pub(crate) mod guard;
pub(crate) mod pool;

use crate::error::Error;
use crate::lease::clock::LeaseClock;
use crate::lease::renewer::{Granted, LeaseTime, RenewalKey, jitter};
use crate::lease::state::LeaseFacts;
use crate::lease::timing::Timing;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use futures::future::BoxFuture;
use kunci_api::wire::{KeptBody, SessionGrant, SessionProof};
use kunci_process::Moment;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// What the answer to a begin or a keep says.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kept {
    pub(crate) time: LeaseTime,
    age_ms: u64,
    /// Changes whenever a lease of the session ends other than by this client's release.
    pub(crate) lost_count: u64,
}

impl Kept {
    /// Reads the answer to a request that was sent at `sent_at`.
    pub(crate) fn read(body: &KeptBody, sent_at: Moment) -> Self {
        let remaining = Duration::from_millis(body.remaining_ms);
        let time = LeaseTime { sent_at, remaining, is_final: false, queue_length: 0 };
        Self { time, age_ms: body.age_ms, lost_count: body.lost_count }
    }

    /// A lease of the session as a single one, if it reaches the hold limit of its grant before the time of this keep is over.
    pub(crate) fn lease_near_limit(&self, grant: SessionGrant, timing: Timing) -> Option<Granted> {
        let remaining = Duration::from_millis(grant.end_age_ms.saturating_sub(self.age_ms));
        let time = LeaseTime { remaining, ..self.time };
        let granted = Granted { timing, time, jitter: 0, ends_at_limit: true };
        (remaining < self.time.remaining.min(timing.ttl)).then_some(granted)
    }
}

/// Reaches the cell that owns a resource. After a move, that isn't the cell of the lease's session.
pub(crate) trait AskOwner: Send + Sync {
    /// Repeats a short request until that cell decides it, for 5 s at most.
    fn ask_owner<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Decision, Error>>;
}

/// A session that has begun.
#[derive(Debug)]
pub(crate) struct Session {
    /// Its entry in the renewer.
    pub(crate) key: RenewalKey,
    pub(crate) proof: SessionProof,
    pub(crate) timing: Timing,
    /// Cancelled when the session is no longer kept.
    pub(crate) over: CancellationToken,
    pub(crate) cells: Weak<dyn AskOwner>,
    clock: LeaseClock,
    state: Mutex<SessionState>,
    /// Notified when its facts change.
    changed: Notify,
}

#[derive(Debug)]
struct SessionState {
    facts: LeaseFacts,
    newest: Kept,
    /// The number of acquires and locks in the session.
    uses: usize,
    idle_since: Moment,
    /// Whether further acquires may use it.
    is_open: bool,
    /// Whether it has a lease that must last until it expires, so that the client must not end the session.
    is_left: bool,
}

/// What becomes of a session that no acquire and no lock uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retirement {
    /// The client ends it.
    End,
    Expire,
}

impl Session {
    pub(crate) fn new(
        key: RenewalKey,
        cells: Weak<dyn AskOwner>,
        clock: LeaseClock,
        proof: SessionProof,
        timing: Timing,
        begun: Kept,
    ) -> Self {
        let facts = Granted::new(timing, begun.time, 0).facts();
        let state = SessionState {
            facts,
            newest: begun,
            uses: 0,
            idle_since: clock.now(),
            is_open: true,
            is_left: false,
        };
        Self {
            key,
            proof,
            timing,
            over: CancellationToken::new(),
            cells,
            clock,
            state: Mutex::new(state),
            changed: Notify::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, SessionState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The session as the renewer takes it: like one lease.
    pub(crate) fn as_lease(&self) -> Granted {
        Granted::new(self.timing, self.state().newest.time, jitter(self.proof.id.get()))
    }

    /// The state that its locks have, and the newest keep that this state includes.
    pub(crate) fn current(&self) -> (LeaseFacts, Kept) {
        let state = self.state();
        (state.facts, state.newest)
    }

    pub(crate) fn publish(&self, facts: LeaseFacts, newest: Kept) {
        let mut state = self.state();
        (state.facts, state.newest) = (facts, newest);
        drop(state);
        self.changed.notify_waiters();
    }

    /// Whether its deadline has passed, and the keeper hasn't given it up.
    pub(crate) fn is_past_deadline(&self) -> bool {
        let facts = self.state().facts;
        facts.lost.is_none() && self.clock.now() >= facts.deadline
    }

    /// Waits until it has a new deadline, or is given up.
    pub(crate) async fn until_decided(&self) {
        loop {
            let changed = self.changed.notified();
            if !self.is_past_deadline() {
                return;
            }
            changed.await;
        }
    }

    /// For a session without a lock: whether an acquire uses it, and no lease in it must expire.
    pub(crate) fn has_only_requests(&self) -> bool {
        let state = self.state();
        state.uses > 0 && !state.is_left
    }

    /// Counts an acquire in the session, even if the session is lost.
    pub(crate) fn enter(self: &Arc<Self>) -> SessionUse {
        self.state().uses += 1;
        SessionUse(self.clone())
    }

    /// Counts an acquire in the session, unless the session is lost or takes no more acquires.
    pub(crate) fn enter_if_open(self: &Arc<Self>, now: Moment) -> Option<SessionUse> {
        let mut state = self.state();
        (state.is_open && state.facts.loss_at(now).is_none()).then(|| {
            state.uses += 1;
            SessionUse(self.clone())
        })
    }

    /// Makes later acquires begin another session.
    pub(crate) fn close(&self) {
        self.state().is_open = false;
    }

    /// Notes that a lease stays in the session without a lock. The session is kept only until its other locks are gone, and
    /// then expires with that lease.
    pub(crate) fn leave(&self) {
        let mut state = self.state();
        (state.is_open, state.is_left) = (false, true);
    }

    /// Lets the session expire instead of being ended, because a holder may still work under a lease that it has no lock for.
    /// That lock was lost shortly before its hold limit, or is held through another cell. Acquires go on using the session.
    pub(crate) fn forbid_end(&self) {
        self.state().is_left = true;
    }

    /// Closes the session if nothing has used it for this long. A session that was left doesn't wait for that time.
    pub(crate) fn retire_if_idle(&self, idle: Duration) -> Option<Retirement> {
        let mut state = self.state();
        let waits = state.is_open || !state.is_left;
        if state.uses > 0 || (waits && self.clock.now().since(state.idle_since) < idle) {
            return None;
        }
        state.is_open = false;
        Some(if state.is_left { Retirement::Expire } else { Retirement::End })
    }
}

/// An acquire or a lock in a session. The session isn't idle while this exists.
#[derive(Debug)]
pub(crate) struct SessionUse(Arc<Session>);

impl Deref for SessionUse {
    type Target = Arc<Session>;

    fn deref(&self) -> &Arc<Session> {
        &self.0
    }
}

impl Drop for SessionUse {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.uses -= 1;
        if state.uses == 0 {
            state.idle_since = self.0.clock.now();
        }
    }
}
