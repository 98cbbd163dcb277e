//! The options of a lock request, and their defaults. Nothing is sent before the caller acquires the lock.

use crate::context::ClientContext;
use crate::error::Error;
use crate::lease::timing::Timing;
use crate::lock::acquire::{self, LockSpec, Wait};
use crate::lock::held::HeldLock;
use kunci_types::{
    InvalidPermits, InvalidText, JobOptions, LockMode, LockSet, Metadata, Owner, Permits, RequestId,
    ResourceName,
};
use std::sync::Arc;
use std::time::Duration;

pub(crate) const TTL_DEFAULT: Duration = Duration::from_secs(30);

/// A request for a lock: set its options, then call [`acquire`](LockRequest::acquire),
/// [`try_acquire`](LockRequest::try_acquire) or [`with`](LockRequest::with).
#[derive(Clone, Debug)]
#[must_use = "nothing is asked before `acquire`, `try_acquire` or `with`"]
pub struct LockRequest {
    context: Arc<ClientContext>,
    names: AskedNames,
    /// Invalid permits are reported by the acquire, like all other invalid options.
    mode: Result<LockMode, InvalidPermits>,
    options: Options,
}

/// The resources of a request.
#[derive(Clone, Debug)]
pub(crate) enum AskedNames {
    /// An invalid name is reported by the acquire.
    One(Result<ResourceName, InvalidText>),
    Several(Vec<String>),
}

impl AskedNames {
    fn locks(&self, mode: LockMode, any: Option<u64>) -> Result<LockSet, Error> {
        let parse = |name: &String| ResourceName::parse(name).map_err(Error::invalid);
        let names = match self {
            Self::One(name) if any.is_none() => {
                return Ok(LockSet::one(name.clone().map_err(Error::invalid)?, mode));
            }
            Self::One(name) => vec![name.clone().map_err(Error::invalid)?],
            Self::Several(names) => names.iter().map(parse).collect::<Result<_, _>>()?,
        };
        LockSet::asked(names, mode, any).map_err(Error::invalid)
    }
}

#[derive(Clone, Debug, Default)]
struct Options {
    any: Option<u64>,
    owner: Option<String>,
    ttl: Option<Duration>,
    renew_every: Option<Duration>,
    wait: Option<Duration>,
    lock_delay: Duration,
    metadata: Option<String>,
    request_id: Option<String>,
    job: Option<Box<JobOptions>>,
}

impl Options {
    /// Checks the options, and fills in the defaults.
    fn spec(&self, context: &ClientContext, locks: LockSet) -> Result<LockSpec, Error> {
        let ttl = self.ttl.unwrap_or(TTL_DEFAULT);
        let timing = Timing::new(ttl, self.renew_every, context.answer_within);
        let wait = match self.wait {
            None => Wait::NoLimit,
            Some(wait) if wait < Duration::from_millis(1) => {
                return Err(Error::invalid(format!(
                    "a wait of {wait:?}: use try_acquire to not wait at all"
                )));
            }
            Some(wait) if wait >= Duration::from_millis(kunci_types::Wait::NO_LIMIT_MS) => Wait::NoLimit,
            Some(wait) => Wait::UpTo(wait),
        };
        Ok(LockSpec {
            locks,
            owner: match &self.owner {
                Some(owner) => Owner::parse(owner).map_err(Error::invalid)?,
                None => context.owner.clone(),
            },
            timing: timing.map_err(Error::invalid)?,
            has_ttl: self.ttl.is_some(),
            wait,
            job: self.job.clone(),
            lock_delay: self.lock_delay,
            metadata: self.metadata.as_deref().map(Metadata::parse).transpose().map_err(Error::invalid)?,
            request_id: self
                .request_id
                .as_deref()
                .map(RequestId::parse)
                .transpose()
                .map_err(Error::invalid)?,
        })
    }
}

impl LockRequest {
    pub(crate) fn new(context: Arc<ClientContext>, names: AskedNames) -> Self {
        Self { context, names, mode: Ok(LockMode::Exclusive), options: Options::default() }
    }

    /// Holds the resource together with others who hold it shared, as a reader does. The queue is strict: a reader waits
    /// behind a writer that waits. There is no upgrade: a reader that asks for the exclusive lock waits for itself.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let reader = client.lock("catalog").shared().acquire().await?;
    /// # Ok(()) }
    /// ```
    pub fn shared(self) -> Self {
        self.mode(LockMode::Shared)
    }

    /// Takes `count` of the resource's `total` permits: 1 ≤ `count` ≤ `total` ≤ 1,000,000. While others hold it or wait
    /// for it shared or with another total, the request is refused with [`Code::OtherMode`](crate::Code::OtherMode).
    ///
    /// Permits limit load, and don't protect data: no fence stops a paused holder from being one too many.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let two_of_ten = client.lock("gpus").permits(2, 10).acquire().await?;
    /// # Ok(()) }
    /// ```
    pub fn permits(mut self, count: u64, total: u64) -> Self {
        self.mode = Permits::new(count, total).map(LockMode::Permits);
        self
    }

    /// Takes any `count` of the resources, which are a pool of up to 256 then. [`HeldLock::resources`] says which it has got.
    /// Requests are served in order of arrival, and a closed member is passed over.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let two = client.locks(["gpu/0", "gpu/1", "gpu/2", "gpu/3"]).any(2).acquire().await?;
    /// println!("training on {:?}", two.resources());
    /// # Ok(()) }
    /// ```
    pub fn any(mut self, count: u64) -> Self {
        self.options.any = Some(count);
        self
    }

    /// Sets the mode, replacing any that was chosen before. The default is exclusive.
    pub fn mode(mut self, mode: LockMode) -> Self {
        self.mode = Ok(mode);
        self
    }

    /// How long the lease lasts without renewal: the longest time that others wait for a holder that died. The
    /// default is 30 s. It must be within the cluster's policy, which by default allows 1 s to 1 h.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.options.ttl = Some(ttl);
        self
    }

    /// The longest wait, at least 1 ms. By default there is no limit. Use `try_acquire` not to wait.
    ///
    /// Once the request may be in the queue, it keeps its place for all of this time, through every outage of the cluster.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.options.wait = Some(wait);
        self
    }

    /// The owner of the lock, for people to read: 1 to 128 bytes. The default is the client's owner.
    pub fn owner(mut self, owner: impl Into<String>) -> Self {
        self.options.owner = Some(owner.into());
        self
    }

    /// How long the resource stays closed after this lease expires or is ended by force. The default is not at all.
    pub fn lock_delay(mut self, lock_delay: Duration) -> Self {
        self.options.lock_delay = lock_delay;
        self
    }

    /// A note that is shown with the lock: up to 1 KiB.
    pub fn metadata(mut self, metadata: impl Into<String>) -> Self {
        self.options.metadata = Some(metadata.into());
        self
    }

    /// How often the lease is renewed; a renewal may come up to a tenth of this earlier. At most half of the TTL;
    /// the default is a third.
    pub fn renew_every(mut self, renew_every: Duration) -> Self {
        self.options.renew_every = Some(renew_every);
        self
    }

    /// The request id, 1 to 128 bytes, in place of a random one. A request with the same id and owner gets the same
    /// grant or place in the queue, even from another process. So never use one id for two acquires, and keep it as
    /// secret as a lease id. With it, the acquire ends when the cluster has dropped the request, because it can't go on
    /// under another id.
    ///
    /// When such an acquire is dropped or its outcome is unknown, it leaves the queue as any other does. But a grant
    /// that came first isn't released: a repeated request gets it, or it expires.
    pub fn request_id(mut self, request_id: impl Into<String>) -> Self {
        self.options.request_id = Some(request_id.into());
        self
    }

    /// Waits for the lock. If this is dropped, the request is cancelled on the server, and a grant that came first is
    /// released.
    ///
    /// ```no_run
    /// # use {kunci_client::*, std::time::Duration};
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let request = client.lock("orders/42").ttl(Duration::from_secs(10));
    /// let lock = request.wait(Duration::from_secs(60)).acquire().await?;
    /// lock.release().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - [`TimedOut`](crate::ErrorKind::TimedOut) if the wait ends before the resource is free.
    /// - [`Invalid`](crate::ErrorKind::Invalid) if a name or an option is invalid, or outside the cluster's policy.
    /// - [`Refused`](crate::ErrorKind::Refused) with [`OverLimit`](crate::Code::OverLimit),
    ///   [`OtherMode`](crate::Code::OtherMode) or [`BestEffort`](crate::Code::BestEffort) if a limit is reached,
    ///   the resource is used in another mode, or the cluster is best effort and the client doesn't accept that.
    /// - [`Cancelled`](crate::ErrorKind::Cancelled) if somebody else has cancelled the request.
    /// - [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if the lease ended before the lock could be returned.
    /// - [`Closed`](crate::ErrorKind::Closed) if the client is closed, and
    ///   [`NoRandomness`](crate::ErrorKind::NoRandomness) if no request id can be generated.
    /// - The [common errors](crate::Error#common-errors). An outage ends a request that may be in the queue only when its
    ///   wait is over.
    ///
    /// No error leaves a lock behind.
    pub async fn acquire(self) -> Result<HeldLock, Error> {
        acquire::acquire(&self.context, &self.spec()?).await
    }

    /// Takes the lock if it is free and nobody waits for it.
    ///
    /// ```
    /// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
    /// # fn main() { node::run(async |address| {
    /// # let client = kunci_client::Client::connect([address]).await?;
    /// use kunci_client::{Certainty, ErrorKind};
    ///
    /// let lock = client.lock("orders/42").try_acquire().await?;
    /// let refused = client.lock("orders/42").try_acquire().await.unwrap_err();
    /// assert!(matches!(refused.kind(), ErrorKind::Held { .. }));
    /// assert_eq!(refused.certainty(), Certainty::NotApplied);
    /// # drop(lock);
    /// # Ok(()) }) }
    /// ```
    ///
    /// # Errors
    /// [`Held`](crate::ErrorKind::Held), [`LockDelay`](crate::ErrorKind::LockDelay),
    /// [`ResourceClosed`](crate::ErrorKind::ResourceClosed) or [`WaitersAhead`](crate::ErrorKind::WaitersAhead) if
    /// the resource isn't free; [`Error::is_not_free`] is true for all four. Otherwise as [`LockRequest::acquire`].
    pub async fn try_acquire(self) -> Result<HeldLock, Error> {
        acquire::acquire(&self.context, &self.spec_without_wait()?).await
    }

    pub(crate) fn job(mut self, job: Option<JobOptions>) -> Self {
        self.options.job = job.map(Box::new);
        self
    }

    pub(crate) fn context(&self) -> &Arc<ClientContext> {
        &self.context
    }

    pub(crate) fn spec(&self) -> Result<LockSpec, Error> {
        self.options
            .spec(&self.context, self.names.locks(self.mode.map_err(Error::invalid)?, self.options.any)?)
    }

    pub(crate) fn spec_without_wait(&self) -> Result<LockSpec, Error> {
        Ok(LockSpec { wait: Wait::Try, ..self.spec()? })
    }

    /// Runs `body` under the lock, then releases it and returns what `body` returned.
    ///
    /// The lock is renewed until `body` is done. If it is lost before that, `body` is dropped at its current `await`,
    /// and the lease expires with its lock-delay.
    /// Work that has to clean up in this case uses [`LockRequest::acquire`] and watches [`HeldLock::lost`] itself. A
    /// failed release is logged, and doesn't change the result.
    ///
    /// If this future is dropped, for example by a timeout, or `body` panics, the lock is released. A task or thread that
    /// `body` has started then works on without it, so [give such work the lock](HeldLock#work-in-another-task-or-thread).
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// # async fn ship_order(_: FencingToken) {}
    /// client.lock("orders/42").with(async |lock| ship_order(lock.token()).await).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The errors of [`LockRequest::acquire`]; then `body` didn't run. [`Lost`](crate::ErrorKind::Lost) if the lock
    /// was lost and `body` was stopped.
    pub async fn with<T>(self, body: impl AsyncFnOnce(&HeldLock) -> T) -> Result<T, Error> {
        let (lock, value) = self.acquire().await?.run(body).await?;
        if let Err(error) = lock.release().await {
            tracing::debug!(%error, "after the work under a lock");
        }
        Ok(value)
    }
}
