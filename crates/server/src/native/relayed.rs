//! The renewals, releases, cancels and transfers whose resources have moved to another cell.

use super::calls::{Call, CallEnd, CallProgress, alone};
use super::order::AnswerSlot;
use crate::routing::redirect::Peer;
use crate::service::{CallSource, Service, draw_request_id, moving};
use kunci_api::wire::native::{Outcome, Request};
use kunci_api::wire::{
    Applied, CancelAnswer, CancelRequest, Cancelled, Code, LeaseTransferRequest, Problem, Proof,
    ReleaseArguments, ReleaseRequest, Renewed,
};
use kunci_core::cell::Misplaced;
use kunci_replica::LeaseEndSender;
use kunci_types::ResourceName;
use serde_json::json;

/// The renewals that arrived together, by where they go, so that a cell that is down delays only its own.
#[derive(Default)]
pub(super) struct RelayedRenewals(Vec<(Misplaced, Vec<(AnswerSlot, Renewed)>)>);

impl RelayedRenewals {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a renewal to the batch, or returns the call for any other request.
    pub(super) fn take(
        &mut self,
        (service, peer): (&Service, &Peer),
        why: Misplaced,
        slot: AnswerSlot,
        request: Request,
    ) -> Option<Call> {
        let Request::Renew { key, lease_id, ttl } = request else {
            return Some(alone(slot, change(service.clone(), peer.clone(), why, request)));
        };
        let renewal = (slot, Renewed { resource: key, proof: Proof::LeaseId(lease_id), ttl });
        match self.0.iter_mut().find(|(own, _)| *own == why) {
            Some((_, renewals)) => renewals.push(renewal),
            None => self.0.push((why, vec![renewal])),
        }
        None
    }

    pub(super) fn begin(
        &mut self,
        service: &Service,
        from: &CallSource,
        ends: Option<&LeaseEndSender>,
    ) -> impl Iterator<Item = Call> {
        self.0.drain(..).map(move |(why, renewals)| {
            Box::pin(renew(service.clone(), from.clone(), ends.cloned(), why, renewals)) as Call
        })
    }
}

async fn renew(
    service: Service,
    from: CallSource,
    listener: Option<LeaseEndSender>,
    why: Misplaced,
    renewals: Vec<(AnswerSlot, Renewed)>,
) -> CallProgress {
    let (slots, leases): (Vec<_>, Vec<_>) = renewals.into_iter().unzip();
    let (answers, position) = (service.relay_renewals(&leases, &from).await, service.position());
    let ends = leases.iter().zip(answers).map(|(lease, answer)| {
        match &answer {
            Ok(_) if listener.is_some() => service.tell_end_of_moved(&lease.proof, listener.as_ref()),
            Err(problem) if problem.code == Code::LeaseEnded => service.tell_end_of_moved(&lease.proof, None),
            Ok(_) | Err(_) => {}
        }
        let outcome = answer.map_or_else(
            |problem| refusal(&service, &from, (&lease.resource, why), *problem),
            Outcome::Renewed,
        );
        Some(CallEnd::Other(outcome, position))
    });
    CallProgress::of_ended(slots.into_iter().zip(ends).collect())
}

async fn change(service: Service, peer: Peer, why: Misplaced, request: Request) -> Option<CallEnd> {
    let from = peer.source;
    let (answer, name) = match request {
        Request::Release { key, proof, close_for, cause } => {
            service.tell_end_of_moved(&proof, None);
            let body = json!(ReleaseRequest::from(&ReleaseArguments { proof, close_for, cause }));
            (service.relay(&key, "release", body, &from).await.map(Outcome::Released), key)
        }
        Request::Cancel { key, request_id, owner } => {
            let id = Some(request_id.to_string());
            let body =
                json!(CancelRequest::from(&Cancelled { owner: owner.unwrap_or(peer.name), request_id }));
            let outcome = |answer| match answer {
                CancelAnswer::Cancelled(body) => Outcome::Cancelled { request_id: id, body },
                CancelAnswer::Granted(grant) => Outcome::Granted(grant),
            };
            (service.relay(&key, "cancel", body, &from).await.map(outcome), key)
        }
        Request::Transfer(mut asked) => {
            service.tell_end_of_moved(&Proof::LeaseId(asked.lease_id), None);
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
