//! Converts a native request to a call of the service, and the call's result to a response.

use super::connections::NativeConnections;
use super::route::refused;
use crate::service::{AcquireAnswer, CallSource, OpenCall, Refused, Service, Stamped};
use crate::trace::Trace;
use futures::future::BoxFuture;
use kunci_api::is_best_effort;
use kunci_api::native::{Acquire, Hello, LineFault, Outcome, Request, VERSION, WaitFor, Welcome};
use kunci_api::{AcquireArguments, Cancelled, Code, Problem, Proof, ReleaseArguments, Renewed};
use kunci_replica::{Lead, Position};
use kunci_types::{Owner, ResourceName, Wait};
use std::future::ready;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How a request ended.
pub(super) struct CallEnd {
    pub(super) outcome: Outcome,
    pub(super) position: Position,
    /// For a grant, its open call. The grant is marked as delivered through it once the response is sent.
    pub(super) grant: Option<OpenCall>,
}

impl CallEnd {
    async fn refused(service: &Service, why: Refused) -> Self {
        Self::at(refused(service, why).await)
    }

    pub(super) fn at((outcome, position): (Outcome, Position)) -> Self {
        Self { outcome, position, grant: None }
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

/// A request that has been started, or is ready to join a batch.
pub(super) enum StartedRequest {
    /// It runs alone. Its result is `None` when nobody waits for it any more.
    Alone(BoxFuture<'static, Option<CallEnd>>),
    /// It can be batched with others of its kind.
    Together(Service, BatchKind),
}

/// The client of a connection.
pub(super) struct Peer {
    /// The owner for requests that name none.
    pub(super) name: Owner,
    /// Its address, and the credentials that it presented last.
    pub(super) source: CallSource,
}

/// Kinds of requests that are cheaper in a batch.
pub(super) enum BatchKind {
    Status(ResourceName),
    Renew(Renewed),
}

/// Begins a request of this peer.
pub(super) fn begin(
    shared: &NativeConnections,
    request: Request,
    peer: &Peer,
    ends: &WaitEnds,
) -> StartedRequest {
    let owner = |given: Option<Owner>| given.unwrap_or_else(|| peer.name.clone());
    let from = peer.source.clone();
    let Some(service) = shared.service.get().cloned() else {
        return StartedRequest::Alone(Box::pin(ready(Some(without_cluster(shared, &request)))));
    };
    let trace = followed(shared, &request);
    let work: BoxFuture<'static, Option<CallEnd>> = match request {
        Request::Acquire(Acquire { locks, ttl, wait, request_id, owner: given, lock_delay, .. }) => {
            let wait = match wait {
                WaitFor::Once => Wait::Try,
                WaitFor::UpToMs(ms) => Wait::UpToMs(ms),
                WaitFor::AsLongAsAllowed => Wait::UpToMs(service.wait_ms_max()),
            };
            let owner = owner(given);
            let asked = AcquireArguments { locks, owner, request_id, ttl, wait, lock_delay, metadata: None };
            Box::pin(acquire(service, asked, from, ends.clone()))
        }
        Request::Renew { key, lease_id, ttl } => {
            let renewed = Renewed { resource: key, proof: Proof::LeaseId(lease_id), ttl };
            return StartedRequest::Together(service, BatchKind::Renew(renewed));
        }
        Request::Status { key } => return StartedRequest::Together(service, BatchKind::Status(key)),
        Request::Release { key, proof, close_for } => Box::pin(async move {
            Some(match service.release(key, ReleaseArguments { proof, close_for }, &from).await {
                Ok(Stamped { body, position }) => CallEnd::at((Outcome::Released(body), position)),
                Err(why) => CallEnd::refused(&service, *why).await,
            })
        }),
        Request::Transfer(asked) => Box::pin(async move {
            Some(match service.transfer(asked, &from).await {
                Ok(Stamped { body, position }) => CallEnd::at((Outcome::Granted(body), position)),
                Err(why) => CallEnd::refused(&service, *why).await,
            })
        }),
        Request::Cancel { key, request_id, owner: given } => {
            let cancelled = Cancelled { owner: owner(given), request_id };
            Box::pin(async move { Some(cancel(&service, key, cancelled, &from).await) })
        }
        Request::Hello(hello) => {
            let shared = shared.clone();
            Box::pin(async move { Some(hello_from(&shared, &service, &hello, &from).await) })
        }
        Request::Ping => Box::pin(ready(Some(pong(shared)))),
    };
    StartedRequest::Alone(match trace {
        Some(trace) => {
            Box::pin(async move { trace.follow("a request came over the native protocol", work).await })
        }
        None => work,
    })
}

/// The trace of a request that changes something, if the request is sampled.
fn followed(shared: &NativeConnections, request: &Request) -> Option<Trace> {
    match request {
        Request::Acquire(Acquire { key, .. }) => shared.traces.picked("acquire", key),
        Request::Release { key, .. } => shared.traces.picked("release", key),
        Request::Cancel { key, .. } => shared.traces.picked("cancel", key),
        Request::Transfer(asked) => shared.traces.picked("transfer", &asked.resource),
        Request::Renew { .. } | Request::Status { .. } | Request::Hello(_) | Request::Ping => None,
    }
}

async fn acquire(
    service: Service,
    asked: AcquireArguments,
    from: CallSource,
    ends: WaitEnds,
) -> Option<CallEnd> {
    let mut call = match service.acquire(asked, None, &from).await {
        Ok(call) => call,
        Err(why) => return Some(CallEnd::refused(&service, *why).await),
    };
    let answered = match call.decided().await {
        Ok(Some(answered)) => Ok(answered),
        // The request is queued: from here on the call must wait for its answer.
        Ok(None) => tokio::select! {
            biased;
            answered = call.answer(Duration::MAX) => answered,
            () = ends.left.cancelled() => return None,
            () = ends.stop.cancelled() => Err(call.ended_early()),
        },
        Err(why) => Err(why),
    };
    let why = match answered {
        Ok(Stamped { body: AcquireAnswer::Granted(body), position }) => {
            return Some(CallEnd { outcome: Outcome::Granted(body), position, grant: Some(call) });
        }
        // This can't happen, because a native call is held open without a time limit.
        Ok(Stamped { body: AcquireAnswer::Queued(_), .. }) => call.ended_early(),
        Err(why) => why,
    };
    drop(call);
    Some(CallEnd::refused(&service, *why).await)
}

async fn cancel(service: &Service, key: ResourceName, cancelled: Cancelled, from: &CallSource) -> CallEnd {
    let request_id = Some(cancelled.request_id.to_string());
    match service.cancel(key, cancelled, from).await {
        Ok(Stamped { body: Ok(body), position }) => {
            CallEnd::at((Outcome::Cancelled { request_id, body }, position))
        }
        // The request was granted before the cancel arrived. The client gets the grant, and has to release it.
        Ok(Stamped { body: Err(grant), position }) => CallEnd::at((Outcome::Granted(grant), position)),
        Err(why) => CallEnd::refused(service, *why).await,
    }
}

/// The answers of a node without a cluster.
fn without_cluster(shared: &NativeConnections, request: &Request) -> CallEnd {
    match request {
        Request::Hello(hello) => welcome(shared, hello, None),
        Request::Ping => pong(shared),
        Request::Acquire(_)
        | Request::Renew { .. }
        | Request::Release { .. }
        | Request::Cancel { .. }
        | Request::Transfer(_)
        | Request::Status { .. } => {
            let Refused { problem, position } = *shared.refuse_without_cluster();
            CallEnd::at((problem.into(), position))
        }
    }
}

/// The answer to a line that can't be parsed.
pub(super) fn unreadable(shared: &NativeConnections, why: &LineFault) -> CallEnd {
    let field = why.field().map(str::to_owned);
    let problem = Problem { field, ..Problem::new(Code::Invalid, why.to_string()) };
    let Refused { problem, position } = *shared.refuse(problem);
    CallEnd::at((problem.into(), position))
}

/// Answers a hello, the greeting of a connection, and refuses it if its access token is invalid. A node that doesn't lead may not
/// know a new token yet, so it refuses none. The leader checks every request itself.
async fn hello_from(
    shared: &NativeConnections,
    service: &Service,
    hello: &Hello,
    from: &CallSource,
) -> CallEnd {
    if hello.token.is_some()
        && let Err(why) = service.check_caller(from).await
    {
        return CallEnd::refused(service, *why).await;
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
        version: hello.version.min(VERSION),
        cluster: service.map(|service| service.cluster_id().to_string()),
        leader: leader.filter(|native| !native.is_empty()),
        caller,
        agreement: Some(shared.agreement.as_str()).filter(|word| is_best_effort(word)).map(str::to_owned),
    });
    CallEnd::at((outcome, shared.position()))
}

fn pong(shared: &NativeConnections) -> CallEnd {
    CallEnd::at((Outcome::Pong, shared.position()))
}
