//! The endpoints for sessions, which keep many leases with one request.

use super::answer::{Answer, ok, passed_on};
use super::context::HandlerContext;
use crate::http_format::query::page;
use crate::http_format::query::{decode, number, parameters};
use crate::http_format::request::PeerClosed;
use crate::service::CallSource;
use axum::extract::{RawQuery, Request};
use http::Uri;
use kunci_api::wire::{
    BeginSessionRequest, EndGuardedRequest, ForceEndRequest, Invalid, OwnSessionRequest, SessionRequest,
    SessionTokensRequest, parse_session_id, resource,
};
#[cfg(test)]
use kunci_api::wire::{
    GuardEndedBody, KeptBody, SessionEndedBody, SessionStatusBody, SessionTokensBody, SessionsBody,
};
use kunci_types::{FencingToken, Revision, SessionId};
use serde::de::DeserializeOwned;

/// Begin a session. An acquire may then name it in place of a duration.
#[cfg_attr(test, utoipa::path(
    post, path = "/sessions", tag = "sessions",
    request_body = BeginSessionRequest,
    responses(
        (status = 200, description = "Begun, now or by an earlier call with this secret.", body = KeptBody),
        (status = 409, description = "The session with this secret has ended: `lease_ended`."),
    )
))]
pub(super) async fn begin_session(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    serve(&context, &from, request, |body: BeginSessionRequest, _| body.read()).await
}

/// Keep your own session, so that it and all its leases last its full duration again.
#[cfg_attr(test, utoipa::path(
    post, path = "/sessions/{sessionId}/keep", tag = "sessions",
    params(("sessionId" = String, Path, description = "The session's id.")),
    request_body = OwnSessionRequest,
    responses(
        (status = 200, description = "Kept.", body = KeptBody),
        (status = 409, description = "Not the caller's session, or ended: `not_holder` or `lease_ended`."),
    )
))]
pub(super) async fn keep_session(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    serve(&context, &from, request, |body: OwnSessionRequest, uri| {
        body.read(named(uri)?).map(SessionRequest::Keep)
    })
    .await
}

/// List the tokens of your own session's leases.
#[cfg_attr(test, utoipa::path(
    post, path = "/sessions/{sessionId}/leases", tag = "sessions",
    params(("sessionId" = String, Path, description = "The session's id.")),
    request_body = SessionTokensRequest,
    responses(
        (status = 200, description = "One page.", body = SessionTokensBody),
        (status = 409, description = "Not the caller's session, or ended: `not_holder` or `lease_ended`."),
    )
))]
pub(super) async fn session_tokens(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    serve(&context, &from, request, |body: SessionTokensRequest, uri| body.read(named(uri)?)).await
}

/// End your own session. Its leases are released, and its waiters are cancelled.
#[cfg_attr(test, utoipa::path(
    post, path = "/sessions/{sessionId}/end", tag = "sessions",
    params(("sessionId" = String, Path, description = "The session's id.")),
    request_body = OwnSessionRequest,
    responses(
        (status = 200, description = "Ended, now or by an earlier call.", body = SessionEndedBody),
        (status = 409, description = "Not the caller's session, or ended otherwise: `not_holder` or `lease_ended`. Or it has ended, but a lease in another cell may remain: `change_in_progress`."),
    )
))]
pub(super) async fn end_session(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    serve(&context, &from, request, |body: OwnSessionRequest, uri| {
        body.read(named(uri)?).map(SessionRequest::End)
    })
    .await
}

/// End the sessions that were begun with a guard. Call this only when all their processes have exited.
#[cfg_attr(test, utoipa::path(
    post, path = "/guards/end", tag = "sessions",
    request_body = EndGuardedRequest,
    responses((status = 200, description = "No such session is left.", body = GuardEndedBody))
))]
pub(super) async fn end_guarded(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    serve(&context, &from, request, |body: EndGuardedRequest, _| body.read()).await
}

/// End another client's session and all its leases, as an operator, and wait until its locks have passed on.
#[cfg_attr(test, utoipa::path(
    post, path = "/sessions/{sessionId}/force-end", tag = "sessions",
    params(("sessionId" = String, Path, description = "The session's id.")),
    request_body = ForceEndRequest,
    responses(
        (status = 200, description = "The session is over, and its locks have passed on.", body = SessionEndedBody),
        (status = 202, description = "The session is over, but its holder may still work after `waitTimeoutMs`: call again.", body = SessionEndedBody),
        (status = 409, description = "There is no such session, or it is ending: `not_holder` or `lease_ended`. Or it has ended, but a lease in another cell may remain: `change_in_progress`."),
    )
))]
pub(super) async fn force_end(
    context: HandlerContext,
    gone: PeerClosed,
    from: CallSource,
    request: Request,
) -> Answer {
    let id = named(request.uri()).map_err(|invalid| context.service.refuse(invalid))?;
    let body: ForceEndRequest = context.json(request).await?;
    let reason = body.read().map_err(|invalid| context.service.refuse(invalid))?;
    let forcing = context.service.force_end(id, reason, body.mode(), &from).await?;
    passed_on(&context, forcing, &gone, &from).await
}

/// List the sessions, in order of id. Those of etcd clients aren't among them.
#[cfg_attr(test, utoipa::path(
    get, path = "/sessions", tag = "sessions",
    params(
        ("resource" = Option<String>, Query, description = "Only sessions with a lease on this resource."),
        ("after" = Option<String>, Query, description = "`next` of the previous page."),
        ("limit" = Option<u64>, Query, description = "1 to 1,000; default 100."),
    ),
    responses((status = 200, description = "One page.", body = SessionsBody))
))]
pub(super) async fn sessions(context: HandlerContext, RawQuery(query): RawQuery, from: CallSource) -> Answer {
    let asked =
        parameters(query.as_deref(), ["resource", "after", "limit"]).and_then(|[name, after, limit]| {
            let after = after.map(|after| parse_session_id("after", &after)).transpose()?;
            Ok((name.as_deref().map(resource).transpose()?, after, page(limit.as_deref())?))
        });
    let (resource, after, limit) = asked.map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.sessions(resource, after, limit, &from).await)
}

/// Read a session, with its leases.
#[cfg_attr(test, utoipa::path(
    get, path = "/sessions/{sessionId}", tag = "sessions",
    params(
        ("sessionId" = String, Path, description = "The session's id."),
        ("after" = Option<u64>, Query, description = "`next` of the previous page."),
        ("limit" = Option<u64>, Query, description = "1 to 1,000; default 100."),
    ),
    responses(
        (status = 200, description = "The session, with one page of its leases.", body = SessionStatusBody),
        (status = 409, description = "There is no such session: `not_holder`."),
    )
))]
pub(super) async fn session_status(context: HandlerContext, uri: Uri, from: CallSource) -> Answer {
    let asked = parameters(uri.query(), ["after", "limit"]).and_then(|[after, limit]| {
        let after = after.map(|after| number("after", &after, 0, Revision::MAX.get())).transpose()?;
        Ok((
            named(&uri)?,
            after.and_then(|after| FencingToken::presented(after).ok()),
            page(limit.as_deref())?,
        ))
    });
    let (id, after, limit) = asked.map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.session_status(id, after, limit, &from).await)
}

async fn serve<B: DeserializeOwned>(
    context: &HandlerContext,
    from: &CallSource,
    request: Request,
    read: impl FnOnce(B, &Uri) -> Result<SessionRequest, Invalid>,
) -> Answer {
    let uri = request.uri().clone();
    let asked =
        read(context.json(request).await?, &uri).map_err(|invalid| context.service.refuse(invalid))?;
    ok(context.service.session_request(asked, from).await)
}

/// The id in the path: its second segment.
fn named(uri: &Uri) -> Result<SessionId, Invalid> {
    parse_session_id("sessionId", &decode("sessionId", uri.path().split('/').nth(2).unwrap_or_default())?)
}
