//! Forwards one request about keys as a call of its own, and serves it at the leader.

use crate::http_format::response::HttpRefusal;
use crate::routing::Routing;
use crate::routing::context::RoutingContext;
use crate::routing::link::{Call, ForwardFailure};
use crate::routing::{credentials, forwarder_term, late};
use crate::service::{CallSource, Refused, Service};
use axum::body::{Body, Bytes};
use axum::extract::Request;
use http::{Method, Uri};
use http_body_util::{BodyExt as _, Collected, Full, Limited};
use hyper::body::Incoming;
use kunci_api::wire::{Code, Problem};
use kunci_compat::{KeyAnswer, ProtocolResult};
use kunci_core::key::{KeyReply, KeyRequest};
use kunci_process::fair::CallerTurn;
use kunci_types::{NodeId, Revision};
use tokio::time::Instant;

/// The request's body is the encoded request. The response is the revision in 8 bytes followed by the encoded reply, or a
/// problem.
pub(super) const PATH: &str = "/link/keys";
const URI: &str = "http://leader/link/keys";
/// The size limit of a request: more than the names and values of the largest transaction.
pub(super) const REQUEST_BYTES_MAX: usize = 8 << 20;
/// The size limit of a response: more than the operations of a transaction can return.
pub(super) const ANSWER_BYTES_MAX: usize = 64 << 20;

/// What became of a forwarded request.
pub(super) enum Forwarded {
    Answered(ProtocolResult<KeyAnswer>),
    /// Nothing of it was sent.
    NotSent,
    /// It was sent, and no answer came that can be read.
    Lost,
}

/// Sends an encoded request to the leader, which has to be reached by `end`.
pub(super) async fn forward(
    routing: &Routing,
    (node_id, end): (NodeId, Instant),
    request: Bytes,
    from: &CallSource,
    turn: &CallerTurn,
) -> Forwarded {
    let mut call = post(URI, request);
    credentials::pass_on_source(from, call.headers_mut());
    if let Some(delay) = &from.delay {
        call.extensions_mut().insert(delay.clone());
    }
    let response = match send(routing, (node_id, end), call).await {
        Ok(response) => response,
        Err(ForwardFailure::NotSent(_)) => return Forwarded::NotSent,
        Err(ForwardFailure::Lost(_)) => return Forwarded::Lost,
    };
    let is_reply = response.status().is_success();
    match Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await.map(Collected::to_bytes) {
        Ok(bytes) if is_reply => turn.run(move || read_reply(&bytes)).await,
        Ok(bytes) => read_problem(&bytes),
        Err(_) => Forwarded::Lost,
    }
}

pub(super) fn post(uri: &'static str, body: Bytes) -> Call {
    let mut call = Call::new(Full::new(body));
    *call.method_mut() = Method::POST;
    *call.uri_mut() = Uri::from_static(uri);
    call
}

pub(super) async fn send(
    routing: &Routing,
    (node_id, end): (NodeId, Instant),
    mut call: Call,
) -> Result<http::Response<Incoming>, ForwardFailure> {
    if let Some(service) = routing.service.get() {
        forwarder_term::pass_on(service, call.headers_mut());
    }
    let connect = async { routing.service.wait().await.open_calls(node_id).await };
    routing.link.call(node_id, call, connect, end).await
}

pub(super) fn read_reply(bytes: &[u8]) -> Forwarded {
    let answer = bytes.split_first_chunk().and_then(|(revision, reply)| {
        Some(KeyAnswer {
            revision: Revision::new(u64::from_be_bytes(*revision))?,
            reply: KeyReply::decode(reply).ok()?,
        })
    });
    answer.map_or(Forwarded::Lost, |answer| Forwarded::Answered(Ok(answer)))
}

pub(super) fn read_problem(json: &[u8]) -> Forwarded {
    serde_json::from_slice(json).map_or(Forwarded::Lost, |problem| Forwarded::Answered(Err(problem)))
}

pub(super) async fn answer(
    context: RoutingContext,
    from: CallSource,
    request: Request,
) -> Result<Body, HttpRefusal> {
    let (parts, body) = request.into_parts();
    let bytes = context.read(&parts, body, REQUEST_BYTES_MAX).await?;
    Ok(Body::from(carry_out(&context.service, &bytes, &from).await?))
}

/// Carries out an encoded request, and encodes its reply.
pub(super) async fn carry_out(
    service: &Service,
    request: &[u8],
    from: &CallSource,
) -> Result<Vec<u8>, Box<Refused>> {
    let request = KeyRequest::decode(request).map_err(|error| service.refuse(unreadable(&error)))?;
    if let Some(problem) = late::delay_of_keys(&request, from).and_then(late::refusal) {
        service.record_undecided_keys(&request, from, problem.code);
        return Err(service.refuse(problem));
    }
    let KeyAnswer { reply, revision } = service.ask_keys(request, from).await?.body;
    Ok([&revision.get().to_be_bytes()[..], &reply.encode()].concat())
}

pub(super) fn unreadable(error: &impl std::fmt::Display) -> Problem {
    Problem::new(
        Code::Invalid,
        format!("the leader can't read the request that another member forwarded: {error}"),
    )
}
