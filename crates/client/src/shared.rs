//! The state of a lease, which the keeper task publishes and the holder reads.

use crate::clock::LeaseClock;
use crate::state::{LeaseFacts, Loss, State};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The state of a lease that the renewing task published last. Each read also checks the clock, for deadlines that have passed.
#[derive(Debug)]
pub(crate) struct Shared {
    clock: LeaseClock,
    facts: watch::Sender<LeaseFacts>,
    /// Cancelled when the lock isn't held any more.
    over: CancellationToken,
}

impl Shared {
    pub(crate) fn new(clock: LeaseClock, facts: LeaseFacts) -> Self {
        Self { clock, facts: watch::Sender::new(facts), over: CancellationToken::new() }
    }

    pub(crate) fn publish(&self, facts: LeaseFacts) {
        let before = self.facts.send_replace(facts);
        debug_assert!(before.lost.is_none(), "a loss is final, and reported once");
        if facts.lost.is_some() {
            self.over.cancel();
        }
    }

    /// Marks the lock as released.
    pub(crate) fn end(&self) {
        self.over.cancel();
    }

    pub(crate) fn over(&self) -> &CancellationToken {
        &self.over
    }

    pub(crate) fn state(&self) -> State {
        self.facts.borrow().state_at(self.clock.now())
    }

    pub(crate) fn loss(&self) -> Option<Loss> {
        self.facts.borrow().loss_at(self.clock.now())
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.facts.borrow().remaining_at(self.clock.now())
    }

    pub(crate) fn is_final(&self) -> bool {
        self.facts.borrow().is_final
    }

    pub(crate) fn queue_length(&self) -> u64 {
        self.facts.borrow().queue_length
    }

    pub(crate) fn changes(&self) -> watch::Receiver<LeaseFacts> {
        self.facts.subscribe()
    }
}
