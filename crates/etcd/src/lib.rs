//! The etcd door.

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use kunci_door::{DoorClient, DoorNode};
use std::convert::Infallible;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

/// The etcd door of one node.
#[derive(Clone)]
pub struct EtcdDoor {
    _node: Arc<dyn DoorNode>,
}

impl EtcdDoor {
    /// A door to this node.
    pub fn new(node: Arc<dyn DoorNode>) -> Self {
        Self { _node: node }
    }

    /// Serves one HTTP/2 connection, from its first byte, until it ends or `stop` is cancelled.
    pub async fn serve(
        &self,
        _stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        _client: DoorClient,
        _stop: CancellationToken,
    ) {
    }

    /// Answers one request of the JSON gateway.
    pub async fn gateway(
        &self,
        _request: Request<Bytes>,
        _client: DoorClient,
    ) -> Response<UnsyncBoxBody<Bytes, Infallible>> {
        let mut response = Response::new(UnsyncBoxBody::default());
        *response.status_mut() = StatusCode::NOT_IMPLEMENTED;
        response
    }
}

/// Whether etcd's JSON gateway has this path.
pub fn is_gateway_path(path: &str) -> bool {
    path == "/version" || path.starts_with("/v3/")
}
