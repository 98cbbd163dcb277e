//! Keeps an acquire that may be in a queue going through every outage, until its own wait is over.

use super::{Repeats, RepeatsEnd};
use crate::error::Error;
use crate::links::Links;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::protocol::wire::PAUSE;
use crate::retry::fixed::send_briefly;
use crate::retry::route::{OneCell, Route};
use kunci_api::wire::native::WaitFor;
use kunci_api::wire::{Cancelled, Problem};
use std::fmt::Display;
use std::time::Duration;

/// The longest pause of a waiter. A new leader counts waiters as present for 2 s, and the next try needs time too.
const WAITER_PAUSE: Duration = Duration::from_millis(700);

impl<R: Route> Repeats<'_, R> {
    /// Counts this request as a waiter from now on, because its acquire has been in a queue before.
    pub(crate) fn resume_wait(&mut self, wait: WaitFor) {
        (self.began, self.may_be_queued) = (Some((self.now(), wait)), true);
    }

    /// Whether an attempt without a decision may have put the request into a queue.
    pub(crate) fn may_be_queued(&self) -> bool {
        self.may_be_queued
    }

    /// Whether the request goes on whatever the client's timeouts are.
    pub(crate) fn keeps_waiting(&self) -> bool {
        self.may_be_queued
            && self.settings.keeps_waiters
            && !self.rest_of_wait().is_zero()
            && !self.route.links().have_ended()
    }

    /// Whether a waiter goes on although the begin of its session has failed with this error.
    pub(crate) fn outlasts(&mut self, error: &Error) -> bool {
        let goes_on = error.is_temporary() && self.keeps_waiting();
        if goes_on {
            self.report_failure(error);
            self.pause = self.waiter_pause();
        }
        goes_on
    }

    /// The pause or the error that the client's timeouts call for, unless the request keeps waiting.
    pub(super) fn unless_waiting(&self, by_timeouts: Result<Duration, Error>) -> Result<Duration, Error> {
        if !self.keeps_waiting() {
            return by_timeouts;
        }
        Ok(by_timeouts.unwrap_or(Duration::MAX).min(self.waiter_pause()))
    }

    pub(super) fn waiter_pause(&self) -> Duration {
        WAITER_PAUSE.min(self.rest_of_wait())
    }

    pub(super) fn report_failure(&self, why: &impl Display) {
        let keeps_waiting = self.keeps_waiting();
        if keeps_waiting {
            self.route.links().connect_often();
        }
        self.settings.failures.record(self.now(), why, keeps_waiting);
    }

    fn rest_of_wait(&self) -> Duration {
        let rest = |(began_at, wait): (_, Duration)| wait.saturating_sub(self.now().since(began_at));
        self.limited_wait().map_or(Duration::MAX, rest)
    }

    /// Ends the wait of a request that the server would keep for longer, because its time stood still during an outage.
    pub(super) async fn end_wait(&self, links: &Links, request: &Request) -> Result<RepeatsEnd, Error> {
        let Request::Acquire(acquire, _) = request else { return Err(Error::unexpected_response()) };
        let cancelled = Cancelled { owner: acquire.owner.clone(), request_id: acquire.request_id.clone() };
        let cancel = Request::Cancel { resource: acquire.locks.first().clone(), cancelled };
        let sent_at = self.now();
        Ok(match send_briefly(&mut OneCell(links), &cancel).await.map_err(Error::unknown)? {
            Decision::Cancelled(_) => self.finish(Decision::Refused(Problem::timed_out().into()), sent_at),
            // A grant may have come first. The acquire is repeated to get it.
            _ => RepeatsEnd::Rerouted,
        })
    }
}

/// How long from now the server has to report that the request's wait is over; `None` without a limited wait.
pub(super) fn timed_out_within(request: &Request) -> Option<Duration> {
    let WaitFor::UpToMs(ms) = request.wait() else { return None };
    Some(Duration::from_millis(ms).saturating_add(PAUSE))
}
