//! The renewals, releases and transfers whose leases have moved to another cell.

use super::calls::{Call, CallEnd, CallProgress, alone};
use super::order::AnswerSlot;
use crate::service::{CallSource, Service, draw_request_id, moving};
use kunci_api::native::{Outcome, Request};
use kunci_api::{Applied, LeaseTransferRequest, Problem, Proof, ReleaseArguments, ReleaseRequest, Renewed};
use kunci_core::cell::Misplaced;
use kunci_types::ResourceName;
use serde_json::json;

/// The renewals that arrived together, by where they go, so that a cell that is down delays only its own.
#[derive(Default)]
pub(super) struct RelayedRenewals(Vec<(Misplaced, Vec<(AnswerSlot, Renewed)>)>);

impl RelayedRenewals {
    /// Adds a renewal to the batch, or returns the call for any other request.
    pub(super) fn take(
        &mut self,
        (service, from): (&Service, &CallSource),
        why: Misplaced,
        slot: AnswerSlot,
        request: Request,
    ) -> Option<Call> {
        let Request::Renew { key, lease_id, ttl } = request else {
            return Some(alone(slot, change(service.clone(), from.clone(), why, request)));
        };
        let renewal = (slot, Renewed { resource: key, proof: Proof::LeaseId(lease_id), ttl });
        match self.0.iter_mut().find(|(own, _)| *own == why) {
            Some((_, renewals)) => renewals.push(renewal),
            None => self.0.push((why, vec![renewal])),
        }
        None
    }

    pub(super) fn begin(&mut self, service: &Service, from: &CallSource) -> impl Iterator<Item = Call> {
        self.0
            .drain(..)
            .map(|(why, renewals)| Box::pin(renew(service.clone(), from.clone(), why, renewals)) as Call)
    }
}

async fn renew(
    service: Service,
    from: CallSource,
    why: Misplaced,
    renewals: Vec<(AnswerSlot, Renewed)>,
) -> CallProgress {
    let (slots, leases): (Vec<_>, Vec<_>) = renewals.into_iter().unzip();
    let (answers, position) = (service.relay_renewals(&leases, &from).await, service.position());
    let ends = leases.iter().zip(answers).map(|(lease, answer)| {
        let outcome = answer.map_or_else(
            |problem| refusal(&service, &from, (&lease.resource, why), *problem),
            Outcome::Renewed,
        );
        Some(CallEnd::Other(outcome, position))
    });
    CallProgress { ended: slots.into_iter().zip(ends).collect(), later: Vec::new() }
}

async fn change(service: Service, from: CallSource, why: Misplaced, request: Request) -> Option<CallEnd> {
    let (answer, name) = match request {
        Request::Release { key, proof, close_for } => {
            let body = json!(ReleaseRequest::from(&ReleaseArguments { proof, close_for }));
            (service.relay(&key, "release", body, &from).await.map(Outcome::Released), key)
        }
        Request::Transfer(mut asked) => {
            asked.request_id = asked.request_id.or_else(|| draw_request_id().ok());
            let answer = service
                .relay(&asked.resource, "transfer", json!(LeaseTransferRequest::from(&asked)), &from)
                .await;
            let with_id = |problem: Box<Problem>| {
                Problem { request_id: asked.request_id.map(String::from), ..*problem }.into()
            };
            (answer.map(Outcome::Granted).map_err(with_id), asked.resource)
        }
        // No other request is relayed.
        _ => return None,
    };
    Some(CallEnd::Other(
        answer.unwrap_or_else(|problem| refusal(&service, &from, (&name, why), *problem)),
        service.position(),
    ))
}

/// If the owner is unavailable, the client is redirected: it may reach that cell, and must not take this one for leaderless.
fn refusal(
    service: &Service,
    from: &CallSource,
    (name, why): (&ResourceName, Misplaced),
    problem: Problem,
) -> Outcome {
    if problem.status != 503 || problem.applied != Applied::No {
        return problem.into();
    }
    Problem { request_id: problem.request_id, ..service.redirect(name, why, from).unwrap_or_else(moving) }
        .into()
}
