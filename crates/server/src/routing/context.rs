//! The routing of a node that is known to belong to a cluster.

use crate::http_format::response::HttpRefusal;
use crate::routing::Routing;
use crate::service::Service;
use axum::extract::FromRequestParts;
use http::request::Parts;
use std::ops::Deref;

/// Clones share their state.
#[derive(Clone)]
pub(super) struct RoutingContext {
    pub(super) service: Service,
    routing: Routing,
}

impl RoutingContext {
    /// None while the node belongs to no cluster.
    pub(super) fn of(routing: &Routing) -> Option<Self> {
        Some(Self { service: routing.service.get()?.clone(), routing: routing.clone() })
    }
}

impl Deref for RoutingContext {
    type Target = Routing;

    fn deref(&self) -> &Routing {
        &self.routing
    }
}

impl FromRequestParts<Routing> for RoutingContext {
    type Rejection = HttpRefusal;

    async fn from_request_parts(_: &mut Parts, routing: &Routing) -> Result<Self, HttpRefusal> {
        Self::of(routing).ok_or_else(|| routing.refuse_without_cluster())
    }
}
