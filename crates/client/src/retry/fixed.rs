//! Repeats a short request for a fixed time, whatever the client's retry timeout is.

use crate::error::Error;
use crate::lease::timing::as_ms;
use crate::links::AttemptOutcome;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::protocol::wire::PAUSE;
use crate::retry::attempts::FailedAttempts;
use crate::retry::route::{NextHop, Route};
use crate::retry::{NextAttempt, repeat};
use kunci_process::{Moment, timeout};
use std::pin::pin;
use std::time::Duration;

/// How long a release, a transfer or a cancellation is repeated.
const BUDGET: Duration = Duration::from_secs(5);
/// How long the answer to one attempt may take.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Repeats a request every 200 ms until a server decides it, for 5 s at most.
pub(crate) async fn send_briefly(route: &mut impl Route, request: &Request) -> Result<Decision, Error> {
    send_within(route, request, BUDGET, None).await
}

/// The same until `deadline`, on the clock of the leases, which also counts a suspend.
pub(crate) async fn send_until(
    route: &mut impl Route,
    request: &Request,
    deadline: Moment,
) -> Result<Decision, Error> {
    let budget = Duration::from_millis(as_ms(deadline.since(route.links().clock().now())));
    send_within(route, request, budget, Some(deadline)).await
}

async fn send_within(
    route: &mut impl Route,
    request: &Request,
    budget: Duration,
    deadline: Option<Moment>,
) -> Result<Decision, Error> {
    let mut attempts = FailedAttempts::new(budget);
    let decided = {
        let tries = pin!(repeat(route, request, Some(ANSWER_WITHIN), |route, outcome, _| {
            match choose_next(route, &mut attempts, outcome) {
                decided @ NextAttempt::Stop(_) => decided,
                _ if deadline.is_some_and(|at| route.links().clock().now() >= at) => NextAttempt::Stop(None),
                next => next,
            }
        }));
        timeout(budget, tries).await
    };
    decided.ok().flatten().ok_or_else(|| attempts.timeout_error())
}

fn choose_next(
    route: &mut impl Route,
    attempts: &mut FailedAttempts,
    outcome: AttemptOutcome,
) -> NextAttempt<Option<Decision>> {
    let transient = match outcome {
        AttemptOutcome::Decided(decision, _) => return NextAttempt::Stop(Some(decision)),
        AttemptOutcome::Failed(error) => {
            attempts.record_no_answer(&error);
            return NextAttempt::OtherLink;
        }
        AttemptOutcome::Transient(transient) => Some(transient),
        AttemptOutcome::NoneLeft => None,
    };
    let asked = route.links().clone();
    let hop = match transient.as_ref().map(|transient| &transient.owner) {
        Some(Some(owner)) => route.follow(owner),
        None if route.leave_unreachable() => NextHop::Now,
        _ => NextHop::AfterPause,
    };
    if let (NextHop::AfterPause, Some(transient)) = (hop, transient) {
        attempts.record_transient(transient);
    }
    let pause = (hop != NextHop::Now).then_some(PAUSE);
    if *route.links() == asked { NextAttempt::NewRound(pause) } else { NextAttempt::OtherCell(pause) }
}
