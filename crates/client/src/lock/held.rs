//! A held lock, and its release when it is dropped. The keeper task renews it.

use crate::cells::CellClient;
use crate::context::ClientContext;
use crate::error::{Certainty, Error};
use crate::keeper::grant::GrantedLease;
use crate::keeper::published::{PublishedState, StatePublisher};
use crate::keeper::release::ReleaseKind;
use crate::keeper::transfer::{NextHolder, TransferOrder};
use crate::keeper::{Join, Keep, KeeperCommand, LockKey, Orders};
use crate::lease::renewer::{Granted, LeaseTime};
use crate::lease::state::{Ending, Loss, State};
use crate::lease::timing::{Timing, as_ms};
use crate::lock::transferred::Transferred;
use crate::session::SessionUse;
use kunci_api::wire::SessionGrant;
use kunci_process::Moment;
use kunci_types::{CloseFor, FencingToken, LeaseId, Owner, ResourceName};
use std::fmt;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// A lock that is held, and renewed in the background until it is released or lost.
///
/// This value is no proof that the lock is still held: the process may have been paused, or cut off from the cluster,
/// for longer than the lease lasts. Work that must not overlap calls [`HeldLock::check`] before each step, stops when
/// [`HeldLock::lost`] returns, and sends [`HeldLock::token`] with each write, so that the protected resource can refuse
/// an earlier holder.
///
/// ```
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
/// # async fn step(_token: u64) {}
/// # fn main() { node::run(async |address| {
/// # let client = kunci_client::Client::connect([address]).await?;
/// let lock = client.lock("orders/42").acquire().await?;
/// for _ in 0..3 {
///     lock.check()?; // may new work start?
///     step(lock.token().get()).await;
/// }
/// lock.release().await?;
/// # Ok(()) }) }
/// ```
///
/// A dropped lock is released in the background, also outside a runtime and during a panic. If the process exits
/// first, the lease expires. After `std::mem::forget` the lock is renewed for as long as the process lives,
/// but not beyond the policy's total hold limit.
///
/// # Work in another task or thread
/// A timeout, a `select!` or a panic drops a future together with its lock, but doesn't stop what the future has started
/// with `spawn` or `spawn_blocking`. Move the lock into such work, so that it is released only when the work has ended:
///
/// ```no_run
/// # use kunci_client::*;
/// # fn step(_: FencingToken) {}
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// let lock = client.lock("orders/42").acquire().await?;
/// tokio::task::spawn_blocking(move || lock.check().map(|()| step(lock.token()))).await??;
/// # Ok(()) }
/// ```
#[must_use = "a lock is released when it is dropped"]
pub struct HeldLock {
    key: LockKey,
    lease: GrantedLease,
    owner: Owner,
    ttl: Duration,
    shared: Arc<PublishedState>,
    orders: Orders,
    is_released: bool,
    /// Whether the last call of `check` has failed.
    has_failed_check: AtomicBool,
}

/// Why new work shouldn't start under a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InDoubt {
    /// Renewals don't get through.
    #[error("renewals of the lock don't get through; it lasts for another {remaining:?}")]
    Uncertain {
        /// How long the lock is still certainly held.
        remaining: Duration,
    },
    /// The lock isn't held any more.
    #[error(transparent)]
    Lost(#[from] Loss),
}

impl HeldLock {
    /// Begins to renew a lease.
    pub(crate) fn keep(
        context: &ClientContext,
        cell: &CellClient,
        owner: Owner,
        lease: GrantedLease,
        timing: Timing,
        time: LeaseTime,
    ) -> Result<Self, Error> {
        let granted = Granted::new(timing, time, lease.jitter());
        let key = LockKey { token: lease.grant_token.get(), key: context.next_key(), session: None };
        let shared = Arc::new(PublishedState::new(
            context.clock.clone(),
            granted.facts(),
            context.hold_timer(lease.locks.first()),
        ));
        let keep = Keep { lock: key, lease: lease.names(), granted, shared: StatePublisher::new(&shared) };
        let orders = cell.orders.clone();
        orders.send(KeeperCommand::Keep(keep)).map_err(|_| Error::closed(Certainty::Unknown))?;
        let (ttl, has_failed_check) = (timing.ttl, AtomicBool::new(false));
        Ok(Self { key, lease, owner, ttl, shared, orders, is_released: false, has_failed_check })
    }

    /// Makes a lock of a lease in a session, which has the session's deadline. If the session is lost, releases the lease in
    /// the background, and returns how the session ended.
    pub(crate) fn join(
        context: &ClientContext,
        cell: &CellClient,
        owner: Owner,
        mut lease: GrantedLease,
        session: SessionUse,
        grant: SessionGrant,
        sent_at: Moment,
    ) -> Result<Result<Self, Ending>, Error> {
        lease.session = Some(Arc::clone(&session));
        let key =
            LockKey { token: lease.grant_token.get(), key: context.next_key(), session: Some(session.key) };
        let (timing, (facts, newest), orders) = (session.timing, session.current(), cell.orders.clone());
        if let Some(loss) = facts.loss_at(context.clock.now()) {
            // If the keeper task is gone, the session expires.
            let _ = orders.send(KeeperCommand::Release {
                key,
                lease: lease.names(),
                kind: ReleaseKind::Plain,
                reply: None,
            });
            return Ok(Err(if let Loss::Ended(how) = loss { how } else { Ending::Expired }));
        }
        let facts = newest.lease_near_limit(grant, timing).map_or(facts, |granted| granted.facts());
        let shared = Arc::new(PublishedState::new(
            context.clock.clone(),
            facts,
            context.hold_timer(lease.locks.first()),
        ));
        let join = Join {
            lock: key,
            lease: lease.names(),
            grant,
            sent_at,
            shared: StatePublisher::new(&shared),
            session,
        };
        orders.send(KeeperCommand::Join(join)).map_err(|_| Error::closed(Certainty::Unknown))?;
        let (ttl, has_failed_check) = (timing.ttl, AtomicBool::new(false));
        Ok(Ok(Self { key, lease, owner, ttl, shared, orders, is_released: false, has_failed_check }))
    }

    /// For a run of [`LockRequest::cron`](crate::LockRequest::cron): its scheduled time in RFC 3339, with the offset of its zone, such as
    /// `2027-03-15T05:00:00+01:00`. Every attempt gets the same text, so it serves as an idempotency key.
    pub fn scheduled_at(&self) -> Option<&str> {
        self.lease.scheduled_at.as_deref()
    }

    /// The locked resource; of several, the first by name.
    pub fn resource(&self) -> &ResourceName {
        self.lease.locks.first()
    }

    /// All locked resources, in the order of their names.
    pub fn resources(&self) -> &[ResourceName] {
        self.lease.locks.resources()
    }

    /// The lease id. It is enough to renew and release the lock, so keep it secret. A job that runs as its own
    /// program gets it from the process that holds the lock.
    pub fn lease_id(&self) -> LeaseId {
        self.lease.lease_id
    }

    /// The owner, as other clients see it. For an adopted lock this returns this client's owner, even if the
    /// transfer named another.
    pub fn owner(&self) -> &Owner {
        &self.owner
    }

    /// The fencing token to send with each access. The protected resource compares it with the largest token so far, and
    /// refuses a smaller one.
    ///
    /// For an exclusive lock it is larger than that of every grant before it. Holders that share a resource have one
    /// token, the epoch, so that they don't fence each other: that of the first lease of the unbroken run of holders.
    pub fn token(&self) -> FencingToken {
        self.lease.epoch
    }

    /// The token of this lease alone, which events, the audit and a forced release name. For an exclusive lock it is
    /// [`HeldLock::token`].
    pub fn grant_token(&self) -> FencingToken {
        self.lease.grant_token
    }

    /// How many requests waited at the last renewal, so that a holder can release early for them; 0 before the
    /// first one. Of several resources, the longest queue counts. It stays 0 in a session.
    pub fn queue_length(&self) -> u64 {
        self.shared.facts().queue_length
    }

    /// The state of the lock now.
    pub fn state(&self) -> State {
        self.shared.state()
    }

    /// How long the lock is certainly held from now on if no renewal gets through; zero once it is lost.
    ///
    /// # Guarantee
    /// Never overstates: it counts from before the request was sent, on a clock that goes on during suspend, less 1 % of
    /// the TTL and 20 ms.
    pub fn remaining(&self) -> Duration {
        self.shared.remaining()
    }

    /// Checks that the lock is still held, so that new work may start.
    ///
    /// # Errors
    /// [`InDoubt::Uncertain`] if renewals don't get through, and [`InDoubt::Lost`] if the lock is lost.
    pub fn check(&self) -> Result<(), InDoubt> {
        let checked = match (self.shared.state(), self.shared.loss()) {
            (State::Held, None) => Ok(()),
            (_, Some(loss)) => Err(InDoubt::Lost(loss)),
            (_, None) => Err(InDoubt::Uncertain { remaining: self.shared.remaining() }),
        };
        self.has_failed_check.store(checked.is_err(), Ordering::Relaxed);
        checked
    }

    /// Waits until the lock is lost, and returns the reason. It needs no answer from a server, because the lock's own
    /// deadline is enough. While a hook or the log blocks the library's thread, it comes
    /// late, unlike [`HeldLock::check`], which reads the clock itself.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(lock: HeldLock) -> Result<(), Error> {
    /// # async fn work() {}
    /// tokio::select! {
    ///     biased;
    ///     loss = lock.lost() => eprintln!("stopped: {loss}"),
    ///     () = work() => {}
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn lost(&self) -> Loss {
        self.shared.wait_for(|shared| shared.facts().lost).await
    }

    /// A token that is cancelled when the lock is lost, released or dropped.
    ///
    /// Cancelling the token doesn't change the lock.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(lock: HeldLock) -> Result<(), Error> {
    /// # async fn work() {}
    /// tokio::spawn(lock.lost_token().run_until_cancelled_owned(work()));
    /// # Ok(()) }
    /// ```
    pub fn lost_token(&self) -> CancellationToken {
        self.shared.over_token()
    }

    /// Whether a server has said that the policy's total hold limit is near: renewals no longer extend the lease, and the lock will be lost
    /// after [`HeldLock::remaining`]. If an operator raises the limit before the next renewal, this becomes false again.
    pub fn is_final(&self) -> bool {
        self.shared.facts().is_final
    }

    /// Waits until [`HeldLock::is_final`] is true, so that the work can end in good order.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(lock: HeldLock) -> Result<(), Error> {
    /// if lock.until_final().await.is_ok() {
    ///     println!("finish within {:?}", lock.remaining());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The [`Loss`] if the lock is lost.
    pub async fn until_final(&self) -> Result<(), Loss> {
        self.shared
            .wait_for(|shared| Some(shared.facts()).filter(|facts| facts.is_final || facts.lost.is_some()))
            .await;
        self.shared.loss().map_or(Ok(()), Err)
    }

    /// Returns a stream of the lock's state changes, starting with the current state.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(lock: HeldLock) -> Result<(), Error> {
    /// let mut states = lock.states();
    /// while let Some(state) = states.next().await {
    ///     println!("the lock is {state:?}");
    /// }
    /// # Ok(()) }
    /// ```
    pub fn states(&self) -> States {
        States { shared: self.shared.clone(), last: None }
    }

    /// Releases the lock and waits until a server has confirmed it, for 5 s at most, with a try every 200 ms. The lock
    /// isn't renewed any more. If this is dropped, the release goes on in the background.
    ///
    /// # Errors
    /// - [`Lost`](crate::ErrorKind::Lost) if the lock had been lost before.
    /// - The [common errors](crate::Error#common-errors), if no server confirmed the release. The lease then
    ///   expires; in a session, the client goes on trying in the background.
    pub async fn release(self) -> Result<(), Error> {
        self.end(ReleaseKind::Plain).await
    }

    /// Releases the lock, and keeps the resource closed to new grants until `after_grant` has passed since the
    /// *grant*. If that time is over, this is a plain release. For a job, use [`LockRequest::every`](crate::LockRequest::every).
    ///
    /// ```no_run
    /// # use {kunci_client::*, std::time::Duration};
    /// # async fn example(lock: HeldLock) -> Result<(), Error> {
    /// // After 2 minutes of work, nobody gets the resource for another 8.
    /// lock.release_and_stay_closed(Duration::from_secs(600)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`HeldLock::release`]. When the time is beyond the policy's `closeMsMax`, the lock is released plainly, and
    /// the error is [`ErrorKind::Invalid`](crate::ErrorKind::Invalid).
    pub async fn release_and_stay_closed(self, after_grant: Duration) -> Result<(), Error> {
        self.end(ReleaseKind::StaysClosed(CloseFor::from_ms(as_ms(after_grant)))).await
    }

    /// Releases the lock of a job's run as a success.
    pub(crate) async fn release_as_done(self) -> Result<(), Error> {
        let (deadline, job) = (self.shared.facts().deadline, self.resource().clone());
        self.end(ReleaseKind::JobDone { deadline }).await.map_err(|cause| cause.unrecorded(&job))
    }

    /// Releases the lock of a job's run as a failure with this cause.
    pub(crate) async fn release_as_failed(self, cause: &str) -> Result<(), Error> {
        self.end(kunci_types::Reason::clipped(cause).map_or(ReleaseKind::Plain, ReleaseKind::JobFailed)).await
    }

    /// Transfers the lock to another holder, ahead of the queue, under a new lease id and a larger grant token.
    /// This lock is lost before the request is sent. The request is repeated as a release is. If this is dropped,
    /// the new lease is released.
    ///
    /// ```
    /// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
    /// # fn main() { node::run(async |address| {
    /// # let client = kunci_client::Client::connect([address]).await?;
    /// # let successor = client.clone();
    /// let lock = client.lock("shards/7").acquire().await?;
    /// let message = serde_json::to_string(&lock.transfer("worker-8").await?)?;
    ///
    /// // In the other process:
    /// let lock = successor.adopt(serde_json::from_str(&message)?).await?;
    /// # lock.release().await?;
    /// # Ok(()) }) }
    /// ```
    ///
    /// # Errors
    /// - [`Lost`](crate::ErrorKind::Lost) if the lock had been lost before.
    /// - [`Invalid`](crate::ErrorKind::Invalid) or [`Refused`](crate::ErrorKind::Refused) if an option is invalid
    ///   or the transfer is refused. The lock is then released.
    /// - [`Unreachable`](crate::ErrorKind::Unreachable) or [`Unavailable`](crate::ErrorKind::Unavailable) if no
    ///   server decided. The old or the new lease then expires.
    pub async fn transfer(mut self, to: impl Into<NextHolder>) -> Result<Transferred, Error> {
        self.check_not_lost()?;
        let to = to.into();
        let request = to.request(self.lease.names())?;
        let (reply, transferred) = oneshot::channel();
        let order = Box::new(TransferOrder {
            request,
            old: self.lease.names(),
            locks: self.lease.locks.clone(),
            reply,
        });
        self.is_released = true;
        self.shared.stop_timer();
        let sent = self.orders.send(KeeperCommand::Transfer { key: self.key, order });
        sent.map_err(|_| Error::closed(Certainty::NotApplied))?;
        let new = transferred.await.map_err(|_| Error::closed(Certainty::Unknown))??;
        Ok(Transferred {
            resources: new.locks.resources().to_vec(),
            lease_id: new.lease_id,
            grant_token: new.grant_token,
            token: new.epoch,
            ttl: to.ttl.unwrap_or(self.ttl),
        })
    }

    /// Stops renewing without a release: the lock is free when the lease has expired. This is for work that may go on
    /// without this process.
    ///
    /// A lease in a session expires with the session: one TTL after the session's other locks and acquires are gone.
    /// Later acquires use a new session. [`Client::close`](crate::Client::close) doesn't release the lease either.
    pub fn leave(mut self) {
        if let Some(session) = self.lease.names().session_unless_ended(self.loss()) {
            session.leave();
        }
        self.is_released = true;
        self.shared.end();
        // If the keeper task is gone, the lock isn't renewed anyway.
        let _ = self.orders.send(KeeperCommand::Forget { key: self.key });
    }

    /// Releases the lock, and waits for the confirmation unless it was lost.
    async fn end(mut self, kind: ReleaseKind) -> Result<(), Error> {
        self.is_released = true;
        let not_lost = self.check_not_lost();
        let (reply, released) = oneshot::channel();
        self.send_release(kind, Some(reply));
        not_lost?;
        released.await.unwrap_or_else(|_| Err(Error::closed(Certainty::Unknown)))
    }

    fn check_not_lost(&self) -> Result<(), Error> {
        match self.shared.loss() {
            Some(loss @ Loss::Ended(_)) => Err(Error::lost(loss, Certainty::NotApplied)),
            Some(loss) => Err(Error::lost(loss, Certainty::Unknown)),
            None => Ok(()),
        }
    }

    /// Runs `body` until it returns or the lock is lost. After a loss the lease is left to expire with its lock-delay, because
    /// a thread or a query that `body` was waiting for may go on.
    pub(crate) async fn run<T>(self, body: impl AsyncFnOnce(&Self) -> T) -> Result<(Self, T), Error> {
        match self.until_lost(body(&self)).await {
            Ok(value) => Ok((self, value)),
            Err(loss) => {
                self.leave();
                Err(Error::lost(loss, Certainty::Unknown))
            }
        }
    }

    /// Runs a leader's `work`. Returns `None` if the lock is lost, or if the last [`Self::check`] has failed when `work` ends.
    pub(crate) async fn lead<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let value = self.until_lost(work).await.ok()?;
        (self.loss().is_none() && !self.has_failed_check.load(Ordering::Relaxed)).then_some(value)
    }

    /// Runs `work`, and never resumes it after the lock is lost.
    async fn until_lost<T>(&self, work: impl Future<Output = T>) -> Result<T, Loss> {
        let (mut work, mut lost) = (pin!(work), pin!(self.lost()));
        // After a pause of the process the work may wake before the keeper task has published the loss, so the clock is read
        // too.
        poll_fn(|context| match (lost.as_mut().poll(context), self.loss()) {
            (Poll::Ready(loss), _) | (_, Some(loss)) => Poll::Ready(Err(loss)),
            (Poll::Pending, None) => work.as_mut().poll(context).map(Ok),
        })
        .await
    }

    pub(crate) fn loss(&self) -> Option<Loss> {
        self.shared.loss()
    }

    /// Tells the keeper task to release the lease. This neither blocks nor panics, and needs no runtime, because a destructor
    /// may run anywhere.
    fn send_release(&self, kind: ReleaseKind, reply: Option<oneshot::Sender<Result<(), Error>>>) {
        self.shared.end();
        let order = match self.shared.loss() {
            Some(Loss::Ended(how)) if !how.may_await_release() => KeeperCommand::Forget { key: self.key },
            // After the client's own deadline, the server may still count the lease as current, and after a forced end it waits for
            // the holder. Releasing it spares others the wait.
            _ => KeeperCommand::Release { key: self.key, lease: self.lease.names(), kind, reply },
        };
        // If the keeper task is gone, the lease expires.
        let _ = self.orders.send(order);
    }
}

impl Drop for HeldLock {
    fn drop(&mut self) {
        if !self.is_released {
            self.send_release(ReleaseKind::Plain, None);
        }
    }
}

impl fmt::Debug for HeldLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("HeldLock");
        shown.field("resources", &self.resources()).field("token", &self.token());
        shown.field("state", &self.state()).field("remaining", &self.remaining()).finish()
    }
}

/// The changes of a lock's state.
#[derive(Debug)]
pub struct States {
    shared: Arc<PublishedState>,
    last: Option<State>,
}

impl States {
    /// Returns the current state at the first call, and then each new state. `None` after [`State::Lost`] or a release.
    pub async fn next(&mut self) -> Option<State> {
        let last = self.last;
        let next = self.shared.wait_for(|shared| {
            // A loss is published before the lock counts as over, so in this order the loss isn't missed.
            let (is_over, state) = (shared.is_over(), shared.state());
            if last != Some(state) {
                Some(Some(state))
            } else {
                (is_over || state == State::Lost).then_some(None)
            }
        });
        self.last = Some(next.await?);
        self.last
    }
}
