//! The calls that close resources to new grants, and open them.

use super::answer::{Answer, ok};
use super::context::HandlerContext;
use super::input::Resource;
use super::query::decode;
use crate::service::CallSource;
use axum::extract::Request;
use http::Uri;
use kunci_api::{CloseRequest, ClosedBody, ClosuresBody, Invalid, OpenedBody, closure_id};
use kunci_types::ClosureId;

/// The closures that close something which the caller may read.
#[utoipa::path(
    get, path = "/closures", tag = "closures",
    responses((status = 200, description = "Those in force, in order of id.", body = ClosuresBody))
)]
pub(super) async fn closures(context: HandlerContext, from: CallSource) -> Answer {
    ok(context.service.closures(&from).await)
}

/// Stop new grants of a resource or a prefix, as an operator.
///
/// Holders stay, and waiters keep their places. The same id and scope again replace the reason and the end.
#[utoipa::path(
    put, path = "/closures/{id}", tag = "closures",
    params(("id" = String, Path, description = "The closure's name, percent-encoded: 1 to 128 bytes decoded.")),
    request_body = CloseRequest,
    responses(
        (status = 200, description = "In force.", body = ClosedBody),
        (status = 409, description = "A closure of something else has this id: `closure_id_taken`."),
    )
)]
pub(super) async fn put_closure(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let id = named(request.uri()).map_err(|invalid| context.service.refuse(invalid))?;
    let body: CloseRequest = context.json(request).await?;
    let asked = body.read().map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.close(id, asked, &from).await)
}

/// End a closure, as an operator. Waiters that fit are granted.
#[utoipa::path(
    delete, path = "/closures/{id}", tag = "closures",
    params(("id" = String, Path, description = "The closure's name, percent-encoded: 1 to 128 bytes decoded.")),
    responses((status = 200, description = "It has ended, now or before.", body = OpenedBody))
)]
pub(super) async fn delete_closure(context: HandlerContext, from: CallSource, uri: Uri) -> Answer {
    let id = named(&uri).map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.open_closure(id, &from).await)
}

/// Open a resource that releases with `closeMs` keep closed, as an operator. A lock-delay and a closure go on.
#[utoipa::path(
    post, path = "/locks/{resource}/open", tag = "closures",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    responses((status = 200, description = "No release keeps it closed any more.", body = OpenedBody))
)]
pub(super) async fn open_resource(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
) -> Answer {
    ok(context.service.open_resource(resource, &from).await)
}

/// The id in the path: its second segment, percent-encoded.
fn named(uri: &Uri) -> Result<ClosureId, Invalid> {
    closure_id(&decode("id", uri.path().split('/').nth(2).unwrap_or_default())?)
}
