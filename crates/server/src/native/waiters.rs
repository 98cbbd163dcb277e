//! Keeps the queued acquires of one connection, in as little memory as they can take.
//!
//! A waiter here has no future, timer or subscription of its own. Once something may end its wait, it becomes a call again.

use super::order::AnswerSlot;
use crate::service::{Service, WaitingAcquire};
use futures::StreamExt as _;
use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use kunci_replica::AccessInForce;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::sync::watch;

/// What a waiter takes at the leader, beside its record in the lock table.
pub(super) const WAITER_BYTES: usize = 1 << 10;

/// A queued acquire, with its place in the order of responses.
pub(super) type Waiter = (AnswerSlot, Box<WaitingAcquire>);

/// The waiters of one connection.
#[derive(Default)]
pub(super) struct Waiters {
    parked: FuturesUnordered<ParkedWaiter>,
    /// Those whose wait ends for another reason than an answer.
    woken: Vec<Waiter>,
    /// Subscribed to by the first waiter.
    access: Option<watch::Receiver<AccessInForce>>,
}

/// Gives its waiter back once that has its answer.
struct ParkedWaiter(Option<Waiter>);

impl Future for ParkedWaiter {
    type Output = Option<Waiter>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Waiter>> {
        if let Some((_, waiting)) = &mut self.0 {
            ready!(waiting.poll_ended(cx));
        }
        Poll::Ready(self.0.take())
    }
}

impl Waiters {
    pub(super) fn len(&self) -> usize {
        self.parked.len() + self.woken.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Keeps a waiter until its wait ends.
    pub(super) fn park(&mut self, service: &Service, waiter: Waiter) {
        let access = self.access.get_or_insert_with(|| service.access_in_force());
        if waiter.1.is_admitted(&access.borrow()) {
            self.parked.push(ParkedWaiter(Some(waiter)));
        } else {
            self.woken.push(waiter);
        }
    }

    /// Ends all waits.
    pub(super) fn wake_all(&mut self) {
        if !self.parked.is_empty() {
            self.woken.extend(std::mem::take(&mut self.parked).into_iter().filter_map(|parked| parked.0));
        }
    }

    /// The next waiter that has its answer, was woken, or has lost its right to wait. `None` if there are none. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Waiter> {
        loop {
            if let Some(waiter) = self.woken.pop() {
                return Some(waiter);
            }
            self.woken.shrink_to_fit();
            tokio::select! {
                biased;
                waiter = self.parked.next() => return waiter.flatten(),
                Some(Ok(())) = OptionFuture::from(self.access.as_mut().map(watch::Receiver::changed)) => {}
            }
            self.wake_unadmitted();
        }
    }

    fn wake_unadmitted(&mut self) {
        let Some(access) = self.access.as_ref().map(watch::Receiver::borrow) else { return };
        for parked in std::mem::take(&mut self.parked) {
            match parked.0 {
                Some(waiter) if !waiter.1.is_admitted(&access) => self.woken.push(waiter),
                waiter => self.parked.push(ParkedWaiter(waiter)),
            }
        }
    }
}
