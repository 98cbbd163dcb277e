//! Shares a runtime's threads among callers, however many tasks each has.
//!
//! A runtime gives each task a turn, so a caller with 200 connections would get 200 turns. Here the time of each poll is charged
//! to a caller's account. After a short slice of time the account's tasks wait until all other ready tasks have run. One
//! account gets at most half of the threads' time, so that the node's other threads find a free processor.
//!
//! Outside a [`FairTask`], the functions of this module neither wait nor charge anybody.

mod account;
#[cfg(test)]
mod tests;

use crate::time::{now, since};
use account::{Account, Place, PollGuard};
use pin_project_lite::pin_project;
use std::cell::RefCell;
use std::collections::HashMap;
use std::future::poll_fn;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// How long one poll may go on before [`yield_if_due`] ends it.
const POLL_MAX: Duration = Duration::from_millis(1);

thread_local! {
    /// The task that this thread polls.
    static CURRENT: RefCell<Option<CurrentPoll>> = const { RefCell::new(None) };
}

/// The accounts of one node. Each lasts as long as it has a task.
pub struct Accounts {
    hasher: RandomState,
    by_hash: Mutex<HashMap<u64, Weak<Account>>>,
    threads: u32,
    /// Long work takes at most half of the processors.
    long_work: Arc<Semaphore>,
}

impl Default for Accounts {
    fn default() -> Self {
        // One thread counts as two. Leaving the only processor idle would help nobody.
        let threads = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers()).max(2);
        Self {
            hasher: RandomState::new(),
            by_hash: Mutex::default(),
            threads: u32::try_from(threads).unwrap_or(u32::MAX),
            long_work: Arc::new(Semaphore::new(threads / 2)),
        }
    }
}

impl Accounts {
    /// Runs `future` at the expense of `caller`, until it names another with [`charge_to`].
    pub fn task<F>(self: &Arc<Self>, caller: impl Hash, future: F) -> FairTask<F> {
        FairTask::new(Some(self.account(self.hasher.hash_one(caller))), future)
    }

    fn account(self: &Arc<Self>, hash: u64) -> Arc<Account> {
        let mut all = self.by_hash();
        all.get(&hash).and_then(Weak::upgrade).unwrap_or_else(|| {
            let account = Account::new(Arc::clone(self), hash);
            all.insert(hash, Arc::downgrade(&account));
            account
        })
    }

    fn by_hash(&self) -> MutexGuard<'_, HashMap<u64, Weak<Account>>> {
        self.by_hash.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The account that pays for a connection. A connection's calls may be tasks of their own, and only they learn who calls.
type PayingAccount = Arc<Mutex<Arc<Account>>>;

struct CurrentPoll {
    payer: PayingAccount,
    account: Arc<Account>,
    began: Instant,
    /// `None` once long work has moved the poll off the shared threads.
    on_thread: Option<PollGuard>,
    /// The task queues for something that other accounts need too, so its own account must not hold it back.
    is_awaited: bool,
    /// Kept to the end of the poll, which usually encodes a large response.
    long_work: Option<OwnedSemaphorePermit>,
}

pin_project! {
    /// A future whose polls are charged to an account.
    pub struct FairTask<F> {
        #[pin]
        future: F,
        payer: Option<PayingAccount>,
        // A moving average of the time of a poll.
        cost: Duration,
        place: Option<Place>,
        is_awaited: bool,
    }
}

impl<F> FairTask<F> {
    fn new(account: Option<Arc<Account>>, future: F) -> Self {
        let payer = account.map(|account| Arc::new(Mutex::new(account)));
        Self { future, payer, cost: Duration::from_micros(20), place: None, is_awaited: false }
    }
}

impl<F: Future> Future for FairTask<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let Some(payer) = this.payer.clone() else { return this.future.poll(context) };
        let account = Arc::clone(&payer.lock().unwrap_or_else(PoisonError::into_inner));
        if !*this.is_awaited && account.poll_admit(this.place, *this.cost, context).is_pending() {
            return Poll::Pending;
        }
        let mut outer = OuterPoll(CURRENT.replace(Some(CurrentPoll {
            on_thread: Some(account.begin_poll()),
            payer,
            account: Arc::clone(&account),
            began: now(),
            is_awaited: false,
            long_work: None,
        })));
        let polled = this.future.poll(context);
        if let Some(ran) = CURRENT.take() {
            let took = since(ran.began);
            let charged = if ran.long_work.is_some() { took.min(POLL_MAX) } else { took };
            ran.account.charge(charged);
            // Otherwise nothing would limit the first polls of 200 new connections.
            if !Arc::ptr_eq(&account, &ran.account) {
                account.charge(charged);
            }
            // A single poll may be long only because the system interrupted it.
            *this.cost = (*this.cost * 3
                + took.clamp(Duration::from_micros(1), *this.cost * 16 + Duration::from_micros(1)))
                / 4;
            *this.is_awaited = ran.is_awaited;
            outer.0.iter_mut().for_each(|outer| outer.began += took);
        }
        polled
    }
}

/// Puts the enclosing task back as the current one, also after a panic.
struct OuterPoll(Option<CurrentPoll>);

impl Drop for OuterPoll {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

fn current<T>(with: impl FnOnce(&mut CurrentPoll) -> T) -> Option<T> {
    CURRENT.with_borrow_mut(|running| running.as_mut().map(with))
}

/// Runs `future` at the expense of whoever pays for the current task.
pub fn subtask<F>(future: F) -> FairTask<F> {
    FairTask { payer: current(|running| Arc::clone(&running.payer)), ..FairTask::new(None, future) }
}

/// Charges the current task and its subtasks to `caller`, beginning with this poll.
pub fn charge_to(caller: impl Hash) {
    current(|running| {
        let hash = running.account.all.hasher.hash_one(caller);
        if hash != running.account.hash {
            running.account = running.account.all.account(hash);
            *running.payer.lock().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&running.account);
        }
    });
}

/// Ends the current poll if it has lasted for a millisecond. A loop whose steps may never wait calls this at each step.
pub async fn yield_if_due() {
    if current(|running| since(running.began) >= POLL_MAX) == Some(true) {
        tokio::task::yield_now().await;
    }
}

/// What a large request does. A caller has a queue for each kind, so that its reads can't cost it a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LargeRequest {
    /// It changes nothing.
    Read,
    /// It may change anything, as a script may.
    Write,
    /// It only extends leases.
    Renewal,
}

/// The right to one large request. A caller's large requests of one kind wait for each other, and for nobody else's. The default
/// is for a small request, whose work is done at once.
#[derive(Default)]
pub struct CallerTurn(Option<(OwnedSemaphorePermit, Arc<Account>)>);

/// Waits until the current caller's earlier turns of this kind are dropped. A task that has a turn must not ask for another.
pub async fn turn(kind: LargeRequest) -> CallerTurn {
    let Some(account) = current(|running| Arc::clone(&running.account)) else { return CallerTurn(None) };
    CallerTurn(Arc::clone(&account.turns[kind as usize]).acquire_owned().await.ok().zip(Some(account)))
}

impl CallerTurn {
    /// Does work that can't be cut into slices. Another thread takes this one's tasks meanwhile, if the runtime allows that.
    pub async fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        let Some((_, account)) = &self.0 else { return work() };
        current(|running| running.long_work = None);
        let mut acquire = pin!(Arc::clone(&account.all.long_work).acquire_owned());
        let processor = poll_fn(|context| {
            let polled = acquire.as_mut().poll(context);
            current(|running| running.is_awaited |= polled.is_pending());
            polled
        })
        .await;
        current(|running| (running.long_work, running.on_thread) = (processor.ok(), None));
        if Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
            tokio::task::block_in_place(work)
        } else {
            work()
        }
    }
}
