//! One caller's slices of time, and the queue of its tasks that wait for the next.
//!
//! Without access control, many clients share an account. So the queue is fair too, by weighted fair queueing: a task with short
//! polls overtakes those with long ones, and none waits for ever.

use super::Accounts;
use crate::process::task::spawn;
use crate::time::{now, sleep_until};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

/// How long an account's tasks run before those of others get their turn.
pub(super) const SLICE: Duration = Duration::from_millis(1);
/// An account may be this far ahead of its share before it pauses, and no pause is longer.
pub(super) const BURST: Duration = Duration::from_millis(5);

pub(super) struct Account {
    pub(super) all: Arc<Accounts>,
    pub(super) hash: u64,
    /// One for each [`super::LargeRequest`].
    pub(super) turns: [Arc<Semaphore>; 3],
    state: Mutex<AccountState>,
    poll_ended: Notify,
}

/// A place in the queue. A task that has one, and isn't in the queue, was chosen for the current slice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    virtual_end: Duration,
    arrival: u64,
    /// A task may change its account while it waits.
    account: u64,
}

#[derive(Default)]
struct AccountState {
    /// The used part of the slice.
    spent: Duration,
    /// The polls in progress.
    polls: u32,
    /// A decaying maximum of the time of a poll.
    longest_poll: Duration,
    /// When its polls would have ended on half of the threads.
    paid_at: Option<Instant>,
    /// Whether [`Account::deal_slices`] runs, so that tasks must queue.
    is_queueing: bool,
    /// Each task with the expected time of its poll.
    queue: BTreeMap<Place, (Waker, Duration)>,
    /// The time that each queued task would have got, if all shared the processor.
    virtual_now: Duration,
    arrivals: u64,
}

impl Account {
    pub(super) fn new(all: Arc<Accounts>, hash: u64) -> Arc<Self> {
        Arc::new(Self {
            all,
            hash,
            turns: std::array::from_fn(|_| Arc::new(Semaphore::new(1))),
            state: Mutex::default(),
            poll_ended: Notify::new(),
        })
    }

    /// Ready if a task may be polled now. Otherwise it is queued.
    pub(super) fn poll_admit(
        &self,
        place: &mut Option<Place>,
        cost: Duration,
        context: &Context<'_>,
    ) -> Poll<()> {
        let mut state = self.state();
        place.take_if(|place| place.account != self.hash);
        let is_chosen = place.is_some_and(|place| !state.queue.contains_key(&place));
        if !state.is_queueing || (is_chosen && state.spent < SLICE && self.has_thread(&state)) {
            *place = None;
            return Poll::Ready(());
        }
        state.arrivals += 1;
        let place = place.get_or_insert(Place {
            virtual_end: state.virtual_now + cost,
            arrival: state.arrivals,
            account: self.hash,
        });
        state.queue.insert(*place, (context.waker().clone(), cost));
        Poll::Pending
    }

    /// Long polls may occupy only half of the threads at a time. Short ones delay nobody.
    fn has_thread(&self, state: &AccountState) -> bool {
        state.polls * 2 < self.all.threads || state.longest_poll < SLICE / 2
    }

    pub(super) fn begin_poll(self: &Arc<Self>) -> PollGuard {
        self.state().polls += 1;
        PollGuard(Arc::clone(self))
    }

    pub(super) fn charge(self: &Arc<Self>, took: Duration) {
        let mut state = self.state();
        let ended = now();
        let began = state.paid_at.max(ended.checked_sub(took)).unwrap_or(ended);
        state.paid_at = Some((began + took * 2 / self.all.threads).min(ended + 2 * BURST));
        state.spent += took;
        state.longest_poll = took.max(state.longest_poll * 7 / 8);
        if state.spent >= SLICE && !std::mem::replace(&mut state.is_queueing, true) {
            drop(state);
            spawn(Arc::clone(self).deal_slices());
        }
    }

    /// Begins a slice each time that the runtime has run its ready tasks and polled its sockets, until no task is queued.
    async fn deal_slices(self: Arc<Self>) {
        loop {
            while !self.has_thread(&self.state()) {
                self.poll_ended.notified().await;
            }
            tokio::task::yield_now().await;
            let pause_end = self.state().paid_at.and_then(|paid_at| paid_at.checked_sub(BURST));
            if let Some(end) = pause_end.filter(|end| *end > now()) {
                sleep_until(end).await;
            }
            let (chosen, goes_on) = self.state().begin_slice();
            chosen.into_iter().for_each(Waker::wake);
            if !goes_on {
                return;
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, AccountState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts a poll as in progress.
pub(super) struct PollGuard(Arc<Account>);

impl Drop for PollGuard {
    fn drop(&mut self) {
        self.0.state().polls -= 1;
        self.0.poll_ended.notify_one();
    }
}

impl AccountState {
    /// Returns the tasks that are expected to fill the slice, and whether others are left.
    fn begin_slice(&mut self) -> (Vec<Waker>, bool) {
        let (mut chosen, mut expected) = (Vec::new(), Duration::ZERO);
        let sharing = u32::try_from(self.queue.len()).unwrap_or(u32::MAX).max(1);
        while expected < SLICE
            && let Some((_, (waker, cost))) = self.queue.pop_first()
        {
            chosen.push(waker);
            expected += cost;
        }
        self.virtual_now += expected.min(std::mem::take(&mut self.spent)) / sharing;
        self.is_queueing = !self.queue.is_empty();
        (chosen, self.is_queueing)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let mut all = self.all.by_hash();
        // A new account may have taken the place already.
        if all.get(&self.hash).is_some_and(|account| account.strong_count() == 0) {
            all.remove(&self.hash);
        }
    }
}
