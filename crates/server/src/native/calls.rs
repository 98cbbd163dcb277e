//! The calls in progress on a connection, and the responses that their results become.

use super::connections::NativeConnections;
use super::order::AnswerSlot;
use super::waiters::Waiter;
use crate::routing::redirect::refused;
use crate::service::{CallSource, Changed, GrantedLease, Refused, Service, Stamped};
use futures::future::BoxFuture;
use kunci_api::wire::native::{Hello, LineFault, Outcome, Request, VERSION_WITH_SESSIONS, Welcome};
use kunci_api::wire::{Code, Problem, SessionBody, SessionRequest, is_best_effort};
use kunci_replica::{Lead, Position};
use kunci_types::Owner;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// One or more requests that are in progress.
pub(super) type Call = BoxFuture<'static, CallProgress>;

/// What became of the requests of a call.
#[derive(Default)]
pub(super) struct CallProgress {
    /// The end is `None` for a request whose client is gone.
    pub(super) ended: Vec<(AnswerSlot, Option<CallEnd>)>,
    /// One call for each request that needs a further step.
    pub(super) later: Vec<Call>,
    /// The acquires that wait in a queue.
    pub(super) queued: Vec<Waiter>,
}

impl CallProgress {
    /// Requests that have all ended.
    pub(super) fn of_ended(ended: Vec<(AnswerSlot, Option<CallEnd>)>) -> Self {
        Self { ended, ..Self::default() }
    }

    /// Adds the result of a request's change.
    pub(super) fn add(&mut self, service: &Service, slot: AnswerSlot, changed: Changed) {
        match CallEnd::of(changed).map_err(|changed| *changed) {
            Ok(end) => self.ended.push((slot, Some(end))),
            Err(Changed::Queued(waiting)) => self.queued.push((slot, waiting)),
            Err(changed) => {
                let service = service.clone();
                self.later.push(alone(slot, async move { end_of(&service, changed).await }));
            }
        }
    }
}

/// How a request ended.
pub(super) enum CallEnd {
    Granted(GrantedLease),
    Session(Box<Stamped<SessionBody>>),
    Other(Outcome, Position),
}

impl CallEnd {
    pub(super) fn at((outcome, position): (Outcome, Position)) -> Self {
        Self::Other(outcome, position)
    }

    /// The end of a change, or else the change if it has to wait: in the queue, or for the address of the next leader.
    pub(super) fn of(changed: Changed) -> Result<Self, Box<Changed>> {
        Ok(match changed {
            Changed::Granted(lease) => Self::Granted(lease),
            Changed::Released(Stamped { body, position }) => Self::Other(Outcome::Released(body), position),
            Changed::Cancelled(request_id, Stamped { body, position }) => {
                Self::Other(Outcome::Cancelled { request_id: Some(request_id.into()), body }, position)
            }
            Changed::Refused(why) if why.problem.code != Code::NoLeader => {
                Self::Other(why.problem.into(), why.position)
            }
            Changed::Refused(_) | Changed::Queued(_) | Changed::StillQueued(_) => {
                return Err(Box::new(changed));
            }
        })
    }
}

/// The call of a single request.
pub(super) fn alone(slot: AnswerSlot, end: impl Future<Output = Option<CallEnd>> + Send + 'static) -> Call {
    Box::pin(async move { CallProgress::of_ended(vec![(slot, end.await)]) })
}

/// Waits for the end of a change; `None` when its client is gone.
pub(super) async fn until_end(service: &Service, mut changed: Changed, ends: &WaitEnds) -> Option<CallEnd> {
    if let Changed::Queued(waiting) = changed {
        changed = tokio::select! {
            biased;
            changed = service.wait(*waiting, Duration::MAX, ends.stop.cancelled()) => changed,
            () = ends.left.cancelled() => return None,
        };
    }
    end_of(service, changed).await
}

/// The end of a change that doesn't wait in a queue.
async fn end_of(service: &Service, changed: Changed) -> Option<CallEnd> {
    match CallEnd::of(changed).map_err(|changed| *changed) {
        Ok(end) => Some(end),
        Err(Changed::Refused(why)) => Some(CallEnd::at(refused(service, *why).await)),
        // This can't happen, because a native call is held open without a time limit.
        Err(_) => None,
    }
}

/// What ends a waiting call, besides its answer.
#[derive(Clone)]
pub(super) struct WaitEnds {
    /// The peer has closed its side, or the connection is being closed: no answer goes out.
    pub(super) left: CancellationToken,
    /// Cancelled when the node stops. The peer then gets an error.
    pub(super) stop: CancellationToken,
}

/// The default owner for this connection's requests. It is random, so that no connection on any node is mistaken for another.
pub(super) fn own_name() -> std::io::Result<Owner> {
    // 48 bits print as at most 15 digits, and make a collision between open connections very unlikely.
    let number = kunci_process::random_u64()? >> 16;
    Ok(Owner::from_log(&format!("conn-{number}")))
}

/// The answers of a node without a cluster.
pub(super) fn without_cluster(shared: &NativeConnections, request: &Request) -> CallEnd {
    match request {
        Request::Hello(hello) => welcome(shared, hello, None),
        Request::Ping => pong(shared),
        Request::Acquire(_)
        | Request::Renew { .. }
        | Request::Release { .. }
        | Request::Cancel { .. }
        | Request::Transfer(_)
        | Request::Status { .. } => no_cluster(shared),
    }
}

/// The error of a node without a cluster.
pub(super) fn no_cluster(shared: &NativeConnections) -> CallEnd {
    let Refused { problem, position } = *shared.refuse_without_cluster();
    CallEnd::at((problem.into(), position))
}

/// Carries out a request about a session.
pub(super) async fn about_session(
    service: Service,
    request: SessionRequest,
    from: CallSource,
) -> Option<CallEnd> {
    Some(match service.session_request(request, &from).await {
        Ok(body) => CallEnd::Session(Box::new(body)),
        Err(why) => CallEnd::at(refused(&service, *why).await),
    })
}

/// The answer to a line that can't be parsed.
pub(super) fn unreadable(shared: &NativeConnections, why: &LineFault) -> (Outcome, Position) {
    let field = why.field().map(str::to_owned);
    let problem = Problem { field, ..Problem::new(Code::Invalid, why.to_string()) };
    let Refused { problem, position } = *shared.refuse(problem);
    (problem.into(), position)
}

/// Answers a hello, the greeting of a connection, and refuses it if its access token is invalid. A node that doesn't lead may not
/// know a new token yet, so it refuses none. The leader checks every request itself.
pub(super) async fn hello_from(
    shared: &NativeConnections,
    service: &Service,
    hello: &Hello,
    from: &CallSource,
) -> CallEnd {
    if hello.token.is_some()
        && let Err(why) = service.check_caller(from).await
    {
        return CallEnd::at(refused(service, *why).await);
    }
    let proven = service.proven_here(&from.credentials);
    welcome(shared, hello, proven.map(|proven| proven.name.to_string()))
}

fn welcome(shared: &NativeConnections, hello: &Hello, caller: Option<String>) -> CallEnd {
    let service = shared.service.get();
    let leader = service.and_then(|service| match service.lead() {
        Lead::Here => Some(shared.me.address.clone()),
        Lead::At { address, .. } => Some(address),
        Lead::Nobody { .. } => None,
    });
    let outcome = Outcome::Welcome(Welcome {
        version: hello.version.min(VERSION_WITH_SESSIONS),
        cluster: service.map(|service| service.cluster_id().to_string()),
        leader: leader.filter(|native| !native.is_empty()),
        caller,
        agreement: Some(shared.replication.as_str()).filter(|word| is_best_effort(word)).map(str::to_owned),
    });
    CallEnd::at((outcome, shared.position()))
}

pub(super) fn pong(shared: &NativeConnections) -> CallEnd {
    CallEnd::at((Outcome::Pong, shared.position()))
}
