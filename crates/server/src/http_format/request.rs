//! What a connection attaches to each of its requests.

use crate::service::CallSource;
use axum::extract::FromRequestParts;
use http::request::Parts;
use std::convert::Infallible;
use tokio_util::sync::CancellationToken;

/// The client has closed its side of the connection, so it doesn't wait for the answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerClosed(pub(crate) CancellationToken);

impl<S: Sync> FromRequestParts<S> for PeerClosed {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().cloned().unwrap_or_default())
    }
}

/// The address and credentials of the request's client. For a forwarded request, the other member supplies them.
impl<S: Sync> FromRequestParts<S> for CallSource {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().cloned().unwrap_or_default())
    }
}
