//! Releases leases, each within a time limit.
//!
//! A lease in a session doesn't expire by itself. So there a release or a cancel that has failed goes on in the background.

use crate::error::{Certainty, Error, ErrorKind};
use crate::keeper::grant::LeaseNames;
use crate::lease::state::{Loss, ending};
use crate::links::{AttemptOutcome, Links, Round};
use crate::protocol::request::{JOB_DONE, Request};
use crate::protocol::response::Decision;
use crate::retry::fixed::{ANSWER_WITHIN, send_briefly, send_until};
use crate::retry::route::OneCell;
use crate::session::Session;
use kunci_api::wire::{Code, Proof, parse_lease_id};
use kunci_process::{Moment, sleep};
use kunci_types::{CloseFor, Reason};
use std::sync::Arc;
use std::time::Duration;

/// How often a release or a cancel in a session is tried after its time limit.
const REPEAT_EVERY: Duration = Duration::from_secs(1);

/// What a release says besides that the lease is over.
#[derive(Clone, Debug)]
pub(crate) enum ReleaseKind {
    Plain,
    /// The resource stays closed until this long after the grant.
    StaysClosed(CloseFor),
    /// The job is done. It would run again without this release, which is therefore repeated until the lease's deadline.
    JobDone {
        deadline: Moment,
    },
    /// The run of a job has failed for this cause.
    JobFailed(Reason),
}

/// Releases a lease for its holder. If the policy refuses to keep the resource closed, the lease is released
/// without that option, because its holder no longer uses it.
pub(crate) async fn release_for_holder(
    links: &Links,
    lease: &LeaseNames,
    kind: ReleaseKind,
) -> Result<(), Error> {
    let warn = |error: &Error| {
        if matches!(error.kind(), ErrorKind::Lost(Loss::Ended(how)) if how.may_await_release()) {
            // The holder has let go of a forced lock.
            return;
        }
        let then = if lease.session.is_some() { "the client goes on trying" } else { "its lease runs out" };
        tracing::warn!(resource = %lease.resource, %error, "a lock wasn't released; {then}");
    };
    match release_with(links, lease, &kind).await {
        Err(refused) if !matches!(kind, ReleaseKind::Plain) && *refused.kind() == ErrorKind::Invalid => {
            let released = release(links, lease).await.inspect_err(warn);
            // A cause is only a note.
            if matches!(kind, ReleaseKind::JobFailed(_)) { released } else { released.and(Err(refused)) }
        }
        released => released.inspect_err(warn),
    }
}

/// Releases a lease; for 5 s at most.
pub(crate) async fn release(links: &Links, lease: &LeaseNames) -> Result<(), Error> {
    release_with(links, lease, &ReleaseKind::Plain).await
}

async fn release_with(links: &Links, lease: &LeaseNames, kind: &ReleaseKind) -> Result<(), Error> {
    let request = release_request(lease, kind);
    let decided = match kind {
        ReleaseKind::JobDone { deadline } => send_until(&mut OneCell(links), &request, *deadline).await,
        _ => send_briefly(&mut OneCell(links), &request).await,
    };
    // The caller of a refused option releases the lease without it.
    let is_refused_option = !matches!(kind, ReleaseKind::Plain) && decided.as_ref().is_ok_and(is_invalid);
    if !is_refused_option && !decided.as_ref().is_ok_and(is_settled) {
        repeat_in_session(links, lease.session.as_ref(), request);
    }
    match decided? {
        Decision::Released(_) => Ok(()),
        Decision::Refused(problem) => match ending(&problem) {
            Some(ending) => Err(Error::lost(Loss::Ended(ending), Certainty::NotApplied)),
            None => Err(Error::refused(*problem)),
        },
        _ => Err(Error::unexpected_response()),
    }
}

fn release_request(lease: &LeaseNames, kind: &ReleaseKind) -> Request {
    let (close, cause) = match kind {
        ReleaseKind::Plain => (None, None),
        ReleaseKind::StaysClosed(close) => (Some(*close), None),
        ReleaseKind::JobDone { .. } => (Some(JOB_DONE), None),
        ReleaseKind::JobFailed(cause) => (None, Some(cause.clone())),
    };
    let (proof, session) =
        (Proof::LeaseId(lease.lease_id), lease.session.as_ref().map(|session| session.proof));
    Request::Release { resource: lease.resource.clone(), proof, close, cause, session }
}

/// Releases a lease in the background if it is in a session. Any other lease expires.
pub(crate) fn release_if_in_session(links: &Links, lease: &LeaseNames) {
    repeat_in_session(links, lease.session.as_ref(), release_request(lease, &ReleaseKind::Plain));
}

/// Whether a release or a cancel with this answer needn't be sent again.
pub(crate) fn is_settled(decision: &Decision) -> bool {
    match decision {
        Decision::Released(_) | Decision::Cancelled(_) | Decision::Granted(_) => true,
        Decision::Refused(problem) => ending(problem).is_some(),
        _ => false,
    }
}

fn is_invalid(decision: &Decision) -> bool {
    matches!(decision, Decision::Refused(problem) if matches!(problem.code, Code::Invalid | Code::OutOfPolicy))
}

/// Repeats a release or a cancel in the background, until it is settled or its session is over. Does nothing without a session.
pub(crate) fn repeat_in_session(links: &Links, session: Option<&Arc<Session>>, mut request: Request) {
    let Some(session) = session.cloned() else { return };
    let (links, over) = (links.clone(), session.over.clone());
    let repeating = async move {
        let mut round = Round::default();
        loop {
            let (again_at, mut news) = (sleep(REPEAT_EVERY), links.leader_news());
            round.begin_anew();
            let decided = match links.attempt(&request, Some(ANSWER_WITHIN), &mut round).await {
                AttemptOutcome::Decided(decision, _) => Some(decision),
                AttemptOutcome::Transient(transient) if transient.owner.is_some() => {
                    ask_owner(&session, &request).await
                }
                _ => None,
            };
            if let Some(decision) = decided {
                if let Some(next) = next_request(&request, &decision, &session) {
                    (request, round) = (next, Round::default());
                    continue;
                }
                if is_settled(&decision) {
                    return;
                }
            }
            tokio::select! {
                biased;
                () = again_at => {}
                () = news.next() => {}
            }
        }
    };
    kunci_process::spawn(over.run_until_cancelled_owned(repeating));
}

/// After a move, the session's own cell would redirect the request for as long as the session lasts.
async fn ask_owner(session: &Session, request: &Request) -> Option<Decision> {
    let cells = session.cells.upgrade()?;
    cells.ask_owner(request).await.ok()
}

/// The release that has to follow an answer: of the grant that a cancel returned, or without an option that was refused.
fn next_request(request: &Request, decision: &Decision, session: &Arc<Session>) -> Option<Request> {
    let (resource, lease_id) = match (request, decision) {
        (Request::Cancel { resource, .. }, Decision::Granted(grant)) => {
            (resource, parse_lease_id(&grant.lease_id).ok()?)
        }
        (Request::Release { resource, proof: Proof::LeaseId(lease_id), close, cause, .. }, _)
            if is_invalid(decision) && (close.is_some() || cause.is_some()) =>
        {
            (resource, *lease_id)
        }
        _ => return None,
    };
    Some(release_request(
        &LeaseNames { resource: resource.clone(), lease_id, session: Some(session.clone()) },
        &ReleaseKind::Plain,
    ))
}
