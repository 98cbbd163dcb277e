//! Decides when a request goes on, and when it fails, after a redirect, during a move, and while a cell can't be reached.

use super::{ANSWER_WITHIN, Repeats};
use crate::error::{Error, ErrorKind};
use crate::lease::timing::as_ms;
use crate::links::{AttemptOutcome, Round};
use crate::protocol::request::{AcquireOne, Request};
use crate::protocol::wire::{PAUSE, Transient};
use crate::retry::route::{NextHop, Route};
use kunci_api::wire::native::WaitFor;
use kunci_types::ResourceName;
use std::time::Duration;

impl<R: Route> Repeats<'_, R> {
    /// Handles a redirect to another cell, or the response that the resource is moving.
    pub(super) fn reroute(&mut self, transient: Transient) -> Result<(), Error> {
        let now = self.now();
        self.pause = match transient.owner.as_ref().map(|owner| (self.route.follow(owner), owner)) {
            Some((NextHop::Now, _)) => Duration::ZERO,
            Some((NextHop::AfterPause, _)) => self.pause_after(transient)?,
            Some((NextHop::Unreachable, owner)) => {
                self.pause_in_outage(now).map_err(|error| error.of_cell(&owner.cell))?
            }
            None => {
                self.route.begin_anew();
                self.report_failure(&transient.problem.detail);
                let limit = self.limited_wait().map(|(at, wait)| (at, wait.max(self.settings.timeout)));
                self.attempts.pause_while_moving(transient, limit, now)?
            }
        };
        Ok(())
    }

    /// Turns to another cell, which may own the resource or know a better address.
    pub(super) fn leave_unreachable(&mut self) -> Result<(), Error> {
        let now = self.now();
        self.attempts.record_outage(now);
        // A connected cell answers soon. Trying all the others could take minutes.
        if !self.route.leave_unreachable() || (self.is_late(now) && !self.route.links().are_up()) {
            self.pause = self.pause_in_outage(now)?;
        }
        Ok(())
    }

    /// Whether an acquire goes on although the current cell has begun no session for it, because another may own its resource.
    pub(crate) async fn try_other_cell(&mut self, resource: &ResourceName, error: &Error) -> bool {
        if !self.route.links().reach_cell() {
            return false;
        }
        if *error.kind() == ErrorKind::Unreachable {
            self.attempts.record_unreachable(error);
            return self.leave_unreachable().is_ok();
        }
        // A node redirects even without a quorum.
        let status = Request::Status { resource: resource.clone() };
        match self.route.links().attempt(&status, Some(ANSWER_WITHIN), &mut Round::default()).await {
            AttemptOutcome::Transient(transient) if transient.owner.is_some() => {
                self.reroute(transient).is_ok()
            }
            _ => false,
        }
    }

    /// A rerouted acquire with what is left of its wait; `None` if the request stays as it is.
    pub(super) fn with_rest_of_wait(&self, request: &Request) -> Option<Box<Request>> {
        let (began_at, wait) = self.limited_wait().filter(|(_, wait)| !wait.is_zero())?;
        let Request::Acquire(acquire, session) = request else { return None };
        // A node refuses a request whose wait ends before it is proposed, even for a free resource.
        let rest = wait.saturating_sub(self.now().since(began_at)).max(wait.min(PAUSE));
        let acquire = AcquireOne { wait: WaitFor::UpToMs(as_ms(rest)), ..acquire.clone() };
        Some(Box::new(Request::Acquire(acquire, *session)))
    }
}
