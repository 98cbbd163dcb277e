//! Tracks when a socket was last empty, which bounds the age of whatever is read from it.
//!
//! A socket is empty from a poll that is pending until the runtime wakes its task. That task may run much later, so the waker
//! itself notes the time.

use super::{DELAY_MAX, RequestDelay, StallClock};
use crate::time::sleep;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tokio::task::coop::has_budget_remaining;

/// A client is kept waiting once its connection has carried nothing for this many ticks.
const WAITING_TICKS: u64 = 3;
/// A connection that is being read forgets short stalls after this many ticks. Otherwise they would add up on one that is never empty.
const FORGET_TICKS: u64 = 5;

/// Watches the input of one connection or listener. Clones share their state.
#[derive(Clone, Debug)]
pub struct InputWatch(Arc<WatchedInput>);

#[derive(Debug)]
struct WatchedInput {
    clock: StallClock,
    /// A listener never becomes stale, because the connections that come later are new.
    is_listener: bool,
    state: Mutex<InputState>,
}

#[derive(Debug, Default)]
struct InputState {
    /// The task that waits while the socket is empty.
    waiting: Option<Waker>,
    /// The stall clock when the client last had nothing on its way, as far as the socket shows.
    unread_after: Duration,
    /// `unread_after` as it was before the last read.
    read_after: Duration,
    /// Whether the connection waited in the listener during a stall, and hasn't been read. A new socket looks empty until the
    /// runtime's next turn, whatever is in it.
    may_hide_input: bool,
    /// The tick at which input last arrived, or output was written.
    active_at: u64,
    is_closed: bool,
}

impl InputWatch {
    /// Watches a listener.
    pub fn new(clock: &StallClock) -> Self {
        Self(Arc::new(WatchedInput { clock: clock.clone(), is_listener: true, state: Mutex::default() }))
    }

    /// The watch for a connection that this listener has just accepted.
    #[must_use]
    pub fn accepted(&self) -> Self {
        let (clock, unread_after) = (self.0.clock.clone(), self.0.state().unread_after);
        let (may_hide_input, active_at) = (clock.sum() > unread_after, clock.ticks());
        let state =
            Mutex::new(InputState { unread_after, may_hide_input, active_at, ..InputState::default() });
        Self(Arc::new(WatchedInput { clock, is_listener: false, state }))
    }

    /// Polls the socket for input. `poll` must be pending only while there is none.
    pub fn poll<T>(&self, cx: &mut Context<'_>, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        // tokio makes every poll of a task pending once that task has run for long.
        if !has_budget_remaining() {
            return poll(cx);
        }
        let has_waited = self.0.state().waiting.replace(cx.waker().clone()).is_some();
        let polled = poll(&mut Context::from_waker(&Waker::from(Arc::clone(&self.0))));
        if polled.is_ready() && has_waited {
            // The task may see the input just before the runtime wakes it.
            self.0.note_input();
        } else if polled.is_ready() {
            self.0.state().waiting = None;
        }
        polled
    }

    /// Reads from the socket.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn read(
        &self,
        bytes: &mut [u8],
        read: impl FnOnce(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let before = self.0.clock.reported();
        let count = read(bytes)?;
        let mut state = self.0.state();
        if count > 0 {
            (state.read_after, state.may_hide_input) = (state.unread_after, false);
        }
        let is_short = before.saturating_sub(state.unread_after) < DELAY_MAX;
        let is_empty = count < bytes.len();
        if before > state.unread_after && is_empty && count > 0 && self.0.clock.time_to_resend().is_zero() {
            // Nothing is left to be sent again, so even a stale connection is served from now on.
            state.unread_after = before;
        } else if is_empty
            || (is_short && !state.is_closed && self.0.clock.ticks_since_stall() > FORGET_TICKS)
        {
            self.0.forget(&mut state, before);
        }
        Ok(count)
    }

    /// Notes that bytes were written to the client.
    pub fn note_output(&self) {
        self.0.state().active_at = self.0.clock.ticks();
    }

    /// Notes that the client has closed its side.
    pub fn note_close(&self) {
        self.0.state().is_closed = true;
    }

    /// The delay of a request whose bytes came with the last read.
    pub fn delay(&self) -> RequestDelay {
        RequestDelay {
            clock: self.0.clock.clone(),
            stalled_before: self.0.state().read_after,
            earlier: Duration::ZERO,
            input: Some(self.clone()),
        }
    }

    /// Waits until the connection is stale.
    pub async fn stale(&self) {
        let mut stalls = self.0.clock.0.last_long.subscribe();
        while !self.is_stale() {
            // The sender lives as long as the clock.
            drop(stalls.changed().await);
        }
    }

    /// Waits until the connection is stale although TCP has had the time to deliver all that was sent during the stall.
    pub async fn stale_and_silent(&self) {
        loop {
            self.stale().await;
            match self.0.clock.time_to_resend() {
                Duration::ZERO => return,
                left => sleep(left).await,
            }
        }
    }

    fn is_stale(&self) -> bool {
        let until = self.0.clock.0.last_long.borrow().until;
        self.0.state().unread_after < until
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.state().is_closed
    }

    pub(super) fn is_kept_waiting(&self) -> bool {
        self.0.clock.ticks() >= self.0.state().active_at + WAITING_TICKS
    }
}

impl WatchedInput {
    /// Lets the stalls up to `stalled` count no more for further input, unless the connection is stale.
    fn forget(&self, state: &mut InputState, stalled: Duration) {
        if stalled > state.unread_after
            && !state.may_hide_input
            && (self.is_listener || self.clock.0.last_long.borrow().until <= state.unread_after)
        {
            state.unread_after = stalled;
        }
    }

    /// Ends the time in which the socket was empty, and returns the task that has waited.
    fn note_input(&self) -> Option<Waker> {
        let mut state = self.state();
        let task = state.waiting.take()?;
        state.active_at = self.clock.ticks();
        self.forget(&mut state, self.clock.reported());
        Some(task)
    }

    fn state(&self) -> MutexGuard<'_, InputState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for WatchedInput {
    fn wake(self: Arc<Self>) {
        if let Some(task) = self.note_input() {
            task.wake();
        }
    }
}
