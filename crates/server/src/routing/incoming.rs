//! Serves the calls that other members forward to this node, on persistent connections (links).
//!
//! They use the same routes as this node's own clients, and end with their link. A forwarded call is never forwarded again. It is
//! recognized by the link that it came on, not by anything that a client could send.

use super::keys::ASK_MASTER_PATH;
use super::link::{
    ALIVE_WITHIN, ASK_AFTER, CLIENT, DRAWN_REQUEST_ID, REFUSAL, REQUEST_WINDOW_BYTES, WINDOW_BYTES_MAX, clock,
};
use super::memory::need_of_response;
use super::messages::complete;
use crate::routing::Routing;
use crate::routing::{credentials, forwarder_term};
use crate::service::CallSource;
use axum::Router;
use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, Request};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use kunci_api::wire::Code;
use kunci_process::timeout;
use kunci_replica::CallsFrom;
use kunci_types::{ClientAddress, NodeId, RequestId};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

/// The most links at a time. Each other member keeps one, and there are a few more while links are being replaced.
const LINKS_MAX: usize = 64;
/// HTTP/2 counts 32 bytes for each header on top of its text, and carries the request line as headers too.
const HEAD_BYTES_MORE: usize = 4 << 10;

/// Marks a call that another member has forwarded. This node answers it, even with an error, and never forwards it again.
#[derive(Clone, Debug)]
pub(crate) struct PassedOn {
    /// The request id that the other member generated, for an acquire or a transfer without one.
    drawn: Option<RequestId>,
}

impl PassedOn {
    /// The request id that the other member generated, for an acquire or a transfer without one.
    pub(crate) fn request_id(&self) -> Option<RequestId> {
        self.drawn.clone()
    }
}

/// Marks a call that a node of another cell has forwarded. It may go on to this cell's leader, and never to another cell.
#[derive(Clone, Debug)]
pub(super) struct FromCell(pub(super) PassedOn);

/// What other nodes can reach.
pub(super) struct LinkRoutes {
    pub(super) of_members: Router,
    pub(super) of_cells: Router,
}

/// Serves the links that other members make until the server stops, then waits a limited time for their last calls.
pub(super) async fn run(routing: Routing, routes: LinkRoutes) {
    let service = tokio::select! {
        biased;
        service = routing.service.wait() => service,
        () = routing.stop.cancelled() => return,
    };
    let Some(mut arrivals) = service.take_calls() else {
        tracing::error!("calls that other members pass on are served elsewhere already");
        return;
    };
    // The peer endpoint limits the links of other cells.
    let (mut links, mut of_cells) = (JoinSet::new(), JoinSet::new());
    loop {
        tokio::select! {
            biased;
            () = routing.stop.cancelled() => break,
            // Remove ended links first, so that they don't count against the limit.
            Some(_) = links.join_next() => {}
            Some(_) = of_cells.join_next() => {}
            arrived = arrivals.recv() => match arrived {
                Some(calls @ CallsFrom { node_id: None, .. }) => {
                    kunci_process::spawn_into(&mut of_cells, serve(calls, routing.clone(), routes.of_cells.clone()));
                }
                Some(CallsFrom { node_id: Some(node_id), .. }) if links.len() >= LINKS_MAX => {
                    tracing::warn!(node_id = node_id.get(), "too many links for calls: this one is closed");
                }
                Some(calls @ CallsFrom { node_id: Some(node_id), .. }) => {
                    let (routing, routes) = (routing.clone(), routes.of_members.clone());
                    kunci_process::spawn_into(&mut links, async move {
                        serve(calls, routing, routes).await;
                        tracing::debug!(node_id = node_id.get(), "a link for calls ended");
                    });
                }
                None => break,
            },
        }
    }
    let ended = async { while links.join_next().await.is_some() || of_cells.join_next().await.is_some() {} };
    if timeout(routing.limits.drain_within, ended).await.is_err() {
        tracing::info!("the stop doesn't wait longer for forwarded calls");
    }
}

/// Serves one link to its end.
pub(super) async fn serve(calls: CallsFrom, routing: Routing, routes: Router) {
    let CallsFrom { node_id, stream } = calls;
    let ended = CancellationToken::new();
    let _guard = ended.clone().drop_guard();
    let service = service_fn(|request: Request<Incoming>| {
        // Redisson makes each sentinel ask every second, which must not make idle followers hear of every commit at once.
        if let Some((service, node_id)) = routing.service.get().zip(node_id)
            && request.uri().path() != ASK_MASTER_PATH
        {
            service.note_call_from(node_id);
        }
        answer(request, node_id, routing.clone(), routes.clone())
    });
    let limits = &routing.limits;
    let calls_max = limits.calls_max;
    let head_bytes_max = limits.head_bytes_max.saturating_add(HEAD_BYTES_MORE);
    let connection = Builder::new(UntilEnded(ended))
        .timer(TokioTimer::new())
        .keep_alive_interval(ASK_AFTER)
        .keep_alive_timeout(ALIVE_WITHIN)
        .max_concurrent_streams(u32::try_from(calls_max).unwrap_or(u32::MAX))
        .max_header_list_size(u32::try_from(head_bytes_max).unwrap_or(u32::MAX))
        .initial_stream_window_size(REQUEST_WINDOW_BYTES)
        // The unread requests of a caller that has used up its share must not block the link.
        .initial_connection_window_size(WINDOW_BYTES_MAX)
        // The other end is a member, so many resets at once aren't an attack: they mean that its clients went away.
        .max_pending_accept_reset_streams(calls_max)
        .max_local_error_reset_streams(None)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let mut is_stopping = false;
    loop {
        tokio::select! {
            biased;
            served = connection.as_mut() => {
                if let Err(error) = served {
                    tracing::debug!(%error, "a link for calls broke");
                }
                return;
            }
            () = routing.stop.cancelled(), if !is_stopping => {
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
}

async fn answer(
    request: Request<Incoming>,
    member: Option<NodeId>,
    routing: Routing,
    routes: Router,
) -> Result<Response, Infallible> {
    let mut request = request.map(Body::new);
    let drawn = request.headers_mut().remove(DRAWN_REQUEST_ID);
    let drawn = drawn.and_then(|drawn| RequestId::parse(drawn.to_str().ok()?).ok());
    let client = request.headers_mut().remove(CLIENT);
    let client: Option<SocketAddr> = client.and_then(|client| client.to_str().ok()?.parse().ok());
    let mut credentials = credentials::passed_on(request.headers_mut());
    if member.is_some() {
        request.extensions_mut().insert(PassedOn { drawn });
    } else {
        // A cell with laxer settings is no way around this node's.
        credentials.must_prove |= routing.limits.proof.credentials(None, &[]).must_prove;
        request.extensions_mut().insert(FromCell(PassedOn { drawn }));
    }
    let address = client.map(ClientAddress::from);
    let delay = clock::passed_on(request.headers_mut(), &routing.stalls);
    let forwarder = forwarder_term::passed_on(request.headers_mut(), member);
    let source = CallSource { address, credentials, delay, forwarder };
    // The requests in a batch have clients of their own.
    let payer = routing.service.get().filter(|_| address.is_some()).map(|service| service.payer(&source));
    request.extensions_mut().insert(source);
    let need = need_of_response(&request);
    // Continues the trace that the other member started.
    let trace = routing.traces.of_http(request.headers(), request.method(), request.uri().path());
    let passed = trace.follow("a request was passed on to this node, which leads", routes.oneshot(request));
    let passed = pin!(passed);
    let Ok(response) = match payer {
        Some(payer) => routing.accounts.task(payer, passed).await,
        None => passed.await,
    };
    let mut response = routing.counted(response, routing.memory.of_client(address), need);
    if let Some(code) = response.extensions().get::<Code>().copied() {
        response.headers_mut().insert(REFUSAL, HeaderValue::from_static(code.as_str()));
    }
    complete(&routing, &mut response);
    clock::show(response.headers_mut());
    Ok(response)
}

/// Runs the calls of one link, and none of them for longer than the link.
#[derive(Clone)]
struct UntilEnded(CancellationToken);

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for UntilEnded {
    fn execute(&self, call: F) {
        let ended = self.0.clone();
        kunci_process::spawn(async move {
            tokio::select! {
                biased;
                () = ended.cancelled() => {}
                _ = call => {}
            }
        });
    }
}
