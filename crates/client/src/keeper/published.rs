//! The state of a lease, which the keeper task publishes and the holder reads.

use crate::keeper::hooks::HoldTimer;
use crate::lease::clock::LeaseClock;
use crate::lease::state::{LeaseFacts, Loss, State};
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The state of a lease that the renewing task published last. Each read also checks the clock, for deadlines that have passed.
#[derive(Debug)]
pub(crate) struct PublishedState {
    clock: LeaseClock,
    latest: Mutex<Latest>,
    changed: Notify,
}

#[derive(Debug)]
struct Latest {
    facts: LeaseFacts,
    /// Whether the lock isn't held any more.
    is_over: bool,
    /// Cancelled when the lock isn't held any more. It is made when it is first asked for, because most holders never ask.
    over: Option<CancellationToken>,
    timer: Option<HoldTimer>,
    /// How many [`StatePublisher`]s there are.
    publishers: u8,
}

/// The keeper's handle to the state of a lease. If the last one is dropped while the lock is held, the lock is lost. So the
/// holder is told however the keeper ends: in a panic too, or before it has read its command about the lease.
#[derive(Debug)]
pub(crate) struct StatePublisher(Arc<PublishedState>);

impl StatePublisher {
    pub(crate) fn new(state: &Arc<PublishedState>) -> Self {
        state.latest().publishers += 1;
        Self(state.clone())
    }
}

impl Clone for StatePublisher {
    fn clone(&self) -> Self {
        Self::new(&self.0)
    }
}

impl Deref for StatePublisher {
    type Target = PublishedState;

    fn deref(&self) -> &PublishedState {
        &self.0
    }
}

impl Drop for StatePublisher {
    fn drop(&mut self) {
        let mut latest = self.latest();
        latest.publishers -= 1;
        if latest.publishers == 0 && !latest.is_over {
            drop(latest);
            self.lose(self.loss().unwrap_or(Loss::ClientGone));
        }
    }
}

impl PublishedState {
    pub(crate) fn new(clock: LeaseClock, facts: LeaseFacts, timer: Option<HoldTimer>) -> Self {
        let latest = Mutex::new(Latest { facts, is_over: false, over: None, timer, publishers: 0 });
        Self { clock, latest, changed: Notify::new() }
    }

    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Publishes a state in which the lock is still held. Returns false instead if the lock is lost by now, because its holder
    /// may have seen the loss. The clock is read under the mutex, as it is for the holder.
    #[must_use]
    pub(crate) fn publish(&self, facts: LeaseFacts) -> bool {
        assert!(facts.lost.is_none(), "invariant 3 of the keeper: a loss would wake nobody: {facts:?}");
        let mut latest = self.latest();
        if latest.facts == facts {
            return true;
        }
        if latest.facts.loss_at(self.clock.now()).is_some() {
            return false;
        }
        latest.facts = facts;
        drop(latest);
        self.changed.notify_waiters();
        true
    }

    pub(crate) fn lose(&self, loss: Loss) {
        let before = self.latest().facts.lost.replace(loss);
        // Destructors call this, also during a panic, where a second panic would abort the program.
        debug_assert!(before.is_none(), "invariant 2 of the keeper: {loss:?} follows {before:?}");
        self.end();
    }

    /// Marks the lock as released or lost.
    pub(crate) fn end(&self) {
        let mut latest = self.latest();
        latest.is_over = true;
        let over = latest.over.take();
        drop(latest);
        self.changed.notify_waiters();
        if let Some(over) = over {
            over.cancel();
        }
        self.stop_timer();
    }

    /// Tells the hooks that the lock is no longer held. Only the first call does anything.
    pub(crate) fn stop_timer(&self) {
        let Some(timer) = self.latest().timer.take() else { return };
        timer.stop(self.clock.now(), self.loss());
    }

    pub(crate) fn is_over(&self) -> bool {
        self.latest().is_over
    }

    /// A token that is cancelled when the lock isn't held any more. Cancelling it changes nothing else.
    pub(crate) fn over_token(&self) -> CancellationToken {
        let mut latest = self.latest();
        let token = latest.over.get_or_insert_default().child_token();
        if latest.is_over {
            token.cancel();
        }
        token
    }

    pub(crate) fn facts(&self) -> LeaseFacts {
        self.latest().facts
    }

    pub(crate) fn state(&self) -> State {
        self.latest().facts.state_at(self.clock.now())
    }

    pub(crate) fn loss(&self) -> Option<Loss> {
        self.latest().facts.loss_at(self.clock.now())
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.latest().facts.remaining_at(self.clock.now())
    }

    /// Calls `find` now and after each change, until it returns a value.
    pub(crate) async fn wait_for<T>(&self, find: impl Fn(&Self) -> Option<T>) -> T {
        loop {
            // This also notices a change that comes before its first poll.
            let changed = self.changed.notified();
            if let Some(found) = find(self) {
                return found;
            }
            changed.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use kunci_process::{BootClock, Moment};
    use std::pin::pin;

    const HELD: LeaseFacts = LeaseFacts {
        deadline: Moment::at(Duration::MAX),
        doubt_at: None,
        failing: false,
        is_final: false,
        ends_at_limit: false,
        queue_length: 0,
        lost: None,
    };

    fn held() -> PublishedState {
        PublishedState::new(LeaseClock::Boot(BootClock::current()), HELD, None)
    }

    #[test]
    fn a_token_is_cancelled_whether_it_was_taken_before_the_end_or_after_it() {
        let lose = |shared: &PublishedState| shared.lose(Loss::Deadline);
        for end in [PublishedState::end, lose] {
            let shared = held();
            shared.over_token().cancel();
            let before = shared.over_token();
            assert!(!before.is_cancelled());
            end(&shared);
            assert!(before.is_cancelled() && shared.over_token().is_cancelled());
        }
    }

    #[test]
    fn a_lock_whose_deadline_has_passed_takes_no_later_one() {
        let shared = held();
        assert!(shared.publish(LeaseFacts { deadline: Moment::default(), ..HELD }));
        assert!(!shared.publish(HELD));
        assert_eq!(shared.state(), State::Lost);
    }

    #[test]
    fn a_waiter_sees_a_release() {
        let shared = held();
        let mut over = pin!(shared.wait_for(|shared| shared.is_over().then_some(())));
        assert_eq!(over.as_mut().now_or_never(), None);
        shared.end();
        assert_eq!(over.now_or_never(), Some(()));
    }

    #[test]
    fn a_waiter_sees_a_change_that_comes_just_after_it_has_looked() {
        let shared = held();
        let waiting = shared.wait_for(|shared| {
            let seen = shared.facts();
            assert!(shared.publish(LeaseFacts { is_final: true, ..HELD }));
            seen.is_final.then_some(())
        });
        assert_eq!(waiting.now_or_never(), Some(()));
    }
}
