//! Repeats a short request for a fixed time, whatever the client's retry timeout is.

use crate::attempts::FailedAttempts;
use crate::cells::{CellRoute, NextHop};
use crate::decision::Decision;
use crate::error::Error;
use crate::links::{AttemptOutcome, Links, Round};
use crate::request::Request;
use crate::wire::PAUSE;
use kunci_process::{sleep, timeout};
use std::pin::pin;
use std::time::Duration;

/// How long a release, a transfer or a cancellation is repeated.
pub(crate) const BUDGET: Duration = Duration::from_secs(5);
/// How long the answer to one attempt may take.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Where a request goes.
pub(crate) enum Addressee<'a, 'b> {
    /// Only over these connections. A redirect to another cell counts as a transient error.
    Cell(&'a Links),
    /// To the cell that owns its resource.
    Owner(&'a mut CellRoute<'b>),
}

/// Repeats a request every 200 ms until a server decides it, for 5 s at most.
pub(crate) async fn insist(mut to: Addressee<'_, '_>, request: &Request) -> Result<Decision, Error> {
    let mut attempts = FailedAttempts::new(BUDGET);
    let decided = {
        let tries = pin!(async {
            let mut round = Round::default();
            loop {
                let links = match &to {
                    Addressee::Cell(links) => links,
                    Addressee::Owner(route) => &route.cell.links,
                };
                let transient = match links.attempt(request, Some(ANSWER_WITHIN), &mut round).await {
                    AttemptOutcome::Decided(decision, _) => return decision,
                    AttemptOutcome::Failed(error) => {
                        attempts.record_no_answer(&error);
                        continue;
                    }
                    AttemptOutcome::Transient(transient) => Some(transient),
                    AttemptOutcome::NoneLeft => None,
                };
                round.begin_anew();
                let mut hop = NextHop::AfterPause;
                if let Addressee::Owner(route) = &mut to {
                    let asked = route.cell.clone();
                    match transient.as_ref().map(|transient| &transient.owner) {
                        Some(Some(owner)) => hop = route.follow(owner),
                        None if route.leave_unreachable() => hop = NextHop::Now,
                        _ => {}
                    }
                    if route.cell != asked {
                        round = Round::default();
                    }
                }
                match (hop, transient) {
                    (NextHop::Now, _) => continue,
                    (NextHop::AfterPause, Some(transient)) => attempts.record_transient(transient),
                    _ => {}
                }
                sleep(PAUSE).await;
            }
        });
        timeout(BUDGET, tries).await
    };
    decided.map_err(|_| attempts.timeout_error())
}
