//! The context of every handler: the connections of this node and its service.

use super::connections::HttpConnections;
use crate::http_format::response::HttpRefusal;
use crate::service::Service;
use axum::extract::FromRequestParts;
use http::request::Parts;
use std::ops::Deref;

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
