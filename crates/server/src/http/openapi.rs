//! Serves the OpenAPI document. Only a test derives it, because that code is large and slow to optimise.

#[cfg(test)]
mod derived;
#[cfg(test)]
mod shapes;

use http::HeaderName;
use http::header::CONTENT_TYPE;

/// The OpenAPI document, as it is served and committed.
pub fn openapi_json() -> &'static str {
    include_str!("../../../../docs/openapi.json")
}

/// This document.
#[cfg_attr(test, utoipa::path(
    get, path = "/openapi.json", tag = "node",
    responses((status = 200, description = "OpenAPI 3.1.", body = Object))
))]
pub(super) async fn openapi() -> ([(HeaderName, &'static str); 1], &'static str) {
    ([(CONTENT_TYPE, "application/json")], openapi_json())
}
