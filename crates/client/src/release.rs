//! Releases leases, and cancels requests that may have been granted, each within a time limit.

use crate::decision::{Decision, ending};
use crate::error::{Certainty, Error, ErrorKind};
use crate::keeper::{LeaseNames, OpenRequest, UnclaimedGrant};
use crate::links::{AttemptOutcome, Links, Round};
use crate::patience::Patience;
use crate::request::Request;
use crate::state::Loss;
use crate::wire::PAUSE;
use kunci_api::{Cancelled, Proof, parse_lease_id};
use kunci_process::{sleep, timeout};
use kunci_types::CloseFor;
use std::pin::pin;
use std::time::Duration;

/// How long a release, a transfer or a cancellation is repeated.
pub(crate) const BUDGET: Duration = Duration::from_secs(5);
/// How long the answer to one attempt may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Releases a lease for its holder. If the policy refuses to keep the resource closed for `close`, the lease is released
/// without that option, because its holder no longer uses it.
pub(crate) async fn give_back(
    links: &Links,
    lease: &LeaseNames,
    close: Option<CloseFor>,
) -> Result<(), Error> {
    let warn = |error: &Error| {
        tracing::warn!(resource = %lease.resource, %error, "a lock wasn't released; its lease runs out");
    };
    match release_with(links, lease, close).await {
        Err(refused) if close.is_some() && *refused.kind() == ErrorKind::Invalid => {
            release(links, lease).await.inspect_err(warn).and(Err(refused))
        }
        released => released.inspect_err(warn),
    }
}

/// Releases a lease; for 5 s at most.
pub(crate) async fn release(links: &Links, lease: &LeaseNames) -> Result<(), Error> {
    release_with(links, lease, None).await
}

async fn release_with(links: &Links, lease: &LeaseNames, close: Option<CloseFor>) -> Result<(), Error> {
    let proof = Proof::LeaseId(lease.lease_id);
    let request = Request::Release { resource: lease.resource.clone(), proof, close, session: None };
    match insist(links, &request).await? {
        Decision::Released(_) => Ok(()),
        Decision::Refused(problem) => match ending(&problem) {
            Some(ending) => Err(Error::lost(Loss::Ended(ending), Certainty::NotApplied)),
            None => Err(Error::refused(*problem)),
        },
        _ => Err(Error::astray()),
    }
}

/// Cancels a request. If it was granted first, releases the grant unless `unclaimed` says to leave it. Each step takes 5 s at
/// most.
pub(crate) async fn take_back(links: &Links, request: &OpenRequest) {
    let OpenRequest { resource, owner, request_id, unclaimed } = request.clone();
    let cancelled = Cancelled { owner, request_id };
    let cancel = Request::Cancel { resource: resource.clone(), cancelled };
    let released = match insist(links, &cancel).await {
        Ok(Decision::Granted(_)) if unclaimed == UnclaimedGrant::Leave => Ok(()),
        Ok(Decision::Granted(grant)) => match parse_lease_id(&grant.grant.lease_id) {
            Ok(lease_id) => release(links, &LeaseNames { resource: resource.clone(), lease_id }).await,
            Err(_) => Err(Error::astray()),
        },
        // The request is cancelled, or had ended before.
        Ok(_) => Ok(()),
        Err(error) => Err(error),
    };
    if let Err(error) = released {
        tracing::warn!(%resource, %error, "a request wasn't cancelled; what it may have been granted runs out");
    }
}

/// Repeats a request every 200 ms until a server decides it, for 5 s at most.
pub(crate) async fn insist(links: &Links, request: &Request) -> Result<Decision, Error> {
    let mut patience = Patience::new(BUDGET);
    let decided = {
        let tries = pin!(async {
            let mut round = Round::default();
            loop {
                match links.attempt(request, Some(ANSWER_WITHIN), &mut round).await {
                    AttemptOutcome::Decided(decision, _) => return decision,
                    AttemptOutcome::Failed(error) => {
                        patience.no_answer(&error);
                        continue;
                    }
                    AttemptOutcome::Passing(passing) => patience.refused(passing),
                    AttemptOutcome::NoneLeft => {}
                }
                round.begin_anew();
                sleep(PAUSE).await;
            }
        });
        timeout(BUDGET, tries).await
    };
    decided.map_err(|_| patience.over())
}
