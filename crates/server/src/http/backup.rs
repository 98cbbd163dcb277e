//! `/backup`: the state of the cluster, as a file.

use super::answer::Answer;
use super::context::HandlerContext;
use crate::http_format::headers::POSITION;
use crate::service::{CallSource, Stamped};
use axum::body::Body;
use axum::response::IntoResponse as _;
use http::header::CONTENT_TYPE;

/// Download a backup of the cluster, with every change that was acknowledged before the call.
///
/// It contains lease ids and the values of keys, so keep it secret. `kunci backup verify` checks that it is complete.
#[cfg_attr(test, utoipa::path(
    get, path = "/backup", tag = "cluster",
    responses(
        (status = 200, description = "The bytes of a file for `kunci backup restore`.", content_type = "application/octet-stream"),
    )
))]
pub(super) async fn backup(context: HandlerContext, from: CallSource) -> Answer {
    let Stamped { body, position } = context.service.backup(&from).await?;
    let headers = [(CONTENT_TYPE, "application/octet-stream".to_owned()), (POSITION, position.to_string())];
    Ok((headers, Body::from_stream(body)).into_response())
}
