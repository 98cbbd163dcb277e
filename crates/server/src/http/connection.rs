//! Serves one HTTP connection within the protocol limits, and adds the headers that every response has.

use super::connections::HttpConnections;
use super::dot_names::with_name_in_path;
use super::socket::{ConnectionPhase, Socket};
use crate::http_format::request::PeerClosed;
use crate::net::streams::ClientStream;
use crate::routing::memory::need_of_response;
use crate::routing::messages::complete;
use crate::service::CallSource;
use crate::trace::TRACEPARENT;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::response::{IntoResponse as _, Response};
use futures::future::OptionFuture;
use http::{HeaderValue, Request};
use http_body::{Body as HttpBody, Frame, SizeHint};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kunci_process::sleep;
use kunci_process::stall::InputWatch;
use kunci_types::ClientAddress;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tower::ServiceExt as _;

/// How long a connection that has no request may still send one when the node stops, or once it is stale.
const LINGER: Duration = Duration::from_millis(100);

/// Serves a connection to its end.
pub(super) async fn serve(stream: impl ClientStream, shared: HttpConnections, routes: Router) {
    let stream = Arc::new(stream);
    let phase = ConnectionPhase::new();
    let from = stream.peer_address().map(ClientAddress::from);
    let gone = PeerClosed::default();
    let service = service_fn(|request: Request<Incoming>| {
        phase.begin_request();
        let guard = Serving(Arc::clone(&phase));
        answer(request, shared.clone(), routes.clone(), (from, Arc::clone(&stream), gone.clone()), guard)
    });
    let socket = Socket::new(Arc::clone(&stream), Arc::clone(&phase), &shared);
    let connection = http1::Builder::new()
        // The socket enforces the timeouts, because it can distinguish an idle connection from an incomplete request head.
        .header_read_timeout(None)
        .max_headers(shared.limits.headers_max)
        .max_header_size(shared.limits.head_bytes_max)
        .max_buf_size(shared.limits.head_bytes_max.max(16 << 10))
        .serve_connection(TokioIo::new(socket), service);
    let mut connection = pin!(connection);
    let mut watching = pin!(stream.closed_by_peer());
    // A request that is on its way when the stop comes is answered, not reset.
    let mut stopping = pin!(async {
        tokio::select! {
            biased;
            () = shared.stop.cancelled() => {}
            Some(()) = OptionFuture::from(stream.input().map(InputWatch::stale)) => {}
        }
        sleep(LINGER).await;
    });
    let (mut is_watching, mut is_stopping) = (true, false);
    loop {
        tokio::select! {
            biased;
            // Polled first, so that the stream knows of its close before the request in front of that is read.
            () = watching.as_mut(), if is_watching => {
                is_watching = false;
                gone.0.cancel();
            }
            served = connection.as_mut() => {
                if let Err(error) = served {
                    tracing::debug!(%error, "an HTTP connection broke");
                }
                return;
            }
            () = stopping.as_mut(), if !is_stopping => {
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
}

async fn answer(
    request: Request<Incoming>,
    shared: HttpConnections,
    routes: Router,
    (address, stream, gone): (Option<ClientAddress>, Arc<impl ClientStream>, PeerClosed),
    guard: Serving,
) -> Result<Response<Served>, Infallible> {
    let mut request = request.map(Body::new);
    if let Some(uri) = with_name_in_path(request.uri()) {
        *request.uri_mut() = uri;
    }
    request.extensions_mut().insert(gone);
    let delay = stream.input().map(InputWatch::delay);
    let trace = shared.traces.of_http(request.headers(), request.method(), request.uri().path());
    request.extensions_mut().insert(trace.clone());
    let need = need_of_response(&request);
    let answered = async {
        let (mut parts, body) = request.into_parts();
        let from = CallSource { delay, ..shared.source(&parts, address, stream.identities()).await };
        shared.charge_to(&from);
        kunci_process::fair::yield_if_due().await;
        parts.extensions.insert(from.clone());
        match shared.check_host(&parts, &from) {
            Ok(()) => routes.oneshot(Request::from_parts(parts, body)).await,
            Err(failure) => Ok(failure.into_response()),
        }
    };
    let Ok(response) = trace.follow("a request came over HTTP", answered).await;
    let mut response = shared.counted(response, stream.memory(), need);
    shared.count_answer(response.status());
    complete(&shared, &mut response);
    response.headers_mut().extend(trace.traceparent().map(|trace| (TRACEPARENT, trace)));
    if shared.is_ending() {
        // Make clients reconnect, so that they have moved to other nodes by the time this server stops.
        response.headers_mut().insert(http::header::CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response.map(|body| Served { body, _guard: guard }))
}

/// Marks the connection as serving a request until it is dropped.
struct Serving(Arc<ConnectionPhase>);

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.end_request();
    }
}

/// An answer's body; the request is over when it is dropped.
struct Served {
    body: Body,
    _guard: Serving,
}

impl HttpBody for Served {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
