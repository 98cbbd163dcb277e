//! Forwards calls: a call is answered here when this node leads, and otherwise by the leader.
//!
//! A call is never forwarded twice, and never repeated if it may have taken effect.

mod denied;

use super::forwarder_term;
use super::incoming::{FromCell, PassedOn};
use super::link::{Call, DRAWN_REQUEST_ID, ForwardFailure, REFUSAL};
use super::matched_route::is_acquire;
use super::request_id::RequestId;
use crate::audit::Denied;
use crate::http_format::request::PeerClosed;
use crate::routing::Routing;
use crate::routing::context::RoutingContext;
use crate::routing::tries::{ForwardOutcome, LeaderCall, deposed, unreached, until_answered};
use crate::routing::{credentials, late};
use crate::service::CallSource;
use crate::trace::{TRACEPARENT, Trace, pass_on};
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use denied::of_call;
use http::header::{self, HeaderName};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue};
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::Full;
use hyper::body::Incoming;
use kunci_api::wire::{Applied, Code, Problem};
use kunci_replica::Lead;
use kunci_types::{NodeId, Origin};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// Hop-by-hop headers, which belong to one connection and aren't forwarded.
const OF_CONNECTION: [HeaderName; 8] = [
    header::CONNECTION,
    header::EXPECT,
    header::HOST,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    HeaderName::from_static("keep-alive"),
];

/// How the calls of a route reach the leader.
#[derive(Clone)]
pub(crate) struct LeaderRoute {
    pub(crate) routing: Routing,
    pub(crate) answer: AnswerTime,
    /// The most bytes of a request's body.
    pub(crate) bytes_max: usize,
}

/// When a call gets its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnswerTime {
    /// The response comes as soon as the call is decided.
    AtOnce,
    /// The response may take long: the call waits for a lock or a lease's end, or gets a stream. It ends when the client closes
    /// its connection.
    WhileClientWaits,
}

/// Middleware that runs a call here if this node leads, and otherwise forwards it to the leader.
pub(crate) async fn to_leader(
    State(way): State<LeaderRoute>,
    gone: PeerClosed,
    request: Request,
    next: Next,
) -> Response {
    let routing = way.routing.clone();
    let Some(context) = RoutingContext::of(&routing) else {
        return routing.refuse_without_cluster().into_response();
    };
    let (mut parts, body) = request.into_parts();
    let body = match routing.read(&parts, body, way.bytes_max).await {
        Ok(body) => body,
        Err(failure) => return failure.into_response(),
    };
    let reserved = (way.answer == AnswerTime::WhileClientWaits).then(|| routing.memory_for_wait(&parts));
    if let Some(Err(why)) = &reserved {
        let acquired = is_acquire(&parts).then_some(false);
        let problem = Problem { acquired, ..Problem::new(Code::Overloaded, why.to_string()) };
        return routing.refuse(problem).into_response();
    }
    if parts.extensions.get::<PassedOn>().is_some() {
        if let Some(problem) = late::refusal_of_call(&parts, &body) {
            let acquired = is_acquire(&parts).then_some(false);
            return routing.refuse(Problem { acquired, ..problem }).into_response();
        }
        return next.run(Request::from_parts(parts, Body::from(body))).await;
    }
    // The id that another cell has drawn for the request goes to its handler, here or at the leader.
    let passed = parts.extensions.get().map(|FromCell(passed)| passed.clone());
    let request_id = passed.as_ref().and_then(PassedOn::request_id).map(|id| RequestId::Drawn(id.into()));
    passed.into_iter().for_each(|passed| drop(parts.extensions.insert(passed)));
    let changes = context.service.lead_changes();
    let asked = BufferedCall { context, answered: way.answer, gone, parts, body, request_id, next };
    until_answered(asked, changes).await
}

/// A call whose body has been read, so that it can be tried more than once.
struct BufferedCall {
    context: RoutingContext,
    answered: AnswerTime,
    gone: PeerClosed,
    parts: Parts,
    body: Bytes,
    /// The request id of an acquire or a transfer. It is looked up or generated only when it is needed.
    request_id: Option<RequestId>,
    /// Its handler at this node.
    next: Next,
}

impl LeaderCall for BufferedCall {
    type Answer = Response;

    /// A transfer of leadership or a quick election takes less than this, so clients get no error for it.
    const LEADERLESS_MAX: Duration = Duration::from_millis(400);
    const TRIES_WITHIN: Duration = Duration::from_secs(1);

    async fn here(&mut self) -> ForwardOutcome<Response> {
        let request = Request::from_parts(self.parts.clone(), Body::from(self.body.clone()));
        outcome_of(self.next.clone().run(request).await)
    }

    async fn there(
        &mut self,
        node_id: NodeId,
        changes: &mut watch::Receiver<Lead>,
        end: Instant,
    ) -> ForwardOutcome<Response> {
        self.find_request_id();
        self.context.count_passed_on();
        let (waits, is_read) = (self.answered == AnswerTime::WhileClientWaits, self.parts.method.is_safe());
        let connect = self.context.service.open_calls(node_id);
        let mut call = forwarded(&self.parts, &self.body, self.request_id.as_ref());
        // Other calls may read after a wait or after a step of their own, and want the state of that later moment.
        if is_read && !waits {
            forwarder_term::pass_on(&self.context.service, call.headers_mut());
        }
        let answered = tokio::select! {
            biased;
            // Nobody waits for the response any more. The leader notices when the forwarded call is dropped.
            () = self.gone.0.cancelled(), if waits => {
                return ForwardOutcome::Over(self.unknown("the client closed the connection before its answer came"));
            }
            answered = pass_on(node_id, self.context.link.call(node_id, call, connect, end)) => answered,
            // The connection to an unresponsive leader may still be open. A read is retried as soon as that node no longer leads.
            () = deposed(changes, node_id), if is_read => return ForwardOutcome::InVain(self.unreached()),
            () = self.context.waits_end(), if waits => {
                return ForwardOutcome::Over(self.unknown(
                    "this node is stopping: ask again with the same request id, also at another node",
                ));
            }
        };
        match answered {
            Ok(answer) => self.passed_back(answer),
            Err(error) => {
                tracing::debug!(node_id = node_id.get(), %error, "a call wasn't answered by the leader");
                if is_read || matches!(error, ForwardFailure::NotSent(_)) {
                    return ForwardOutcome::InVain(self.unreached());
                }
                ForwardOutcome::Over(self.unknown(
                    "the way to the leader broke before the answer came: ask again with the same request id",
                ))
            }
        }
    }

    fn lateness(&self) -> Option<Problem> {
        late::refusal_of_call(&self.parts, &self.body)
    }

    fn refuse(&mut self, problem: Problem) -> Response {
        self.record_denied(problem.code);
        self.find_request_id();
        self.refusal(problem)
    }

    fn give_up(&self) {
        self.record_denied(Code::NoLeader);
    }
}

impl BufferedCall {
    /// The leader's answer as it goes to the client.
    fn passed_back(&self, answer: http::Response<Incoming>) -> ForwardOutcome<Response> {
        outcome_of(passed_back(answer.map(|body| match self.answered {
            AnswerTime::AtOnce => Body::new(body),
            AnswerTime::WhileClientWaits => {
                Body::new(PassedBody::new(body, [self.gone.0.clone(), self.context.stop.clone()]))
            }
        })))
    }

    fn find_request_id(&mut self) {
        if self.request_id.is_none() {
            self.request_id = RequestId::of_call(&self.parts, &self.body);
        }
    }

    fn unreached(&self) -> Response {
        self.refusal(unreached())
    }

    fn unknown(&self, detail: &str) -> Response {
        self.refusal(Problem::new(Code::OutcomeUnknown, detail))
    }

    /// Records the denial in this node's audit log. The call reached no leader, so no other node can record it.
    fn record_denied(&self, code: Code) {
        let Some(audit) = self.context.service.audit() else { return };
        let from = self.parts.extensions.get::<CallSource>().and_then(|from| from.address);
        let denied = of_call(&self.parts.method, self.parts.uri.path(), &self.body);
        if let Some(denied) = denied {
            audit.denied(Denied { outcome: code.as_str(), origin: Origin::at(from), ..denied });
        }
    }

    fn refusal(&self, problem: Problem) -> Response {
        let acquired = (is_acquire(&self.parts) && problem.applied == Applied::No).then_some(false);
        let request_id = self.request_id.as_ref().map(|id| id.as_str().to_owned());
        self.context.refuse(Problem { acquired, request_id, ..problem }).into_response()
    }
}

fn outcome_of(response: Response) -> ForwardOutcome<Response> {
    match response.extensions().get() {
        Some(Code::NoLeader) => ForwardOutcome::InVain(response),
        _ => ForwardOutcome::Over(response),
    }
}

/// A client's call as it goes to another node.
pub(super) fn forwarded(parts: &Parts, body: &Bytes, request_id: Option<&RequestId>) -> Call {
    let mut call = Call::new(Full::new(body.clone()));
    call.method_mut().clone_from(&parts.method);
    let path = parts.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    // A valid path and query always parse again.
    *call.uri_mut() = format!("http://leader{path}").parse().unwrap_or_default();
    let headers = call.headers_mut();
    headers.clone_from(&parts.headers);
    without_connection(headers);
    headers.remove(DRAWN_REQUEST_ID);
    headers.remove(forwarder_term::VOTED_TERM);
    if let Some(trace) = parts.extensions.get::<Trace>().and_then(Trace::traceparent) {
        headers.insert(TRACEPARENT, trace);
    }
    let from = parts.extensions.get::<CallSource>().cloned().unwrap_or_default();
    credentials::pass_on_source(&from, headers);
    if let Some(RequestId::Drawn(id)) = request_id {
        headers.extend(HeaderValue::try_from(id.as_str()).ok().map(|id| (DRAWN_REQUEST_ID, id)));
    }
    if let Some(delay) = late::delay_of_call(parts, request_id) {
        call.extensions_mut().insert(delay.clone());
    }
    call
}

/// Another node's answer as it goes to the client.
pub(super) fn passed_back(answer: Response) -> Response {
    let (mut parts, body) = answer.into_parts();
    let code = parts.headers.remove(REFUSAL).and_then(|code| Code::read(code.to_str().ok()?));
    without_connection(&mut parts.headers);
    let mut response = Response::new(body);
    *response.status_mut() = parts.status;
    *response.headers_mut() = parts.headers;
    if let Some(code) = code {
        response.extensions_mut().insert(code);
    }
    response
}

/// Removes the hop-by-hop headers.
fn without_connection(headers: &mut HeaderMap) {
    let named = headers.get_all(header::CONNECTION).iter();
    let named: Vec<HeaderName> = named
        .filter_map(|names| names.to_str().ok())
        .flat_map(|names| names.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in named.iter().chain(&OF_CONNECTION) {
        headers.remove(name);
    }
}

/// A streamed answer. It ends when the client is gone, or this node stops.
pub(crate) struct PassedBody<B> {
    body: B,
    ends: [Pin<Box<WaitForCancellationFutureOwned>>; 2],
}

impl<B> PassedBody<B> {
    pub(crate) fn new(body: B, ends: [CancellationToken; 2]) -> Self {
        Self { body, ends: ends.map(|end| Box::pin(end.cancelled_owned())) }
    }
}

impl<B: HttpBody<Data = Bytes> + Unpin> HttpBody for PassedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        // Data that was already received from the leader is sent before the stream ends.
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            return Poll::Ready(frame);
        }
        if self.ends.iter_mut().any(|end| end.as_mut().poll(cx).is_ready()) {
            return Poll::Ready(None);
        }
        Poll::Pending
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hop_by_hop_headers_are_not_forwarded() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("host", "a"),
            ("connection", "close, x-hop"),
            ("x-hop", "1"),
            ("transfer-encoding", "chunked"),
            ("content-type", "application/json"),
            ("x-end", "2"),
        ] {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
        }
        without_connection(&mut headers);
        let mut left: Vec<&str> = headers.keys().map(HeaderName::as_str).collect();
        left.sort_unstable();
        assert_eq!(left, ["content-type", "x-end"]);
    }
}
