//! Applies the setting `protocols` to HTTP: it routes requests to etcd's gateway, and refuses those whose protocol is off.
//!
//! Forwarded calls aren't checked: the member that the client connected to has done that.

use super::connections::HttpConnections;
use super::input::undeclared;
use crate::http_format::request::PeerClosed;
use crate::protocols::{ClientProtocol, EnabledProtocols};
use crate::routing::forward::PassedBody;
use crate::service::CallSource;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::header::{CONNECTION, CONTENT_TYPE, ORIGIN};
use http::{HeaderValue, StatusCode};
use kunci_api::wire::{Code, Problem};
use kunci_compat::ProtocolClient;
use kunci_compat::etcd::{EtcdServer, GATEWAY_BYTES_MAX, gateway_too_large, is_gateway_path};
use kunci_process::stall::RequestDelay;
use std::sync::Arc;

/// The first segments of the paths that are served even when the protocol `http` is off, because operators need them.
const OPERATING: [&str; 9] =
    ["livez", "readyz", "metrics", "cluster", "cells", "policy", "access", "whoami", "audit"];

/// The response of etcd's gateway to a call that is ended because the node stops.
const STOPPED: &str =
    r#"{"error":"etcdserver: server stopped","code":14,"message":"etcdserver: server stopped"}"#;

/// The protocols that HTTP connections can use.
#[derive(Clone)]
pub(super) struct HttpProtocols {
    pub(super) shared: HttpConnections,
    pub(super) open: EnabledProtocols,
    /// Set when the etcd protocol is on.
    pub(super) gateway: Option<Arc<EtcdServer>>,
}

/// Routes a client's request to its protocol.
pub(super) async fn by_protocol(
    State(protocols): State<HttpProtocols>,
    request: Request,
    next: Next,
) -> Response {
    let HttpProtocols { shared, open, gateway } = protocols;
    let path = request.uri().path();
    let closed = match (is_gateway_path(path), gateway) {
        (true, Some(etcd)) => return Box::pin(to_gateway(&shared, &etcd, request)).await,
        (true, None) => ClientProtocol::Etcd,
        (false, _) if open.has(ClientProtocol::Http) || is_operating(path) => return next.run(request).await,
        (false, _) => ClientProtocol::Http,
    };
    let mut response = shared.refuse(Problem::new(Code::NotFound, closed.closed())).into_response();
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

fn is_operating(path: &str) -> bool {
    path.split('/').nth(1).is_some_and(|first| OPERATING.contains(&first))
}

async fn to_gateway(shared: &HttpConnections, etcd: &EtcdServer, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    // etcd accepts a body of any content type, and `curl -d` relies on that. A web page has to declare JSON, as for every other
    // path, which its browser allows only for the page's own origin.
    if parts.headers.contains_key(ORIGIN)
        && !parts.method.is_safe()
        && let Some(problem) = undeclared(&parts)
    {
        return shared.refuse(problem).into_response();
    }
    let body = match shared.read(&parts, body, GATEWAY_BYTES_MAX).await {
        Ok(body) => body,
        Err(refusal) if refusal.code() == Code::TooLarge => return gateway_too_large().map(Body::new),
        Err(refusal) => return refusal.into_response(),
    };
    let PeerClosed(gone) = parts.extensions.get().cloned().unwrap_or_default();
    let CallSource { address, credentials, delay, .. } = parts.extensions.get().cloned().unwrap_or_default();
    let identities = credentials.identities.iter().map(ToString::to_string).collect();
    let client = ProtocolClient {
        address,
        identities,
        writes_tls_records: false,
        memory: shared.memory.of_client(address),
        input: delay.and_then(RequestDelay::into_input),
    };
    let stopped =
        || (StatusCode::SERVICE_UNAVAILABLE, [(CONTENT_TYPE, "application/json")], STOPPED).into_response();
    tokio::select! {
        biased;
        response = etcd.gateway(http::Request::from_parts(parts, body), client) => {
            response.map(|body| Body::new(PassedBody::new(body, [gone, shared.stop.clone()])))
        }
        // A call that waits for a lock leaves the queue when it is dropped.
        () = gone.clone().cancelled_owned() => stopped(),
        () = shared.waits_end() => stopped(),
    }
}
