//! The `mix` workload: a third each of acquires, renewals and releases, while a fixed number of locks stay held.

use super::{Worker, noted};
use crate::caller::{Caller, Failed, Held};
use crate::recorder::{Kind, Recorder};
use futures::future::ready;
use futures::stream::{self, StreamExt as _};
use kunci_client::ResourceName;
use kunci_process::Moment;
use std::collections::VecDeque;
use std::pin::pin;
use tokio_util::sync::CancellationToken;

/// The requests that one client has in progress while it prepares and while it releases its locks.
const AT_ONCE: usize = 32;

/// The next operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Acquire,
    Renew,
    Release,
}

/// A client that holds its share of the locks in a queue, with the one that was last acquired or renewed at the back. Renewals
/// and releases take the front in turn, so each lock is renewed once before it is released.
pub(crate) struct Mix {
    caller: Caller,
    number: u32,
    share: usize,
    held: VecDeque<Held>,
    next: Step,
    /// The number of names used so far.
    named: u64,
}

impl Mix {
    /// Client `number`, which holds `share` locks.
    pub(crate) fn new(caller: Caller, number: u32, share: usize) -> Self {
        // Clients begin with different steps, so that the proportions are right at any time.
        let next = [Step::Acquire, Step::Renew, Step::Release][number as usize % 3];
        Self { caller, number, share, held: VecDeque::with_capacity(share + 1), next, named: 0 }
    }

    fn fresh_key(&mut self) -> Result<ResourceName, Failed> {
        self.named += 1;
        self.caller.key(format_args!("{}/{}", self.number, self.named))
    }

    /// The step to take now. If a lock was lost, an acquire takes the place of a release.
    fn step(&mut self) -> Step {
        let next = self.next;
        self.next = match next {
            Step::Acquire => Step::Renew,
            Step::Renew => Step::Release,
            Step::Release => Step::Acquire,
        };
        match next {
            Step::Renew | Step::Release if self.held.is_empty() => Step::Acquire,
            Step::Release if self.held.len() < self.share => Step::Acquire,
            next => next,
        }
    }
}

impl Worker for Mix {
    async fn prepare(&mut self) -> Result<(), Failed> {
        let keys: Vec<_> = (0..self.share).map(|_| self.fresh_key()).collect::<Result<_, _>>()?;
        let caller = &self.caller;
        // Requests in progress are waited for, because a dropped one could leave a lock behind.
        let enough = caller.common.stop.child_token();
        let wanted = stream::iter(keys).take_while(|_| ready(!enough.is_cancelled()));
        let taking = wanted.map(|key| {
            let caller = caller.clone();
            async move { caller.acquire_free(&key).await }
        });
        let mut taking = pin!(taking.buffered(AT_ONCE));
        let mut prepared = Ok(());
        while let Some(taken) = taking.next().await {
            match taken {
                Ok(held) => self.held.push_back(held),
                Err(failed) => {
                    enough.cancel();
                    prepared = prepared.and(Err(failed));
                }
            }
        }
        prepared
    }

    async fn turn(&mut self, recorder: &Recorder, start: Moment) -> Result<(), Failed> {
        let step = self.step();
        let oldest = match step {
            Step::Acquire => None,
            Step::Renew | Step::Release => self.held.pop_front(),
        };
        let Some(held) = oldest else {
            let key = self.fresh_key()?;
            let acquired = self.caller.acquire_free(&key).await;
            self.held.push_back(noted(recorder, Kind::Acquire, start, acquired)?);
            return Ok(());
        };
        let (result, keeps) = if step == Step::Renew {
            (noted(recorder, Kind::Renew, start, self.caller.renew(&held).await), true)
        } else {
            (noted(recorder, Kind::Release, start, self.caller.release(&held).await), false)
        };
        match &result {
            Ok(()) if keeps => self.held.push_back(held),
            // No server decided, so the lock stays at the front and is tried again next.
            Err(failed) if failed.is_undecided() => self.held.push_front(held),
            Ok(()) | Err(_) => {}
        }
        result
    }

    async fn give_back(self) -> u64 {
        let Self { caller, held, .. } = self;
        let mut left = held.len() as u64;
        // If one lock can't be released after several tries, the others can't either.
        let hopeless = CancellationToken::new();
        let still_held = stream::iter(held).take_while(|_| ready(!hopeless.is_cancelled()));
        let releasing = still_held.map(|held| {
            let caller = caller.clone();
            async move { caller.release(&held).await }
        });
        let mut releasing = pin!(releasing.buffer_unordered(AT_ONCE));
        while let Some(released) = releasing.next().await {
            if released.is_err_and(|failed| failed.is_undecided()) {
                hopeless.cancel();
            } else {
                left -= 1;
            }
        }
        left
    }
}
