//! The endpoints for access control and for browser sessions.

use super::answer::{Answer, ok, passed_on};
use super::context::HandlerContext;
use super::credentials::SESSION_COOKIE;
use crate::http_format::query::{decode, parameters};
use crate::http_format::request::PeerClosed;
use crate::service::{CallSource, Stamped};
use axum::extract::{RawQuery, Request};
use axum::response::IntoResponse as _;
use http::header::SET_COOKIE;
use http::{HeaderValue, Uri};
#[cfg(test)]
use kunci_api::wire::{AccessBody, AccessChangeBody, AccessCheckBody, WhoAmIBody};
use kunci_api::wire::{
    AccessToken, AccessTokenRequest, ApplyRequest, CallerRequest, Code, ForceMode, Invalid, ModeRequest,
    Problem, RoleRequest, access_right, access_scope, access_token_id, caller_name, role_name,
};
use kunci_core::command::AccessChange;
use kunci_process::fair;

/// How long a browser keeps the cookie, in seconds: as long as the session is valid.
const COOKIE_SECONDS: u32 = 12 * 60 * 60;

/// Read the access mode, callers, roles and access tokens.
#[cfg_attr(test, utoipa::path(
    get, path = "/access", tag = "access",
    responses(
        (status = 200, description = "The mode, callers, roles, and access tokens without their secrets.", body = AccessBody),
    )
))]
pub(super) async fn access(context: HandlerContext, from: CallSource) -> Answer {
    let turn = fair::turn(fair::LargeRequest::Read).await;
    let access = context.service.access(&from, &turn).await;
    turn.run(|| ok(access)).await
}

/// Set the access mode, which says whether clients have to authenticate.
#[cfg_attr(test, utoipa::path(
    put, path = "/access/mode", tag = "access",
    request_body = ModeRequest,
    responses(
        (status = 200, description = "In force.", body = AccessChangeBody),
        (status = 409, description = "Nobody could change access any more: `last_admin`."),
    )
))]
pub(super) async fn put_mode(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let body: ModeRequest = context.json(request).await?;
    let changes = vec![AccessChange::SetMode(body.mode.into())];
    ok(context.service.change_access(None, changes, &from).await)
}

/// Change roles, callers and the policy: all of them, or none.
///
/// One call has at most 1 MiB, and changes at most 5,000 roles, callers, identities and access tokens.
#[cfg_attr(test, utoipa::path(
    post, path = "/access/apply", tag = "access",
    request_body = ApplyRequest,
    responses(
        (status = 200, description = "In force, or with `dryRun`, possible.", body = AccessChangeBody),
        (status = 409, description = "`access_changed`, `policy_changed`, or `last_admin` if the sender would be locked out."),
        (status = 422, description = "The limits can't work together: `out_of_policy`."),
    )
))]
pub(super) async fn apply(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let (body, turn): (ApplyRequest, _) = context.large_json(request, fair::LargeRequest::Write).await?;
    ok(context.service.apply(&body, &from, &turn).await)
}

/// Create or replace a caller.
#[cfg_attr(test, utoipa::path(
    put, path = "/access/callers/{caller}", tag = "access",
    params(("caller" = String, Path, description = "The caller's name, percent-encoded: 1 to 128 bytes decoded.")),
    request_body = CallerRequest,
    responses(
        (status = 200, description = "In force.", body = AccessChangeBody),
        (status = 409, description = "`access_changed` or `last_admin`."),
    )
))]
pub(super) async fn put_caller(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    // DELETE on this path takes a query parameter, so the router doesn't refuse parameters here.
    parameters(request.uri().query(), []).map_err(|invalid| context.refuse(invalid))?;
    let caller = named(request.uri()).and_then(|name| caller_name(&name));
    let caller = caller.map_err(|invalid| context.refuse(invalid))?;
    let body: CallerRequest = context.json(request).await?;
    let (replaces, record) = body.read().map_err(|invalid| context.refuse(invalid))?;
    let changes = vec![AccessChange::PutCaller { caller, record }];
    ok(context.service.change_access(replaces, changes, &from).await)
}

/// Remove a caller and its access tokens.
#[cfg_attr(test, utoipa::path(
    delete, path = "/access/callers/{caller}", tag = "access",
    params(
        ("caller" = String, Path, description = "The caller's name, percent-encoded."),
        ("endLeases" = Option<bool>, Query, description = "`true` ends its leases by force. Without it they go on until they are released or expire."),
        ("now" = Option<bool>, Query, description = "`true` passes the locks of those leases on at once. It is for holders that are known to be dead."),
        ("waitTimeoutMs" = Option<u64>, Query, description = "How long the call waits for those locks to pass on, in ms. Without it there is no limit."),
    ),
    responses(
        (status = 200, description = "There is no such caller.", body = AccessChangeBody),
        (status = 202, description = "The caller is removed, but its holders may still work after `waitTimeoutMs`: call again.", body = AccessChangeBody),
        (status = 409, description = "Nobody could change access any more: `last_admin`."),
    )
))]
pub(super) async fn delete_caller(
    context: HandlerContext,
    gone: PeerClosed,
    from: CallSource,
    uri: Uri,
    RawQuery(query): RawQuery,
) -> Answer {
    let read = || {
        let [end_leases, now, wait] = parameters(query.as_deref(), ["endLeases", "now", "waitTimeoutMs"])?;
        let wrong = |field: &str, found: &str, expected: &str| Invalid::Value {
            field: field.to_owned(),
            text: format!("found `{found}`, expected {expected}"),
        };
        let flag = |field, value: Option<String>| {
            value.map_or(Ok(false), |text| text.parse().map_err(|_| wrong(field, &text, "true or false")))
        };
        let wait = wait.map(|text| text.parse().map_err(|_| wrong("waitTimeoutMs", &text, "a whole number")));
        let mode = ForceMode::of(flag("now", now)?, wait.transpose()?);
        Ok((caller_name(&named(&uri)?)?, flag("endLeases", end_leases)?.then_some(mode)))
    };
    let (caller, end_leases) = read().map_err(|invalid: Invalid| context.refuse(invalid))?;
    passed_on(&context, context.service.remove_caller(caller, end_leases, &from).await?, &gone, &from).await
}

/// Create a role, or replace its rules.
#[cfg_attr(test, utoipa::path(
    put, path = "/access/roles/{role}", tag = "access",
    params(("role" = String, Path, description = "The role's name, percent-encoded: 1 to 128 bytes decoded.")),
    request_body = RoleRequest,
    responses(
        (status = 200, description = "In force. `warnings` names prefixes that cover more than may be meant.", body = AccessChangeBody),
        (status = 409, description = "`access_changed` or `last_admin`."),
    )
))]
pub(super) async fn put_role(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let role = named(request.uri()).and_then(|name| role_name(&name));
    let role = role.map_err(|invalid| context.refuse(invalid))?;
    let body: RoleRequest = context.json(request).await?;
    let (replaces, rules) = body.read().map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.change_access(replaces, vec![AccessChange::PutRole { role, rules }], &from).await)
}

/// Remove a role that no caller has.
#[cfg_attr(test, utoipa::path(
    delete, path = "/access/roles/{role}", tag = "access",
    params(("role" = String, Path, description = "The role's name, percent-encoded.")),
    responses((status = 200, description = "There is no such role.", body = AccessChangeBody))
))]
pub(super) async fn delete_role(context: HandlerContext, from: CallSource, uri: Uri) -> Answer {
    let role = named(&uri).and_then(|name| role_name(&name)).map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.change_access(None, vec![AccessChange::RemoveRole { role }], &from).await)
}

/// Register an access token that the client has generated.
///
/// The request contains only the hash of the token. The cluster sees the token itself only when it is used. Repeating the call
/// with the same id changes only the token's expiry and note.
#[cfg_attr(test, utoipa::path(
    put, path = "/access/tokens/{id}", tag = "access",
    params(("id" = String, Path, description = "The 16 hexadecimal digits in the token's text.")),
    request_body = AccessTokenRequest,
    responses((status = 200, description = "In force.", body = AccessChangeBody))
))]
pub(super) async fn put_token(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let id = named(request.uri()).and_then(|id| access_token_id(&id));
    let id = id.map_err(|invalid| context.refuse(invalid))?;
    let body: AccessTokenRequest = context.json(request).await?;
    let token = body.read().map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.put_access_token(id, token, &from).await)
}

/// Revoke an access token. Connections and waiting requests that depend on it end within a second.
#[cfg_attr(test, utoipa::path(
    delete, path = "/access/tokens/{id}", tag = "access",
    params(("id" = String, Path, description = "The 16 hexadecimal digits in the token's text.")),
    responses(
        (status = 200, description = "There is no such access token.", body = AccessChangeBody),
        (status = 409, description = "Nobody could change access any more: `last_admin`."),
    )
))]
pub(super) async fn delete_token(context: HandlerContext, from: CallSource, uri: Uri) -> Answer {
    let id = named(&uri).and_then(|id| access_token_id(&id)).map_err(|invalid| context.refuse(invalid))?;
    ok(context.service.change_access(None, vec![AccessChange::RemoveToken { id }], &from).await)
}

/// Check whether a caller has a right, and by which rule. Every caller may ask about itself.
#[cfg_attr(test, utoipa::path(
    get, path = "/access/check", tag = "access",
    params(
        ("caller" = String, Query, description = "The caller."),
        ("right" = String, Query, description = "`lock`, `read`, `force`, `audit`, `policy`, `access`, `cluster`, `monitor` or `backup`."),
        ("resource" = Option<String>, Query, description = "For this resource."),
        ("prefix" = Option<String>, Query, description = "Or for all whose names begin with this. Without either: for everything."),
    ),
    responses((status = 200, description = "Whether it may.", body = AccessCheckBody))
))]
pub(super) async fn check(context: HandlerContext, from: CallSource, RawQuery(query): RawQuery) -> Answer {
    let read = || {
        let [caller, right, resource, prefix] =
            parameters(query.as_deref(), ["caller", "right", "resource", "prefix"])?;
        let prefix = prefix.or_else(|| resource.is_none().then(String::new));
        let scope = access_scope(prefix.as_deref(), resource.as_deref())?;
        Ok((caller_name(&caller.unwrap_or_default())?, access_right(&right.unwrap_or_default())?, scope))
    };
    let (caller, right, scope) = read().map_err(|invalid: Invalid| context.refuse(invalid))?;
    ok(context.service.check_access(&caller, right, &scope, &from).await)
}

/// Show which caller the client is, and what it may do.
#[cfg_attr(test, utoipa::path(
    get, path = "/whoami", tag = "access",
    responses((status = 200, description = "The caller that its credentials prove.", body = WhoAmIBody))
))]
pub(super) async fn who_am_i(context: HandlerContext, from: CallSource) -> Answer {
    ok(context.service.who_am_i(&from).await)
}

/// Start a browser session, which lasts 12 hours and is kept in a cookie that scripts can't read.
///
/// Send the access token in `Authorization`, as with every other call. `POST /logout` ends the session.
#[cfg_attr(test, utoipa::path(
    post, path = "/login", tag = "access",
    responses((status = 200, description = "The session is in the cookie `__Host-kunci`.", body = AccessChangeBody))
))]
pub(super) async fn login(context: HandlerContext, from: CallSource) -> Answer {
    let mut random = [0; 40];
    if kunci_process::fill_random(&mut random).is_err() {
        return Err(context
            .refuse(Problem::new(Code::Overloaded, "this node has no randomness for a session right now")));
    }
    let session = AccessToken::new(&random);
    let Stamped { body, position } =
        context.service.begin_session(session.id(), session.hash(), &from).await?;
    let answer = ok(Ok(Stamped { body, position }))?;
    Ok(([(SET_COOKIE, cookie(session.reveal()))], answer).into_response())
}

/// End the session of a browser.
///
/// The cookie is removed whatever the status is. After a 503 the node goes on trying to end the session.
#[cfg_attr(test, utoipa::path(
    post, path = "/logout", tag = "access",
    responses((status = 200, description = "The session is over, and its cookie is gone.", body = AccessChangeBody))
))]
pub(super) async fn logout(context: HandlerContext, from: CallSource) -> Answer {
    ok(context.service.end_session(&from).await)
}

fn cookie(value: &str) -> HeaderValue {
    let text = format!(
        "{SESSION_COOKIE}={value}; Path=/; Max-Age={COOKIE_SECONDS}; Secure; HttpOnly; SameSite=Strict"
    );
    // An access token has only letters, digits, `-` and `_`, so the text is a valid header value.
    let mut value = HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static(""));
    value.set_sensitive(true);
    value
}

/// The name in the path: its third segment, percent-encoded.
fn named(uri: &Uri) -> Result<String, Invalid> {
    decode("path", uri.path().split('/').nth(3).unwrap_or_default())
}
