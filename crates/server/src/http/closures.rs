//! The endpoints for closures: maintenance blocks, which stop new grants of a resource or a prefix.

use super::answer::{Answer, ok};
use super::context::HandlerContext;
use super::input::Resource;
use crate::http_format::query::decode;
use crate::service::CallSource;
use axum::extract::Request;
use http::Uri;
use kunci_api::wire::{CloseRequest, Invalid, closure_id};
#[cfg(test)]
use kunci_api::wire::{ClosedBody, ClosuresBody, OpenedBody};
use kunci_types::ClosureId;

/// List the closures (maintenance blocks) that cover something which the caller may read.
#[cfg_attr(test, utoipa::path(
    get, path = "/closures", tag = "closures",
    responses((status = 200, description = "Those in force, in order of id.", body = ClosuresBody))
))]
pub(super) async fn closures(context: HandlerContext, from: CallSource) -> Answer {
    ok(context.service.closures(&from).await)
}

/// Create a closure: a maintenance block that stops new grants of a resource or a prefix.
///
/// Holders keep their leases, and waiters keep their places. Repeating the call with the same id and scope replaces the reason
/// and the end time.
#[cfg_attr(test, utoipa::path(
    put, path = "/closures/{id}", tag = "closures",
    params(("id" = String, Path, description = "The closure's name, percent-encoded: 1 to 128 bytes decoded.")),
    request_body = CloseRequest,
    responses(
        (status = 200, description = "In force.", body = ClosedBody),
        (status = 409, description = "A closure of something else has this id: `closure_id_taken`."),
    )
))]
pub(super) async fn put_closure(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let id = named(request.uri()).map_err(|invalid| context.service.refuse(invalid))?;
    let body: CloseRequest = context.json(request).await?;
    let asked = body.read().map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.close(id, asked, &from).await)
}

/// End a closure (a maintenance block). Waiters that can now have their resources are granted them.
#[cfg_attr(test, utoipa::path(
    delete, path = "/closures/{id}", tag = "closures",
    params(("id" = String, Path, description = "The closure's name, percent-encoded: 1 to 128 bytes decoded.")),
    responses((status = 200, description = "It has ended, now or before.", body = OpenedBody))
))]
pub(super) async fn delete_closure(context: HandlerContext, from: CallSource, uri: Uri) -> Answer {
    let id = named(&uri).map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.open_closure(id, &from).await)
}

/// Open a resource that is `done`, and let its job run again. A lock-delay or a closure stays in force.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/open", tag = "closures",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    responses((status = 200, description = "No release keeps it closed any more.", body = OpenedBody))
))]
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
