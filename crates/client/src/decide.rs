//! Repeats one request until a server has decided it, or the retry timeout is over.
//!
//! Repeating is safe: each change names a request id or a lease, so it is applied only once.

mod reroute;

use crate::attempts::{FailedAttempts, WAITED_LONG};
use crate::cells::{CellClient, CellRoute};
use crate::client::Core;
use crate::decision::{Decision, is_moving, is_wrong_cell};
use crate::error::{Certainty, Error};
use crate::links::{AttemptOutcome, CallError, Links, Round};
use crate::release::{OpenRequest, UnclaimedGrant};
use crate::request::{AcquireOne, Request};
use crate::wire::{PAUSE, Transient};
use futures::future::BoxFuture;
use kunci_api::native::WaitFor;
use kunci_api::{Applied, Code};
use kunci_process::Moment;
use kunci_process::sleep;
use std::sync::Arc;
use std::time::Duration;

/// The response timeout of a request that doesn't queue. A server refuses an acquire without a wait if it couldn't propose it
/// to the log within 2 s.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long the answer to an acquire may take after its wait in the queue is over.
const WAITED_ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// A decision, when its request was sent, and the cell that was asked.
type DecisionOfCell = (Decision, Moment, Arc<CellClient>);

/// Repeats a request until a server decides it. Returns the decision, and when the deciding attempt was sent.
pub(crate) async fn decided(core: &Core, request: &Request) -> Result<(Decision, Moment), Error> {
    by_owner(core, request).await.map(|(decision, sent_at, _)| (decision, sent_at))
}

/// As [`decided`], and also returns the cell that was asked last.
pub(crate) fn by_owner<'a>(
    core: &'a Core,
    request: &'a Request,
) -> BoxFuture<'a, Result<DecisionOfCell, Error>> {
    Box::pin(async move {
        let mut repeats = Repeats::new(core, CellRoute::to(&core.cells, request.resource()));
        let decided = repeats.finish(request).await;
        let (decision, sent_at) =
            if request.is_read() { decided.map_err(Error::not_applied) } else { decided }?;
        // An unanswered attempt could still reach a server, and get a grant that nobody waits for.
        if let (Request::Acquire(acquire, _), Decision::Refused(_)) = (request, &decision)
            && repeats.certainty() == Certainty::Unknown
        {
            let AcquireOne { locks, owner, request_id, .. } = acquire.clone();
            let (resource, unclaimed) = (locks.first().clone(), UnclaimedGrant::Release);
            let (cells, cell) = (core.cells.clone(), repeats.route.cell.clone());
            OpenRequest { cells, cell, resource, owner, request_id, unclaimed, session: None }.take_back();
        }
        Ok((decision, sent_at, repeats.route.cell))
    })
}

/// As [`decided`], for a request that only this cell can decide. Nothing is cancelled.
pub(crate) fn in_cell<'a>(
    core: &'a Core,
    cell: &Arc<CellClient>,
    request: &'a Request,
) -> BoxFuture<'a, Result<(Decision, Moment), Error>> {
    let route = CellRoute::from_cell(&core.cells, cell.clone(), None);
    Box::pin(async move { Repeats::new(core, route).finish(request).await })
}

/// The attempts of one request, in all the cells that it is sent to.
pub(crate) struct Repeats<'a> {
    core: &'a Core,
    pub(crate) route: CellRoute<'a>,
    attempts: FailedAttempts,
    /// The time of the first attempt, and how long the request may queue from then on.
    began: Option<(Moment, WaitFor)>,
    /// The pause before the next call of `ask`.
    pause: Duration,
}

/// How the attempts in one cell have ended.
pub(crate) enum RepeatsEnd {
    /// With a decision, whose request was sent at this time.
    Decided(Decision, Moment),
    /// The request goes on after [`Repeats::pause`], in the cell that the route has now.
    Rerouted,
}

impl<'a> Repeats<'a> {
    pub(crate) fn new(core: &'a Core, route: CellRoute<'a>) -> Self {
        Self {
            core,
            route,
            attempts: FailedAttempts::new(core.retry_timeout),
            began: None,
            pause: Duration::ZERO,
        }
    }

    /// Whether an attempt without a decision may have taken effect, in any cell.
    pub(crate) fn certainty(&self) -> Certainty {
        self.attempts.certainty()
    }

    pub(crate) async fn pause(&mut self) {
        if !self.pause.is_zero() {
            sleep(std::mem::take(&mut self.pause)).await;
        }
    }

    async fn finish(&mut self, request: &Request) -> Result<(Decision, Moment), Error> {
        loop {
            let cell = self.route.cell.clone();
            match self.ask(self.core.links_for(&cell, request), request).await? {
                RepeatsEnd::Decided(decision, sent_at) => return Ok((decision, sent_at)),
                RepeatsEnd::Rerouted => {}
            }
            self.pause().await;
        }
    }

    /// Repeats the request in the route's current cell, over these connections.
    pub(crate) async fn ask(&mut self, links: &Links, request: &Request) -> Result<RepeatsEnd, Error> {
        if !links.are_http() {
            request.check_line_length()?;
        }
        let shortened = self.with_rest_of_wait(request);
        let (core, request) = (self.core, shortened.as_deref().unwrap_or(request));
        let within = answer_within(request);
        let mut round = Round::default();
        let mut may_be_cut = true;
        loop {
            let tried_at = core.clock.now();
            self.began.get_or_insert((tried_at, request.wait()));
            let pause = match links.attempt(request, within, &mut round).await {
                AttemptOutcome::Decided(decision, sent_at) => return Ok(self.decided(decision, sent_at)),
                // All connections can break at the same moment although the servers are up. So each is tried once more, after a
                // pause, before the servers count as unreachable.
                AttemptOutcome::NoneLeft
                    if may_be_cut && self.certainty() == Certainty::Unknown && !self.is_late(tried_at) =>
                {
                    may_be_cut = false;
                    PAUSE
                }
                AttemptOutcome::NoneLeft if links.reach_cell() && request.resource().is_some() => {
                    return self.leave_unreachable().map(|()| RepeatsEnd::Rerouted);
                }
                // The acquire that needs the session looks for another cell, and waits out the outage.
                AttemptOutcome::NoneLeft if links.reach_cell() && request.begins_session() => {
                    return Err(self.attempts.unreachable_error());
                }
                AttemptOutcome::NoneLeft => self.pause_in_outage(tried_at)?,
                AttemptOutcome::Failed(error) => {
                    core.failures.record(core.clock.now(), &error);
                    let under_way = core.clock.now().since(tried_at);
                    match error {
                        CallError::NotSent(_) => {}
                        CallError::NoAnswer(_) => {
                            self.attempts.record_duration(under_way);
                            may_be_cut |= under_way >= WAITED_LONG;
                        }
                        CallError::Silence(_) => {
                            self.attempts.record_outage(tried_at);
                            may_be_cut = false;
                        }
                    }
                    self.attempts.record_no_answer(&error);
                    continue;
                }
                AttemptOutcome::Transient(transient)
                    if transient.owner.is_some() || is_moving(&transient.problem) =>
                {
                    return self.reroute(transient).map(|()| RepeatsEnd::Rerouted);
                }
                AttemptOutcome::Transient(transient)
                    if is_wrong_cell(&transient.problem) && request.is_never_forwarded() =>
                {
                    return Ok(self.decided(Decision::Refused(transient.problem), tried_at));
                }
                AttemptOutcome::Transient(transient) => {
                    self.attempts.record_duration(core.clock.now().since(tried_at));
                    may_be_cut = true;
                    self.pause_after(transient)?
                }
            };
            round.begin_anew();
            sleep(pause).await;
        }
    }

    fn decided(&self, mut decision: Decision, sent_at: Moment) -> RepeatsEnd {
        self.core.failures.clear();
        // A node sends `best_effort` before it looks for the request id, so an earlier attempt may still have taken effect.
        if let Decision::Refused(problem) = &mut decision
            && problem.code == Code::BestEffort
            && self.certainty() == Certainty::Unknown
        {
            problem.applied = Applied::Unknown;
        }
        RepeatsEnd::Decided(decision, sent_at)
    }

    fn pause_after(&mut self, transient: Transient) -> Result<Duration, Error> {
        let now = self.core.clock.now();
        self.core.failures.record(now, &transient.problem.detail);
        let pause = self.attempts.pause_after_transient(transient, now)?;
        if self.is_late(now) { Err(self.attempts.timeout_error()) } else { Ok(pause) }
    }

    fn pause_in_outage(&mut self, now: Moment) -> Result<Duration, Error> {
        if self.is_late(now) {
            Err(self.attempts.timeout_error())
        } else {
            self.attempts.pause_in_outage(self.core.outage, now)
        }
    }

    /// The time of the first attempt, and the request's wait; `None` for a wait without limit.
    fn limited_wait(&self) -> Option<(Moment, Duration)> {
        match self.began? {
            (at, WaitFor::Once) => Some((at, Duration::ZERO)),
            (at, WaitFor::UpToMs(ms)) => Some((at, Duration::from_millis(ms))),
            (_, WaitFor::AsLongAsAllowed) => None,
        }
    }

    /// Whether the request's wait and the client's retry and outage timeouts have all passed. This also ends a series of slow
    /// attempts that each look like a wait in the queue.
    fn is_late(&self, now: Moment) -> bool {
        self.limited_wait().is_some_and(|(at, wait)| {
            now >= at.plus(wait).plus(self.core.retry_timeout).plus(self.core.outage)
        })
    }
}

fn answer_within(request: &Request) -> Option<Duration> {
    match request {
        Request::Acquire(AcquireOne { wait: WaitFor::UpToMs(ms), .. }, _) => {
            Some(Duration::from_millis(*ms).saturating_add(WAITED_ANSWER_WITHIN))
        }
        // The connection itself notices when the server is gone.
        Request::Acquire(AcquireOne { wait: WaitFor::AsLongAsAllowed, .. }, _) => None,
        Request::Call(call) => Some(call.answer_within()),
        _ => Some(ANSWER_WITHIN),
    }
}
