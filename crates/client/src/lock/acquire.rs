//! Runs one acquire, from the first attempt to a lock that the caller can rely on.
//!
//! The request is repeated under its request id until the outcome is known. If the caller stops waiting, it is
//! cancelled.

mod begin_session;
mod open;
mod unrenewed;

use crate::cells::CellClient;
use crate::cells::cancel::UnclaimedGrant;
use crate::context::ClientContext;
use crate::error::{Certainty, Error, ErrorKind};
use crate::keeper::grant::{GrantedLease, LeaseNames};
use crate::keeper::{KeeperCommand, renew};
use crate::lease::renewer::{Failure, LeaseTime, Renewal};
use crate::lease::state::{Ending, session_ending};
use crate::lease::timing::{Timing, as_ms};
use crate::links::Round;
use crate::lock::held::HeldLock;
use crate::protocol::request::{AcquireOne, Request};
use crate::protocol::response::Decision;
use crate::protocol::wire::PAUSE;
use crate::session::pool::SessionChoice;
use crate::session::{Session, SessionUse};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kunci_api::wire::GrantBody;
use kunci_api::wire::native::WaitFor;
use kunci_process::Moment;
use kunci_process::{sleep, timeout};
use kunci_types::{JobOptions, LockDelay, LockSet, Metadata, Owner, RequestId, ResourceName, Ttl};
use open::DecidedAcquire;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;

pub(crate) use unrenewed::grant;

/// The most acquires of a client that wait at the server. A connection carries 4,096 unanswered requests. The rest is kept for
/// renewals and releases, without which the waiting acquires could never be granted.
pub(crate) const WAITING_MAX: usize = 3_072;

/// How long to wait when the resource isn't free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Don't wait.
    Try,
    /// Queue for this long.
    UpTo(Duration),
    /// Queue for as long as it takes.
    NoLimit,
}

impl Wait {
    /// The rest of the wait after `waited`; `None` when it is over.
    fn after(self, waited: Duration) -> Option<Self> {
        let Self::UpTo(all) = self else { return Some(self) };
        let left = all.saturating_sub(waited);
        (left >= Duration::from_millis(1)).then_some(Self::UpTo(left))
    }

    fn for_request(self) -> WaitFor {
        match self {
            Self::Try => WaitFor::Once,
            Self::UpTo(wait) => WaitFor::UpToMs(as_ms(wait).max(1)),
            Self::NoLimit => WaitFor::AsLongAsAllowed,
        }
    }
}

/// The lock to acquire.
#[derive(Clone, Debug)]
pub(crate) struct LockSpec {
    pub(crate) locks: LockSet,
    pub(crate) owner: Owner,
    /// The caller's request id. Without one, each request gets a fresh id.
    pub(crate) request_id: Option<RequestId>,
    pub(crate) timing: Timing,
    /// Whether the caller chose the TTL.
    pub(crate) has_ttl: bool,
    pub(crate) wait: Wait,
    /// What makes the acquire the start of a job.
    pub(crate) job: Option<Box<JobOptions>>,
    pub(crate) lock_delay: Duration,
    pub(crate) metadata: Option<Metadata>,
}

/// Which session the requests of an acquire go into, where the cluster has sessions.
#[derive(Clone, Copy, Debug)]
enum SessionPlan {
    /// None: the lease is renewed singly, or not at all.
    Outside,
    /// The client's session for the lock's TTL, if the client uses sessions.
    Common,
    /// A new session with this timing for each request.
    Own(Timing),
}

/// Acquires a lock. If this is dropped, the request is cancelled, and a grant that came first is released.
pub(crate) fn acquire<'a>(
    context: &'a Arc<ClientContext>,
    wanted: &'a LockSpec,
) -> BoxFuture<'a, Result<HeldLock, Error>> {
    let acquiring = move || async move {
        let mut asking = AcquireLoop::new(context, wanted);
        match wanted.request_id {
            // Another process may repeat the request, and it couldn't name this client's session.
            Some(_) => asking.unclaimed = UnclaimedGrant::Leave,
            None => asking.plan = SessionPlan::Common,
        }
        let _room = asking.wait_for_room().await?;
        loop {
            let (grant, mut decided) = asking.next().await?;
            let is_in_session = decided.session.is_some();
            let handed_out = match decided.session.take() {
                Some(session) => {
                    if session.is_past_deadline() {
                        Box::pin(asking.wait_for_keep(&session, &decided.cell)).await;
                    }
                    let lease = GrantedLease::read(wanted.locks.clone(), &grant)?;
                    let grant = grant.session().ok_or_else(Error::unexpected_response)?;
                    HeldLock::join(
                        context,
                        &decided.cell,
                        wanted.owner.clone(),
                        lease,
                        session,
                        grant,
                        decided.sent_at,
                    )?
                }
                None => match hand_out(context, wanted, &grant, &mut decided).await {
                    Err(error) if asking.outlasts(&error) => {
                        asking.unconfirmed = Some(decided.open.into_request_id());
                        continue;
                    }
                    handed_out => handed_out?,
                },
            };
            decided.open.close();
            match handed_out {
                Ok(lock) => return Ok(lock),
                Err(_) if is_in_session && asking.restart_in_new_session() => {}
                Err(ending) => asking.begin_anew(Error::lease_ended(ending)).await?,
            }
        }
    };
    report_to_hooks(context, wanted.locks.first(), Box::pin(until_closed(context, acquiring)))
}

/// Tells the client's hooks how an acquire ends.
pub(crate) fn report_to_hooks<'a>(
    context: &'a ClientContext,
    resource: &'a ResourceName,
    acquiring: BoxFuture<'a, Result<HeldLock, Error>>,
) -> BoxFuture<'a, Result<HeldLock, Error>> {
    let Some(hooks) = &context.hooks else { return acquiring };
    Box::pin(async move {
        let began_at = context.clock.now();
        let acquired = acquiring.await;
        let waited = context.clock.now().since(began_at);
        hooks.call(|hooks| hooks.on_acquire(resource.as_str(), waited, acquired.as_ref().err()));
        acquired
    })
}

/// Runs an acquire, unless the client is closed first. It takes a function, because a future that is passed by value is
/// copied, and takes its space a second time.
pub(crate) async fn until_closed<T, F: Future<Output = Result<T, Error>>>(
    context: &ClientContext,
    acquire: impl FnOnce() -> F,
) -> Result<T, Error> {
    let _under_way = context.acquiring.token();
    // A dropped acquire is cancelled, as if the caller had dropped it. It is dropped while it still counts as under way.
    let acquiring = pin!(acquire());
    let acquired = context.runtime.inside(context.closed.run_until_cancelled(acquiring)).await;
    acquired.unwrap_or_else(|| Err(Error::closed(Certainty::Unknown)))
}

/// Sends one request after another, each with its own id, until there is a grant or the wait is over.
struct AcquireLoop<'a> {
    context: &'a Arc<ClientContext>,
    wanted: &'a LockSpec,
    began_at: Moment,
    asked_at: Moment,
    /// Whether a request whose outcome isn't known is left for the caller to repeat.
    leaves_unknown: bool,
    unclaimed: UnclaimedGrant,
    /// `None` for the policy's default.
    ttl: Option<Ttl>,
    plan: SessionPlan,
    has_lost_session: bool,
    /// Whether an earlier request of this acquire may have been in a queue. The next one then outlasts outages from its start.
    was_queued: bool,
    /// A request to repeat, because an outage has kept its grant from being renewed.
    unconfirmed: Option<RequestId>,
}

impl<'a> AcquireLoop<'a> {
    fn new(context: &'a Arc<ClientContext>, wanted: &'a LockSpec) -> Self {
        let began_at = context.clock.now();
        let ttl = Some(Ttl::from_ms(as_ms(wanted.timing.ttl)));
        let unclaimed = UnclaimedGrant::Release;
        Self {
            context,
            wanted,
            began_at,
            asked_at: began_at,
            leaves_unknown: false,
            unclaimed,
            ttl,
            plan: SessionPlan::Outside,
            has_lost_session: false,
            was_queued: false,
            unconfirmed: None,
        }
    }

    /// Waits until fewer than [`WAITING_MAX`] acquires of this client wait at the server. That time is part of the caller's
    /// wait.
    async fn wait_for_room(&mut self) -> Result<Option<SemaphorePermit<'a>>, Error> {
        let waiting = &self.context.waiting;
        let room = match (self.wanted.wait, waiting.try_acquire()) {
            (Wait::Try, _) => return Ok(None),
            (_, Ok(room)) => return Ok(Some(room)),
            (Wait::UpTo(wait), Err(_)) => {
                timeout(wait, waiting.acquire()).await.map_err(|_| Error::timed_out())?
            }
            (Wait::NoLimit, Err(_)) => waiting.acquire().await,
        };
        self.asked_at = self.context.clock.now();
        Ok(room.ok())
    }

    /// Returns the next grant.
    async fn next(&mut self) -> Result<(Box<GrantBody>, DecidedAcquire<'a>), Error> {
        loop {
            self.wait_left().ok_or_else(Error::timed_out)?;
            let request_id = match self.unconfirmed.as_ref().or(self.wanted.request_id.as_ref()) {
                Some(given) => given.clone(),
                None => self.context.request_ids.next(self.asked_at)?,
            };
            let (problem, DecidedAcquire { open, cell, session, .. }) = match self.decide(request_id).await? {
                (Decision::Granted(grant), decided) => return Ok((grant, decided)),
                (Decision::Refused(problem), decided) => (problem, decided),
                _ => return Err(Error::unexpected_response()),
            };
            drop(open);
            if let Some((session, how)) = session.zip(session_ending(&problem)) {
                session.close();
                // If the keeper task is gone, the session's locks are lost already.
                let _ = cell.orders.send(KeeperCommand::SessionEnded { key: session.key, how });
                if self.restart_in_new_session() {
                    continue;
                }
            }
            self.begin_anew(Error::refused(*problem)).await?;
        }
    }

    /// Gives a session that is past its deadline the rest of the caller's wait to get a new one, which its grant needs.
    async fn wait_for_keep(&mut self, session: &Session, cell: &CellClient) {
        self.asked_at = self.context.clock.now();
        let retry = &self.context.retry;
        let left = match self.wait_left() {
            None | Some(Wait::Try) => return,
            Some(Wait::UpTo(left)) => left,
            Some(Wait::NoLimit) => Duration::MAX,
        };
        // If the keeper task is gone, the session is lost.
        let _ = cell.orders.send(KeeperCommand::Wake);
        let _ = timeout(
            if retry.keeps_waiters { left } else { left.min(retry.timeout) },
            session.until_decided(),
        )
        .await;
    }

    /// Whether the wait goes on although the first renewal of its grant has failed with this error.
    fn outlasts(&mut self, error: &Error) -> bool {
        self.asked_at = self.context.clock.now();
        self.was_queued = true;
        error.is_temporary()
            && self.context.retry.keeps_waiters
            && self.wait_left().is_some_and(|wait| wait != Wait::Try)
    }

    /// The rest of the caller's wait; `None` when it is over.
    fn wait_left(&self) -> Option<Wait> {
        self.wanted.wait.after(self.asked_at.since(self.began_at))
    }

    /// The session for the next request. The time that its begin takes is part of the caller's wait.
    async fn session(
        &mut self,
        cell: &Arc<CellClient>,
        request_id: &RequestId,
    ) -> Result<Option<SessionUse>, Error> {
        let Some(sessions) = &cell.sessions else { return Ok(None) };
        let session = match self.plan {
            SessionPlan::Outside => return Ok(None),
            SessionPlan::Common => {
                let timing = self.wanted.timing;
                let begin =
                    || begin_session::begin_common(self.context.clone(), cell.clone(), timing).boxed();
                match sessions.choose(timing, self.asked_at, begin) {
                    SessionChoice::Made(session) => return Ok(Some(session)),
                    SessionChoice::After(beginning) => Some(beginning.await?.enter()),
                }
            }
            SessionPlan::Own(timing) => Box::pin(self.own_session(cell, request_id, timing)).await?,
        };
        self.asked_at = self.context.clock.now();
        Ok(session)
    }

    /// After its first lost session an acquire goes on at once, even one that only tries. A further loss is treated as a lease
    /// that has ended.
    fn restart_in_new_session(&mut self) -> bool {
        let goes_on =
            self.wanted.request_id.is_none() && !std::mem::replace(&mut self.has_lost_session, true);
        if goes_on {
            self.asked_at = self.context.clock.now();
        }
        goes_on
    }

    /// Prepares to go on under a new request id, unless the error ends the whole wait.
    async fn begin_anew(&mut self, refused: Error) -> Result<(), Error> {
        if self.wanted.request_id.is_some() || !self.may_begin_anew(&refused) {
            return Err(refused);
        }
        self.was_queued = true;
        if self.context.clock.now().since(self.asked_at) < PAUSE {
            sleep(PAUSE).await;
        }
        self.asked_at = self.context.clock.now();
        Ok(())
    }

    /// Whether the caller's wait goes on under a new request id after this error response.
    fn may_begin_anew(&self, refused: &Error) -> bool {
        match (self.wanted.wait, refused.kind()) {
            (Wait::Try, _) => false,
            // At feature level 8, the policy's longest wait is over. But a standby leaves when the server says so.
            (Wait::NoLimit, ErrorKind::TimedOut) => self.wanted.job.is_none(),
            // The lease was granted while no connection was up, and has ended since.
            (_, ErrorKind::LeaseEnded(_)) => true,
            // The request was dropped while no connection was up. A cancel that reaches a waiting request isn't a repeated answer.
            (_, ErrorKind::Cancelled) => {
                self.was_queued && refused.problem().is_some_and(|problem| problem.repeated == Some(true))
            }
            _ => false,
        }
    }

    fn request(&self, request_id: &RequestId, wait: Wait, session: Option<&Session>) -> Request {
        Request::Acquire(
            AcquireOne {
                locks: self.wanted.locks.clone(),
                owner: self.wanted.owner.clone(),
                request_id: request_id.clone(),
                ttl: self.ttl.filter(|_| session.is_none()),
                wait: wait.for_request(),
                lock_delay: LockDelay::from_ms(as_ms(self.wanted.lock_delay)),
                metadata: self.wanted.metadata.clone(),
                job: self.wanted.job.clone(),
            },
            session.map(|session| session.proof),
        )
    }
}

/// Turns a grant into a lock that the caller can rely on, or returns how the lease ended before that.
async fn hand_out(
    context: &ClientContext,
    wanted: &LockSpec,
    grant: &GrantBody,
    decided: &mut DecidedAcquire<'_>,
) -> Result<Result<HeldLock, Ending>, Error> {
    let sent_at = decided.sent_at;
    let lease = GrantedLease::read(wanted.locks.clone(), grant)?;
    let (timing, remaining) = (wanted.timing, Duration::from_millis(grant.remaining_ms));
    let mut time = LeaseTime { sent_at, remaining, is_final: false, queue_length: 0 };
    let answered_at = context.clock.now();
    // The client doesn't know when the lease began during the call. After a wait, most of the lease may have passed,
    // and a repeated answer may leave little time too. A renewal gives the lease its full time and an exact deadline.
    let is_sharp = answered_at.since(sent_at) <= timing.margin() && remaining >= timing.ttl / 2;
    // A server reports the end of a lease on the connection that renews it. An acquire with metadata went over another
    // connection, so the lease is renewed here.
    if !is_sharp || decided.is_forwardable {
        match renew_for_deadline(context, decided, &lease.names(), timing, answered_at).await? {
            Ok(renewed) => time = renewed,
            Err(ending) => return Ok(Err(ending)),
        }
    }
    HeldLock::keep(context, &decided.cell, wanted.owner.clone(), lease, timing, time).map(Ok)
}

/// Renews a new lease at once, to learn its exact deadline. Retries for at most the TTL or the client's retry timeout. If the
/// acquire was forwarded, this also finds the cell that has granted it.
async fn renew_for_deadline(
    context: &ClientContext,
    decided: &mut DecidedAcquire<'_>,
    lease: &LeaseNames,
    timing: Timing,
    answered_at: Moment,
) -> Result<Result<LeaseTime, Ending>, Error> {
    let mut failed: u32 = 0;
    let mut round = Round::default();
    loop {
        let news = decided.cell.links.leader_news();
        match renew::try_once(&decided.cell.links, lease, timing.answer_within, &mut round).await {
            Renewal::Renewed(time) => return Ok(Ok(time)),
            Renewal::Ended(ending) => return Ok(Err(ending)),
            Renewal::Failed(_) if decided.is_forwardable && decided.cell.links.reach_cell() => {
                let found = context.send_to_owner(&renew::request(lease)).await;
                let (decision, sent_at, cell) = found.map_err(Error::unknown)?;
                (decided.cell, decided.is_forwardable, round) = (cell, false, Round::default());
                if let Some(body) = decision.renewed() {
                    return Ok(Ok(renew::lease_time(&body, sent_at)));
                }
            }
            Renewal::Failed(_)
                if context.clock.now().since(answered_at) >= timing.ttl.min(context.retry.timeout) =>
            {
                return Err(Error::lost_touch());
            }
            Renewal::Failed(Failure::Refused { .. }) => news.pause(timing.retry_after()).await,
            Renewal::Failed(Failure::NoAnswer { connections }) => {
                failed = failed.saturating_add(1);
                if failed.is_multiple_of(connections.max(1)) {
                    news.pause(timing.retry_after()).await;
                }
            }
        }
    }
}
