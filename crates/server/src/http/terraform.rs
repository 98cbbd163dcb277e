//! The lock of Terraform's and OpenTofu's http backend, at `/terraform/{resource}`.
//!
//! The lock is a lease that nobody renews; kunci doesn't store Terraform's state. OpenAPI can't describe the methods `LOCK` and `UNLOCK`,
//! so `docs/http.md` does.

use super::acquire::serve;
use super::answer::{Answer, answer, ok, passed_on};
use super::context::HandlerContext;
use super::input::{Resource, undeclared};
use crate::http_format::query::parameters;
use crate::http_format::request::PeerClosed;
use crate::http_format::terraform::TerraformCall;
use crate::service::{CallSource, ForcedData, Refused, Stamped};
use axum::extract::Request;
use axum::response::IntoResponse as _;
use http::header::ALLOW;
use http::{HeaderValue, StatusCode};
use jiff::SignedDuration;
use kunci_api::wire::{
    BEST_EFFORT, BEST_EFFORT_FIX, Code, ForceMode, Forced, Invalid, Problem, ReleaseBody, TerraformLock,
    TerraformUnlock, parse,
};
use kunci_types::{FencingToken, Reason, ResourceName, Ttl};

/// What events and the audit log say about a forced unlock.
const FORCE_REASON: &str = "terraform force-unlock";

/// The query parameters of the lock's URL. An unlock accepts them too, so that one URL serves for both.
struct LockParameters {
    /// Without it, the lock lasts until it is unlocked.
    ttl: Option<Ttl>,
    accepts_best_effort: bool,
}

/// Serves every method of the path.
pub(super) async fn terraform(
    context: HandlerContext,
    Resource(resource): Resource,
    gone: PeerClosed,
    from: CallSource,
    request: Request,
) -> Answer {
    let (parts, body) = request.into_parts();
    let Some(call) = TerraformCall::of(&parts.method) else {
        let detail =
            "kunci keeps Terraform's lock and not its state: name this as lock_address and unlock_address";
        let refusal = context.refuse(Problem::new(Code::MethodNotAllowed, detail));
        return Ok(([(ALLOW, HeaderValue::from_static("LOCK,UNLOCK,POST,DELETE"))], refusal).into_response());
    };
    let asked = LockParameters::read(parts.uri.query()).map_err(|invalid| context.refuse(invalid))?;
    let body = context.read(&parts, body, context.limits.body_bytes_max).await?;
    // The content type is required even without a body, since an unlock without a body ends a lease.
    if let Some(problem) = undeclared(&parts) {
        return Err(context.refuse(problem));
    }
    if call == TerraformCall::Unlock {
        let unlock = TerraformUnlock::read(&body).map_err(|invalid| context.refuse(invalid))?;
        return match unlock {
            TerraformUnlock::Own(own) => ok(context.service.release_request(resource, own, &from).await),
            TerraformUnlock::Force(token) => force(&context, resource, Some(token), &gone, &from).await,
            TerraformUnlock::ForceUnnamed => force(&context, resource, None, &gone, &from).await,
        };
    }
    let lock = parse(&body).and_then(|lock: TerraformLock| lock.read(resource.clone(), asked.ttl));
    let lock = lock.map_err(|invalid| context.refuse(invalid))?;
    // Terraform ignores the header by which a node says that it is best effort (may give a lock two holders). So the user has to
    // accept that in the URL.
    let refusal = if context.best_effort_mode().is_some() && !asked.accepts_best_effort {
        let detail = format!("{BEST_EFFORT}; {BEST_EFFORT_FIX} bestEffort=true in the lock's address");
        context.refuse(Problem::new(Code::BestEffort, detail))
    } else {
        match serve(&context, context.service.acquire_without_renewals(lock), &gone, &from).await {
            Ok(granted) => return Ok(granted),
            Err(refusal) => refusal,
        }
    };
    not_locked(&context, resource, refusal.into_refused(), &from).await
}

/// Returns a conflict as Terraform's lock info, which is the only body that the clients show to their user.
async fn not_locked(
    context: &HandlerContext,
    resource: ResourceName,
    refused: Refused,
    from: &CallSource,
) -> Answer {
    if refused.problem.status != StatusCode::CONFLICT.as_u16() {
        return Err(Box::new(refused).into());
    }
    let Refused { problem, position } = refused;
    let status = match problem.code {
        Code::Held => context.service.status_if_allowed(resource.clone(), from).await,
        _ => None,
    };
    let body = TerraformLock::refusal(&resource, &problem, status.as_ref());
    let status = if body.is_worth_waiting() { StatusCode::LOCKED } else { StatusCode::CONFLICT };
    let mut response = answer(status, Ok(Stamped { body, position }))?;
    response.extensions_mut().insert(problem.code);
    Ok(response)
}

/// Ends the lease that has this token. Without a token it ends only one that Terraform took: others are renewed by a living
/// holder, or end by themselves. A free resource is a success, because the clients repeat a call whose answer was lost.
async fn force(
    context: &HandlerContext,
    resource: ResourceName,
    named: Option<FencingToken>,
    gone: &PeerClosed,
    from: &CallSource,
) -> Answer {
    let Stamped { body: (status, awaited), position } =
        context.service.status_to_force(resource.clone(), from).await?;
    let held = status.fencing_token.and_then(|token| FencingToken::presented(token).ok());
    let Some(current) = held.or(awaited) else {
        let body = ReleaseBody { released: true, already: true, revision: Some(context.service.revision()) };
        return ok(Ok(Stamped { body, position }));
    };
    if named.is_none() && held.is_some() && !TerraformLock::is_holder(&status) {
        let detail = "the holder isn't Terraform, and the call names no lease: use `kunci force-release`";
        return Err(context.refuse(Problem::new(Code::NotHolder, detail)));
    }
    let forced = Forced { token: named.unwrap_or(current), reason: Reason::from_log(FORCE_REASON) };
    let how = (ForceMode::AfterHolder { wait_timeout_ms: None }, ForcedData::Kept);
    passed_on(context, context.service.force_release(resource, forced, how, from).await?, gone, from).await
}

impl LockParameters {
    fn read(query: Option<&str>) -> Result<Self, Invalid> {
        let invalid =
            |field: &str, text: &str| Invalid::Value { field: field.to_owned(), text: text.to_owned() };
        let [ttl, best_effort] = parameters(query, ["ttl", "bestEffort"])?;
        let read_ttl = |text: &str| {
            duration_ms(text)
                .ok_or_else(|| invalid("ttl", "expected a number and a unit, such as 30m or 1h30m"))
        };
        let ttl = ttl.as_deref().map(read_ttl).transpose()?.map(Ttl::from_ms);
        let accepts_best_effort = match best_effort.as_deref() {
            None | Some("false") => false,
            Some("true") => true,
            Some(_) => return Err(invalid("bestEffort", "expected true or false")),
        };
        Ok(Self { ttl, accepts_best_effort })
    }
}

fn duration_ms(text: &str) -> Option<u64> {
    u64::try_from(text.parse::<SignedDuration>().ok()?.as_millis()).ok()
}
