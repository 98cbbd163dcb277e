//! `/metrics`: this node's metrics in Prometheus' text format. `crate::metrics` defines them.

use super::answer::Answer;
use super::connections::HttpConnections;
use crate::metrics;
use crate::service::{CallKind, CallSource};
use axum::extract::State;
use axum::response::IntoResponse as _;
use http::header::CONTENT_TYPE;
use kunci_types::ResourceScope;

/// This node's metrics, for Prometheus.
#[cfg_attr(test, utoipa::path(
    get, path = "/metrics", tag = "node",
    responses((status = 200, description = "Prometheus' text format, version 0.0.4.", body = String, content_type = "text/plain"))
))]
pub(super) async fn metrics(State(shared): State<HttpConnections>, from: CallSource) -> Answer {
    if let Some(service) = shared.service.get() {
        service.admit_here(&from, CallKind::ReadMetrics, ResourceScope::everything())?;
        service.count_jobs().await;
    }
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], shared.metrics()).into_response())
}
