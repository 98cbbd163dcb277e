//! The calls about one lock, and lists of locks.

use super::answer::{Answer, changed, ok, passed_on};
use super::context::HandlerContext;
use super::input::Resource;
use crate::http_format::query::{page, parameters};
use crate::http_format::request::PeerClosed;
use crate::routing::incoming::PassedOn;
use crate::service::{CallSource, Change, ForcedData};
use axum::extract::{RawQuery, Request};
#[cfg(test)]
use kunci_api::wire::{
    CancelAnswer, ForceReleaseBody, GrantBody, HistoryBody, ListBody, QueueBody, ReleaseBody, RenewBody,
    StatusBody,
};
use kunci_api::wire::{
    CancelRequest, Code, EndedRequest, ForceReleaseRequest, LeaseTransferRequest, Problem, ReleaseRequest,
    RenewRequest,
};
use kunci_process::fair;

/// Renew a lease, so that it lasts its full duration again.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/renew", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    request_body = RenewRequest,
    responses(
        (status = 200, description = "Renewed.", body = RenewBody),
        (status = 409, description = "Not the caller's lease, or ended: `lease_ended` or `not_holder`."),
    )
))]
pub(super) async fn renew(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
    request: Request,
) -> Answer {
    let body: RenewRequest = context.json(request).await?;
    let renewed = body.read(resource).map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.renew(renewed, &from).await)
}

/// Release your own lease. In the same step the resource is granted to the first waiters that can have it.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/release", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    request_body = ReleaseRequest,
    responses(
        (status = 200, description = "Released, now or by an earlier call.", body = ReleaseBody),
        (status = 409, description = "Not the caller's lease, or ended otherwise: `lease_ended` or `not_holder`."),
    )
))]
pub(super) async fn release(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
    request: Request,
) -> Answer {
    let body: ReleaseRequest = context.json(request).await?;
    let asked = body.read().and_then(|asked| Ok(Change::Release(resource, asked, body.session()?)));
    change(&context, asked.map_err(|invalid| context.service.refuse(invalid))?, &from).await
}

/// Release your own lease: the same as `POST /locks/{resource}/release`.
#[cfg_attr(test, utoipa::path(
    delete, path = "/locks/{resource}", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    request_body = ReleaseRequest,
    responses(
        (status = 200, description = "Released, now or by an earlier call.", body = ReleaseBody),
        (status = 409, description = "Not the caller's lease, or ended otherwise: `lease_ended` or `not_holder`."),
    )
))]
pub(super) async fn delete(
    context: HandlerContext,
    resource: Resource,
    from: CallSource,
    request: Request,
) -> Answer {
    release(context, resource, from, request).await
}

/// Transfer your own lease to another owner, ahead of the queue.
///
/// The old lease ends, and a new one with another id and a larger token begins in the same step. The caller sends the response to
/// the new holder. Repeating the call with the same `requestId` returns the same grant.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/transfer", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    request_body = LeaseTransferRequest,
    responses(
        (status = 200, description = "The new lease.", body = GrantBody),
        (status = 409, description = "Refused: `lease_ended`, `not_holder`, `closed` or `request_id_reused`."),
    )
))]
pub(super) async fn transfer_lease(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
    request: Request,
) -> Answer {
    let drawn = request.extensions().get().and_then(PassedOn::request_id);
    let body: LeaseTransferRequest = context.json(request).await?;
    let mut asked = body.read(resource).map_err(|invalid| context.service.refuse(invalid))?;
    asked.request_id = asked.request_id.or(drawn);
    change(&context, Change::Transfer(asked), &from).await
}

/// Cancel a request: remove it from the queue, or make sure that it never enters it.
///
/// If the request was already granted, the response is that grant, and the caller releases it.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/cancel", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    request_body = CancelRequest,
    responses(
        (status = 200, description = "Cancelled; or, when `acquired` is true, the grant that came first, as an acquire answers it.", body = CancelAnswer),
        (status = 409, description = "The request was granted and is over: `lease_ended`; or belongs to another resource: `request_id_reused`."),
    )
))]
pub(super) async fn cancel(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
    request: Request,
) -> Answer {
    let body: CancelRequest = context.json(request).await?;
    let cancelled = body.read().map_err(|invalid| context.service.refuse(invalid))?;
    change(&context, Change::Cancel(resource, cancelled), &from).await
}

async fn change(context: &HandlerContext, change: Change, from: &CallSource) -> Answer {
    changed(&context.service, context.service.change(change, from).await)
}

/// Wait until a lease ends, by a forced release, a transfer or expiry.
///
/// While the lease is current, the request is held open for at most 20 s. Then the response is 200, and the holder calls again.
/// This call doesn't renew the lease.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/ended", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    request_body = EndedRequest,
    responses(
        (status = 200, description = "The lease is still current: call again.", body = StatusBody),
        (status = 409, description = "It has ended, or isn't the caller's: `lease_ended` or `not_holder`."),
    )
))]
pub(super) async fn ended(
    context: HandlerContext,
    Resource(resource): Resource,
    gone: PeerClosed,
    from: CallSource,
    request: Request,
) -> Answer {
    let body: EndedRequest = context.json(request).await?;
    let proof = body.read().map_err(|invalid| context.service.refuse(invalid))?;
    tokio::select! {
        biased;
        ended = context.service.until_ended(resource, proof, context.limits.hold, &from) => ok(ended),
        () = gone.0.cancelled() => Err(context.refuse(Problem::new(Code::Overloaded, "the client has gone away"))),
        () = context.waits_end() => {
            let detail = "this node is stopping: ask again, also at another node";
            Err(context.refuse(Problem::new(Code::Overloaded, detail)))
        }
    }
}

/// End another client's lease, as an operator, and wait until the lock has passed on.
#[cfg_attr(test, utoipa::path(
    post, path = "/locks/{resource}/force-release", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    request_body = ForceReleaseRequest,
    responses(
        (status = 200, description = "The lease is over, and the lock has passed on.", body = ForceReleaseBody),
        (status = 202, description = "The lease is forced, but its holder may still work after `waitTimeoutMs`: call again.", body = ForceReleaseBody),
        (status = 409, description = "Another lease or none is current: `not_holder`."),
    )
))]
pub(super) async fn force_release(
    context: HandlerContext,
    Resource(resource): Resource,
    gone: PeerClosed,
    from: CallSource,
    request: Request,
) -> Answer {
    let body: ForceReleaseRequest = context.json(request).await?;
    let forced = body.read().map_err(|invalid| context.service.refuse(invalid))?;
    let data = if body.deletes_data() { ForcedData::Deleted } else { ForcedData::Kept };
    let forcing = context.service.force_release(resource, forced, (body.mode(), data), &from).await?;
    passed_on(&context, forcing, &gone, &from).await
}

/// Read the status of a resource. A free resource has a status too.
#[cfg_attr(test, utoipa::path(
    get, path = "/locks/{resource}", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    responses((status = 200, description = "Its status.", body = StatusBody))
))]
pub(super) async fn status(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
) -> Answer {
    ok(context.service.status(resource, &from).await)
}

/// List the waiters of a resource, in order.
#[cfg_attr(test, utoipa::path(
    get, path = "/locks/{resource}/queue", tag = "locks",
    params(("resource" = String, Path, description = "The resource's name, percent-encoded.")),
    responses((status = 200, description = "Its waiters.", body = QueueBody))
))]
pub(super) async fn queue(context: HandlerContext, Resource(resource): Resource, from: CallSource) -> Answer {
    ok(context.service.queue(resource, &from).await)
}

/// List the events of a resource, as far back as events are kept.
#[cfg_attr(test, utoipa::path(
    get, path = "/locks/{resource}/history", tag = "locks",
    params(
        ("resource" = String, Path, description = "The resource's name, percent-encoded."),
        ("limit" = Option<u64>, Query, description = "Only this number of the newest events: 1 to 1,000. Without it: all."),
    ),
    responses((status = 200, description = "Its events, oldest first.", body = HistoryBody))
))]
pub(super) async fn history(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
    RawQuery(query): RawQuery,
) -> Answer {
    let read = parameters(query.as_deref(), ["limit"]);
    let [limit] = read.map_err(|invalid| context.service.refuse(invalid))?;
    let limit = limit.map(|text| page(Some(&text))).transpose();
    let limit = limit.map_err(|invalid| context.service.refuse(invalid))?;
    if let Some(limit) = limit {
        return ok(context.service.last_events(resource, limit, &from).await);
    }
    let turn = fair::turn(fair::LargeRequest::Read).await;
    let all = context.service.history(resource, &from).await;
    turn.run(|| ok(all)).await
}

/// List the resources that are held, in a lock-delay or waited for, in order of name.
#[cfg_attr(test, utoipa::path(
    get, path = "/locks", tag = "locks",
    params(
        ("prefix" = Option<String>, Query, description = "Only names that begin with this."),
        ("after" = Option<String>, Query, description = "Only names after this one: the `next` of the page before."),
        ("limit" = Option<u64>, Query, description = "The largest number of results: 1 to 1,000, default 100."),
    ),
    responses((status = 200, description = "One page.", body = ListBody))
))]
pub(super) async fn list(context: HandlerContext, from: CallSource, RawQuery(query): RawQuery) -> Answer {
    let read = parameters(query.as_deref(), ["prefix", "after", "limit"]);
    let [prefix, after, limit] = read.map_err(|invalid| context.service.refuse(invalid))?;
    let limit = page(limit.as_deref()).map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.list(prefix.as_deref().unwrap_or_default(), after.as_deref(), limit, &from).await)
}

/// List the resources with the longest queues, longest first.
#[cfg_attr(test, utoipa::path(
    get, path = "/hot", tag = "locks",
    params(("limit" = Option<u64>, Query, description = "The largest number of results: 1 to 1,000, default 100.")),
    responses((status = 200, description = "Those that are waited for.", body = ListBody))
))]
pub(super) async fn hot(context: HandlerContext, from: CallSource, RawQuery(query): RawQuery) -> Answer {
    let read = parameters(query.as_deref(), ["limit"]);
    let [limit] = read.map_err(|invalid| context.service.refuse(invalid))?;
    let limit = page(limit.as_deref()).map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.hot(limit, &from).await)
}

/// List the resources whose leases or lock-delays end soonest, soonest first.
///
/// A holder renews once a third of its lease's time has passed, so a lease that stays on this list has a late holder.
#[cfg_attr(test, utoipa::path(
    get, path = "/expiring", tag = "locks",
    params(("limit" = Option<u64>, Query, description = "The largest number of results: 1 to 1,000, default 100.")),
    responses((status = 200, description = "Those that end next.", body = ListBody))
))]
pub(super) async fn expiring(context: HandlerContext, from: CallSource, RawQuery(query): RawQuery) -> Answer {
    let read = parameters(query.as_deref(), ["limit"]);
    let [limit] = read.map_err(|invalid| context.service.refuse(invalid))?;
    let limit = page(limit.as_deref()).map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.expiring(limit, &from).await)
}
