//! Sends one renewal, and waits for the end of a lease.

use crate::error::problem_text;
use crate::keeper::grant::LeaseNames;
use crate::lease::renewer::{Failure, LeaseTime, Renewal};
use crate::lease::state::{Ending, ending};
use crate::links::{AttemptOutcome, Links, Round};
use crate::network::tls::is_tls_refusal;
use crate::protocol::http_call::{HttpCall, lock_path};
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use kunci_api::wire::{EndedRequest, Proof, RenewBody, Renewed};
use kunci_process::Moment;
use kunci_process::sleep;
use std::time::Duration;

/// The timeout of a call that waits for the end of a lease. A server holds such a call open for 20 s.
const HELD_OPEN_MAX: Duration = Duration::from_secs(25);
/// The shortest time from one such call to the next.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// Sends the renewal on one connection, and follows redirects. `round` has the earlier attempts of this renewal; a late answer
/// to one of them counts if it comes first.
pub(crate) async fn try_once(
    links: &Links,
    lease: &LeaseNames,
    within: Duration,
    round: &mut Round,
) -> Renewal {
    match attempt(links, &request(lease), within, round).await {
        Ok((decision, sent_at)) => read(&decision, sent_at)
            .unwrap_or_else(|| Renewal::Failed(Failure::Refused { connections: links.count() })),
        Err(failure) => Renewal::Failed(failure),
    }
}

pub(crate) fn request(lease: &LeaseNames) -> Request {
    let proof = Proof::LeaseId(lease.lease_id);
    Request::Renew(Renewed { resource: lease.resource.clone(), proof, ttl: None })
}

/// Makes one attempt of a renewal or a keep. Returns the decision, and when its request was sent.
pub(crate) async fn attempt(
    links: &Links,
    request: &Request,
    within: Duration,
    round: &mut Round,
) -> Result<(Decision, Moment), Failure> {
    round.begin_anew();
    let connections = links.count();
    let outcome = links.attempt(request, Some(within), round).await;
    note_failure(&mut links.renewal_failure(), &outcome);
    match outcome {
        AttemptOutcome::Decided(decision, sent_at) => Ok((decision, sent_at)),
        AttemptOutcome::Transient(_) => Err(Failure::Refused { connections }),
        AttemptOutcome::Failed(_) | AttemptOutcome::NoneLeft => Err(Failure::NoAnswer { connections }),
    }
}

/// Keeps the reason why renewals fail, for the message about a lost lock.
fn note_failure(reason: &mut Option<String>, outcome: &AttemptOutcome) {
    match outcome {
        AttemptOutcome::Decided(Decision::Refused(problem), _) => *reason = Some(problem_text(problem)),
        AttemptOutcome::Decided(..) => *reason = None,
        AttemptOutcome::Transient(transient) => *reason = Some(problem_text(&transient.problem)),
        AttemptOutcome::Failed(error) if !reason.as_deref().is_some_and(is_tls_refusal) => {
            *reason = Some(error.to_string());
        }
        AttemptOutcome::Failed(_) | AttemptOutcome::NoneLeft => {}
    }
}

/// The next answer to an attempt that had timed out; `None` when no more can come.
pub(crate) async fn late(round: &mut Round) -> Option<Renewal> {
    while let Some((decision, sent_at)) = round.late().await {
        if let Some(renewal) = read(&decision, sent_at) {
            return Some(renewal);
        }
    }
    None
}

/// The result for the lease; `None` if the decision says nothing about it.
fn read(decision: &Decision, sent_at: Moment) -> Option<Renewal> {
    match decision {
        Decision::Renewed(body) => Some(Renewal::Renewed(lease_time(body, sent_at))),
        Decision::Refused(problem) => ending(problem).map(Renewal::Ended),
        _ => None,
    }
}

/// Reads the answer to a renewal that was sent at `sent_at`.
pub(crate) fn lease_time(body: &RenewBody, sent_at: Moment) -> LeaseTime {
    let remaining = Duration::from_millis(body.remaining_ms);
    LeaseTime { sent_at, remaining, is_final: body.is_final, queue_length: body.queue_length }
}

/// Waits until a server reports that the lease has ended, and returns how. On native connections the server reports
/// this unasked; over HTTP a call has to be open.
pub(crate) async fn wait_for_end(links: &Links, lease: &LeaseNames) -> Ending {
    let proof = EndedRequest::from(&Proof::LeaseId(lease.lease_id));
    let call = HttpCall::post(format!("{}/ended", lock_path(&lease.resource)), &proof);
    let request = Request::Call(call.within(HELD_OPEN_MAX));
    loop {
        let again_at = sleep(ASK_AGAIN);
        let tried = links.attempt(&request, None, &mut Round::default()).await;
        if let AttemptOutcome::Decided(Decision::Refused(problem), _) = tried
            && let Some(ending) = ending(&problem)
        {
            return ending;
        }
        again_at.await;
    }
}
