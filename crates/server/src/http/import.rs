//! The endpoints for a move from another system: the import of its locks, and the floor for its fences.

use super::answer::{Answer, ok};
use super::context::HandlerContext;
use crate::protocols::ClientProtocol;
use crate::service::{CallSource, Stamped};
use axum::extract::Request;
use kunci_api::wire::import::{ArrivalsRequest, ImportRequest, ImportStep, OldSystem};
use kunci_api::wire::{Code, Problem, TokenFloorRequest};
#[cfg(test)]
use kunci_api::wire::{TokenFloorBody, import::ArrivalsBody, import::ImportBody};
use kunci_process::fair;

/// Make all later fencing tokens larger than a number. In a federation, call it for each cell.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/token-floor", tag = "cluster",
    request_body = TokenFloorRequest,
    responses(
        (status = 200, description = "All later tokens are larger.", body = TokenFloorBody),
        (status = 409, description = "A priority cluster: `not_enabled`."),
    )
))]
pub(super) async fn token_floor(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let body: TokenFloorRequest = context.json(request).await?;
    let floor = body.read().map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.raise_tokens(floor, &from).await)
}

/// Carry out one step of `kunci import`, which copies from a Redis, etcd or ZooKeeper server.
///
/// It needs the right `cluster`, and `force` for the prefixes. The caller must make sure that the old server is quiet.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/import", tag = "cluster",
    request_body = ImportRequest,
    responses(
        (status = 200, description = "The import after this step.", body = ImportBody),
        (status = 409, description = "`not_enabled`, `unsafe_change` or `change_in_progress`; `detail` says what to do."),
    )
))]
pub(super) async fn import(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let (asked, turn): (ImportRequest, _) = context.large_json(request, fair::LargeRequest::Write).await?;
    let admitted = context.service.admit_to_set_tokens(&from).await?;
    let off = context.foreign.get().and_then(|served| match asked.system {
        OldSystem::Redis => served.redis.is_none().then_some(ClientProtocol::Redis),
        OldSystem::Etcd => served.etcd.is_none().then_some(ClientProtocol::Etcd),
        OldSystem::ZooKeeper => served.zookeeper.is_none().then_some(ClientProtocol::ZooKeeper),
    });
    if let Some(protocol) = off.filter(|_| asked.step != ImportStep::Abort) {
        return Err(context.service.refuse(Problem::new(Code::NotEnabled, protocol.closed())).into());
    }
    ok(context.service.import(&asked, admitted, &turn).await)
}

/// Show which clients of an import's names have come to each node, and whether they were accepted.
///
/// `kunci import` asks this before it finishes or aborts. It needs the right `cluster`, and `force` for the prefixes.
#[cfg_attr(test, utoipa::path(
    post, path = "/cluster/import/arrivals", tag = "cluster",
    request_body = ArrivalsRequest,
    responses(
        (status = 200, description = "What the nodes have seen.", body = ArrivalsBody),
        (status = 409, description = "A priority cluster: `not_enabled`."),
    )
))]
pub(super) async fn import_arrivals(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let asked: ArrivalsRequest = context.json(request).await?;
    context.service.admit_to_arrivals(&asked, &from).await?;
    let body = context.key_route().survey_arrivals(&context.service, &asked).await;
    ok(Ok(Stamped { body, position: context.service.position() }))
}
