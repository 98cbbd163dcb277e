//! Repeats one request until a server has decided it, or the retry timeout is over.
//!
//! Repeating is safe: each change names a request id or a lease, so it is applied only once.

use crate::client::Core;
use crate::decision::Decision;
use crate::error::{Certainty, Error};
use crate::keeper::{OpenRequest, UnclaimedGrant};
use crate::links::{AttemptOutcome, CallError, Round};
use crate::patience::{Patience, WAITED_LONG};
use crate::request::{AcquireOne, Request};
use crate::wire::PAUSE;
use futures::future::BoxFuture;
use kunci_api::native::WaitFor;
use kunci_api::{Applied, Code};
use kunci_process::Moment;
use kunci_process::sleep;
use std::time::Duration;

/// The response timeout of a request that doesn't queue. A server refuses an acquire without a wait if it couldn't propose it
/// to the log within 2 s.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long the answer to an acquire may take after its wait in the queue is over.
const WAITED_ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Repeats a request until a server decides it. Returns the decision, and when the deciding attempt was sent.
pub(crate) fn decided<'a>(
    core: &'a Core,
    request: &'a Request,
) -> BoxFuture<'a, Result<(Decision, Moment), Error>> {
    Box::pin(async move {
        let decided = repeat(core, request, |acquire| {
            let AcquireOne { locks, owner, request_id, .. } = acquire.clone();
            let (resource, unclaimed) = (locks.first().clone(), UnclaimedGrant::Release);
            OpenRequest { resource, owner, request_id, unclaimed, session: None }.take_back(&core.orders);
        })
        .await;
        if request.is_read() { decided.map_err(Error::not_applied) } else { decided }
    })
}

/// As `decided`. If an acquire is refused after an unanswered attempt, `cancel` is called. Otherwise that attempt could still
/// reach a server, and get a grant that nobody waits for.
pub(crate) async fn repeat(
    core: &Core,
    request: &Request,
    cancel: impl FnOnce(&AcquireOne),
) -> Result<(Decision, Moment), Error> {
    let links = core.links_for(request);
    if !links.are_http() {
        request.check_line_length()?;
    }
    let within = answer_within(request);
    let mut patience = Patience::new(core.patience);
    let mut round = Round::default();
    let mut may_be_cut = true;
    let decided_by = decided_by(core, request);
    let is_late = |now: Moment| decided_by.is_some_and(|at| now >= at);
    loop {
        let tried_at = core.clock.now();
        let tried = links.attempt(request, within, &mut round).await;
        match tried {
            AttemptOutcome::Decided(mut decision, sent_at) => {
                core.trouble.is_over();
                if patience.certainty() == Certainty::Unknown {
                    if let (Request::Acquire(acquire, _), Decision::Refused(_)) = (request, &decision) {
                        cancel(acquire);
                    }
                    // A node sends `best_effort` before it looks for the request id, so an earlier attempt may still have taken
                    // effect.
                    if let Decision::Refused(problem) = &mut decision
                        && problem.code == Code::BestEffort
                    {
                        problem.applied = Applied::Unknown;
                    }
                }
                return Ok((decision, sent_at));
            }
            AttemptOutcome::NoneLeft if is_late(tried_at) => return Err(patience.over()),
            // All connections can break at the same moment although the servers are up. So each is tried once more, after a
            // pause, before the servers count as unreachable.
            AttemptOutcome::NoneLeft if may_be_cut && patience.certainty() == Certainty::Unknown => {
                may_be_cut = false;
                round.begin_anew();
                sleep(PAUSE).await;
            }
            AttemptOutcome::NoneLeft => {
                round.begin_anew();
                sleep(patience.nobody(core.outage, core.clock.now())?).await;
            }
            AttemptOutcome::Failed(error) => {
                core.trouble.is_that(core.clock.now(), &error);
                let under_way = core.clock.now().since(tried_at);
                match error {
                    CallError::NotSent(_) => {}
                    CallError::NoAnswer(_) => {
                        patience.waited(under_way);
                        may_be_cut |= under_way >= WAITED_LONG;
                    }
                    CallError::Silence(_) => {
                        patience.nobody_since(tried_at);
                        may_be_cut = false;
                    }
                }
                patience.no_answer(&error);
            }
            AttemptOutcome::Passing(passing) => {
                let now = core.clock.now();
                core.trouble.is_that(now, &passing.problem.detail);
                patience.waited(now.since(tried_at));
                may_be_cut = true;
                round.begin_anew();
                let pause = patience.passing(passing, now)?;
                if is_late(now) {
                    return Err(patience.over());
                }
                sleep(pause).await;
            }
        }
    }
}

/// The time after which the request isn't repeated any more: its wait plus the client's retry and outage timeouts. This also
/// ends a series of slow attempts that each look like a wait in the queue. `None` for a wait without limit.
fn decided_by(core: &Core, request: &Request) -> Option<Moment> {
    let wait = match request {
        Request::Acquire(AcquireOne { wait: WaitFor::AsLongAsAllowed, .. }, _) => return None,
        Request::Acquire(AcquireOne { wait: WaitFor::UpToMs(ms), .. }, _) => Duration::from_millis(*ms),
        _ => Duration::ZERO,
    };
    Some(core.clock.now().plus(wait).plus(core.patience).plus(core.outage))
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
