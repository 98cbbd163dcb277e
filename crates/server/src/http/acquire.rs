//! The endpoints that acquire locks. A request is held open while it waits.

use super::answer::{Answer, changed};
use super::context::HandlerContext;
use super::input::Resource;
use crate::http_format::request::PeerClosed;
use crate::routing::incoming::PassedOn;
use crate::service::{CallSource, Change, Changed};
use axum::extract::Request;
use kunci_api::wire::{AcquireRequest, AcquireSeveralRequest, Code, Problem};
#[cfg(test)]
use kunci_api::wire::{GrantBody, QueuedBody};

/// Acquire a resource, or queue for it.
///
/// A waiting request is held open for at most 20 s. Then the response is 202, and the client calls again with the same
/// `requestId`. If the client closes the connection, the request keeps its place in the queue for the waiter grace period, but is
/// skipped until the client returns.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/acquire", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded as one segment: `orders%2F42`. 1 to 256 bytes decoded.")),
    request_body = AcquireRequest,
    responses(
        (status = 200, description = "Granted.", body = GrantBody),
        (status = 202, description = "Still queued: call again with the same `requestId`.", body = QueuedBody),
        (status = 409, description = "Refused: `held`, `lock_delay`, `closed`, `waiters_ahead`, `other_mode`, `timed_out`, `cancelled`, `superseded`, `lease_ended` or `request_id_reused`."),
    )
))]
pub(super) async fn acquire(
    context: HandlerContext,
    Resource(resource): Resource,
    gone: PeerClosed,
    from: CallSource,
    request: Request,
) -> Answer {
    let drawn = request.extensions().get().and_then(PassedOn::request_id);
    let body: AcquireRequest = context.json(request).await?;
    let asked = body.read(resource).and_then(|asked| Ok(Change::Acquire(asked, drawn, body.session()?)));
    serve(&context, asked.map_err(|invalid| context.service.refuse(invalid))?, &gone, &from).await
}

/// Acquire up to 16 resources under one lease, all or none, or `any` few of up to 256, or queue for them.
///
/// The request has one place in all of their queues, and is held open like one for a single resource. Later calls can use any of
/// its resources to refer to it, and of a pool those that the grant names. In an error, `resource` is the one that blocks the request.
#[cfg_attr(test, utoipa::path(
    post, path = "/acquire", tag = "locks",
    request_body = AcquireSeveralRequest,
    responses(
        (status = 200, description = "Granted.", body = GrantBody),
        (status = 202, description = "Still queued: call again with the same `requestId`.", body = QueuedBody),
        (status = 409, description = "Refused: `held`, `lock_delay`, `closed`, `waiters_ahead`, `other_mode`, `timed_out`, `cancelled`, `superseded`, `lease_ended` or `request_id_reused`."),
    )
))]
pub(super) async fn acquire_several(
    context: HandlerContext,
    gone: PeerClosed,
    from: CallSource,
    request: Request,
) -> Answer {
    let drawn = request.extensions().get().and_then(PassedOn::request_id);
    let body: AcquireSeveralRequest = context.json(request).await?;
    let asked = body.read().and_then(|asked| Ok(Change::Acquire(asked, drawn, body.session()?)));
    serve(&context, asked.map_err(|invalid| context.service.refuse(invalid))?, &gone, &from).await
}

/// Holds an acquire open until its answer.
pub(super) async fn serve(
    context: &HandlerContext,
    acquire: Change,
    gone: &PeerClosed,
    from: &CallSource,
) -> Answer {
    if gone.0.is_cancelled() {
        let detail = "the peer closed the connection before its request was served; nothing was proposed";
        return Err(context.service.refuse(Problem::new(Code::Overloaded, detail)).into());
    }
    let service = &context.service;
    // If the client has closed its connection, the call is dropped: the queue skips its waiter, and its grant counts as
    // undelivered. The change is boxed, so that the request needs no room for it while it waits.
    match Box::pin(service.change(acquire, from)).await {
        Changed::Queued(waiting) => {
            let request_id = waiting.request_id.clone();
            tokio::select! {
                biased;
                () = gone.0.cancelled() => Err(service.ended_early(&request_id).into()),
                ended = service.wait(*waiting, context.limits.hold, context.waits_end()) => changed(service, ended),
            }
        }
        Changed::Granted(lease) if gone.0.is_cancelled() => {
            Err(service.ended_early(&lease.request_id).into())
        }
        decided => changed(service, decided),
    }
}
