//! The context of every handler: the connections of this node and its service.

use super::answer::HttpRefusal;
use super::connections::HttpConnections;
use crate::service::Service;
use axum::extract::FromRequestParts;
use http::request::Parts;
use std::ops::Deref;
use tokio_util::sync::CancellationToken;

/// The service and the shared state of a node that belongs to a cluster. Clones share their state.
#[derive(Clone)]
pub(super) struct HandlerContext {
    pub(super) service: Service,
    shared: HttpConnections,
}

impl HandlerContext {
    /// None while the node belongs to no cluster.
    pub(super) fn of(shared: &HttpConnections) -> Option<Self> {
        Some(Self { service: shared.service.get()?.clone(), shared: shared.clone() })
    }
}

impl Deref for HandlerContext {
    type Target = HttpConnections;

    fn deref(&self) -> &HttpConnections {
        &self.shared
    }
}

impl FromRequestParts<HttpConnections> for HandlerContext {
    type Rejection = HttpRefusal;

    async fn from_request_parts(_: &mut Parts, shared: &HttpConnections) -> Result<Self, HttpRefusal> {
        Self::of(shared).ok_or_else(|| shared.refuse_without_cluster())
    }
}

/// The client has closed its side of the connection, so it doesn't wait for the answer.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerClosed(pub(super) CancellationToken);
