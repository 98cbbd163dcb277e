//! Repeats a request for as long as its wait and the client's timeouts allow.

mod reroute;
mod waiter;

use crate::error::{Certainty, Error};
use crate::links::{AttemptOutcome, Links};
use crate::network::call_error::CallError;
use crate::protocol::request::{AcquireOne, Request};
use crate::protocol::response::{Decision, is_wrong_cell};
use crate::protocol::wire::{PAUSE, Transient};
use crate::retry::attempts::{FailedAttempts, WAITED_LONG};
use crate::retry::report::FailureReport;
use crate::retry::route::{OneCell, Route};
use crate::retry::{NextAttempt, repeat};
use kunci_api::wire::native::WaitFor;
use kunci_api::wire::{Applied, Code};
use kunci_process::Moment;
use kunci_process::sleep;
use std::future::pending;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a response may take, after the request's wait. A server refuses an acquire without a wait if it couldn't propose it
/// to the log within 2 s.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long all attempts of an acquire may take after its wait, however short the retry timeout is.
const DECIDED_WITHIN: Duration = Duration::from_secs(5);

/// A client's options for repeating its requests, and the report of why they fail.
#[derive(Debug)]
pub(crate) struct RetrySettings {
    /// How long a request is repeated while servers can't decide it.
    pub(crate) timeout: Duration,
    /// How long a request is repeated while no server can be reached.
    pub(crate) outage: Duration,
    /// Whether an acquire that may be in a queue goes on beyond both times, until its own wait is over.
    pub(crate) keeps_waiters: bool,
    pub(crate) failures: FailureReport,
}

/// The attempts of one request, in all the cells that it is sent to.
pub(crate) struct Repeats<'a, R> {
    settings: &'a RetrySettings,
    pub(crate) route: R,
    attempts: FailedAttempts,
    /// The time of the first attempt, and how long the request may queue from then on.
    began: Option<(Moment, WaitFor)>,
    /// When the attempts in the current cell are given up, even in the middle of one.
    ends_at: Option<Moment>,
    /// The pause before the next call of `ask`.
    pause: Duration,
    /// Whether each connection gets another try after all have failed.
    may_be_cut: bool,
    /// Whether a node has refused the request as late.
    was_held_up: bool,
    may_be_queued: bool,
    /// How many attempts a node without a leader has refused.
    refusals_without_leader: usize,
    /// Whether the retry timeout is over, and the request only goes on to the nodes that it hasn't asked yet.
    is_last_round: bool,
}

/// How the attempts in one cell have ended.
pub(crate) enum RepeatsEnd {
    /// With a decision, whose request was sent at this time.
    Decided(Decision, Moment),
    /// The request goes on after [`Repeats::pause`], in the cell that the route has now.
    Rerouted,
}

/// Why the attempts in one cell are given up in the middle of one.
enum CutOff {
    /// The request is in a queue, although its wait is over.
    Overdue,
    /// They have taken this long together.
    Limit(Duration),
}

impl CutOff {
    /// Calls `is_overdue` after `wait`, and otherwise waits until `limit` has passed.
    async fn wait(wait: Option<Duration>, is_overdue: impl Fn() -> bool, limit: Option<Duration>) -> Self {
        if let Some(wait) = wait {
            sleep(wait).await;
            if is_overdue() {
                return Self::Overdue;
            }
        }
        let Some(limit) = limit else { return pending().await };
        sleep(limit.saturating_sub(wait.unwrap_or_default())).await;
        Self::Limit(limit)
    }
}

impl<'a, R: Route> Repeats<'a, R> {
    pub(crate) fn new(settings: &'a RetrySettings, route: R) -> Self {
        Self {
            settings,
            route,
            attempts: FailedAttempts::new(settings.timeout),
            began: None,
            ends_at: None,
            pause: Duration::ZERO,
            may_be_cut: true,
            was_held_up: false,
            may_be_queued: false,
            refusals_without_leader: 0,
            is_last_round: false,
        }
    }

    /// Notes that the request may have taken effect before its first attempt here.
    pub(crate) fn record_earlier_attempt(&mut self) {
        self.attempts.record_earlier_attempt();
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

    /// Repeats the request in the route's current cell, over these connections.
    pub(crate) async fn ask(&mut self, links: &Links, request: &Request) -> Result<RepeatsEnd, Error> {
        if !links.are_http() {
            request.check_line_length()?;
        }
        let shortened = self.with_rest_of_wait(request);
        let request = shortened.as_deref().unwrap_or(request);
        (self.may_be_cut, self.is_last_round) = (true, false);
        let limit = self.time_limit(links, request);
        self.ends_at = limit.map(|limit| self.now().plus(limit));
        // Within the limit, there has to be time for a second attempt.
        let within = answer_within(request, if limit.is_some() { ANSWER_WITHIN } else { DECIDED_WITHIN });
        // Whether the latest attempt has begun after an outage, and within the wait.
        let is_waiting_again = AtomicBool::new(self.keeps_waiting());
        let cut_off = {
            let mut cell = OneCell(links);
            let attempts = pin!(repeat(&mut cell, request, within, |_, outcome, tried_at| {
                let next = self.choose_next(links, request, outcome, tried_at);
                is_waiting_again.store(self.keeps_waiting(), Ordering::Relaxed);
                next
            }));
            let is_overdue = || is_waiting_again.load(Ordering::Relaxed) && links.are_up();
            tokio::select! {
                biased;
                end = attempts => return end,
                cut_off = CutOff::wait(waiter::timed_out_within(request), is_overdue, limit) => cut_off,
            }
        };
        let CutOff::Limit(limit) = cut_off else { return Box::pin(self.end_wait(links, request)).await };
        self.attempts.record_cut_off(limit);
        if links.reach_cell() && request.resource().is_some() {
            return self.leave_unreachable().map(|()| RepeatsEnd::Rerouted);
        }
        Err(self.attempts.timeout_error())
    }

    /// How long an acquire, or the begin of its session, may take in one cell. HTTP has its own timeouts, and so has a client's
    /// first connection, whose name lookup may be slow.
    fn time_limit(&self, links: &Links, request: &Request) -> Option<Duration> {
        let wait = match request.wait() {
            WaitFor::Once => Duration::ZERO,
            WaitFor::UpToMs(ms) => Duration::from_millis(ms),
            WaitFor::AsLongAsAllowed => return None,
        };
        let RetrySettings { timeout, outage, .. } = *self.settings;
        (request.needs_quorum() && !links.are_http() && links.were_welcomed())
            .then(|| wait.saturating_add(timeout.max(DECIDED_WITHIN)).saturating_add(outage))
    }

    fn choose_next(
        &mut self,
        links: &Links,
        request: &Request,
        outcome: AttemptOutcome,
        tried_at: Moment,
    ) -> NextAttempt<Result<RepeatsEnd, Error>> {
        use NextAttempt::{NewRound, OtherLink, Stop};
        self.began.get_or_insert((tried_at, request.wait()));
        self.may_be_queued |= outcome.may_be_applied() && links.have_answered();
        let pause = match outcome {
            AttemptOutcome::Decided(Decision::Refused(problem), _)
                if problem.code == Code::RateLimited && self.keeps_waiting() =>
            {
                self.report_failure(&problem.detail);
                Ok(self.waiter_pause())
            }
            AttemptOutcome::Decided(decision, sent_at) => return Stop(Ok(self.finish(decision, sent_at))),
            AttemptOutcome::NoneLeft if self.is_last_round => Err(self.attempts.timeout_error()),
            // All connections can break at the same moment although the servers are up. So each is tried once more, after a
            // pause, before the servers count as unreachable.
            AttemptOutcome::NoneLeft
                if self.may_be_cut && self.certainty() == Certainty::Unknown && !self.is_late(tried_at) =>
            {
                self.may_be_cut = false;
                Ok(PAUSE)
            }
            AttemptOutcome::NoneLeft if links.reach_cell() && request.resource().is_some() => {
                return Stop(self.leave_unreachable().map(|()| RepeatsEnd::Rerouted));
            }
            // The acquire that needs the session looks for another cell, and waits out the outage.
            AttemptOutcome::NoneLeft if links.reach_cell() && request.begins_session() => {
                Err(self.attempts.unreachable_error())
            }
            AttemptOutcome::NoneLeft => self.pause_in_outage(tried_at),
            AttemptOutcome::Failed(error) => {
                self.record_no_answer(&error, tried_at);
                // A waiter doesn't sit through further slow connects when a node that it has tried is back.
                let was_slow = matches!(error, CallError::NotSent(_)) && self.now().since(tried_at) >= PAUSE;
                return if was_slow && self.keeps_waiting() && links.are_up() {
                    NewRound(None)
                } else {
                    OtherLink
                };
            }
            AttemptOutcome::Transient(transient)
                if transient.owner.is_some() || transient.problem.is_moving() =>
            {
                return Stop(self.reroute(transient).map(|()| RepeatsEnd::Rerouted));
            }
            AttemptOutcome::Transient(transient)
                if is_wrong_cell(&transient.problem) && request.is_never_forwarded() =>
            {
                return Stop(Ok(self.finish(Decision::Refused(transient.problem), tried_at)));
            }
            // The node only doubts that this client still waits, so even a client without retries asks once more.
            AttemptOutcome::Transient(transient) if transient.problem.is_late() && !self.was_held_up => {
                self.was_held_up = true;
                Ok(PAUSE)
            }
            AttemptOutcome::Transient(transient) => {
                self.attempts.record_duration(self.now().since(tried_at));
                self.may_be_cut = true;
                let is_no_leader = transient.is_no_leader();
                self.refusals_without_leader += usize::from(is_no_leader);
                let pause = self.pause_after(transient);
                // A node that is empty, removed or cut off doesn't speak for the others, however short the retry timeout is.
                self.is_last_round =
                    pause.is_err() && is_no_leader && self.refusals_without_leader < links.address_count();
                if self.is_last_round {
                    return OtherLink;
                }
                pause
            }
        };
        pause.map_or_else(|error| Stop(Err(error)), |pause| NewRound(Some(pause)))
    }

    fn record_no_answer(&mut self, error: &CallError, tried_at: Moment) {
        self.report_failure(error);
        let under_way = self.now().since(tried_at);
        match error {
            CallError::NotSent(_) => {}
            CallError::NoAnswer(_) => {
                self.attempts.record_duration(under_way);
                self.may_be_cut |= under_way >= WAITED_LONG;
            }
            CallError::Overtaken(_) => {
                self.attempts.record_duration(under_way);
                self.may_be_cut = true;
            }
            CallError::Silence(_) => {
                self.attempts.record_outage(tried_at);
                self.may_be_cut = false;
            }
        }
        self.attempts.record_no_answer(error);
    }

    fn now(&self) -> Moment {
        self.route.links().clock().now()
    }

    fn finish(&self, mut decision: Decision, sent_at: Moment) -> RepeatsEnd {
        self.settings.failures.clear();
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
        let now = self.now();
        self.report_failure(&transient.problem.detail);
        let pause = self.attempts.pause_after_transient(transient, now).and_then(|pause| {
            // An attempt at the last moment would only turn a certain refusal into an unknown outcome.
            let is_too_late = self.ends_at.is_some_and(|end| now.plus(pause).plus(PAUSE) >= end);
            if is_too_late || self.is_late(now) { Err(self.attempts.timeout_error()) } else { Ok(pause) }
        });
        self.unless_waiting(pause)
    }

    fn pause_in_outage(&mut self, now: Moment) -> Result<Duration, Error> {
        let pause = if self.is_late(now) {
            Err(self.attempts.timeout_error())
        } else {
            self.attempts.pause_in_outage(self.settings.outage, now)
        };
        self.unless_waiting(pause)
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
            now >= at.plus(wait).plus(self.settings.timeout).plus(self.settings.outage)
        })
    }
}

fn answer_within(request: &Request, after_wait: Duration) -> Option<Duration> {
    match request {
        Request::Acquire(AcquireOne { wait: WaitFor::UpToMs(ms), .. }, _) => {
            Some(Duration::from_millis(*ms).saturating_add(after_wait))
        }
        // The connection itself notices when the server is gone.
        Request::Acquire(AcquireOne { wait: WaitFor::AsLongAsAllowed, .. }, _) => None,
        Request::Call(call) => Some(call.answer_within),
        _ => Some(ANSWER_WITHIN),
    }
}
