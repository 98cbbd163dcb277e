//! `GET /audit`: this node's audit records, newest first.
//!
//! One call reads a limited number of bytes, and only a few calls run at a time.

use super::answer::{Answer, ok};
use super::context::HandlerContext;
use crate::audit::{Search, SearchFilter, time_ms};
use crate::http_format::query::{number, parameters};
use crate::service::{CallKind, CallSource, Stamped};
use axum::extract::RawQuery;
use kunci_api::{AnyAuditBody, Code, Invalid, Problem, audit_kinds, parse_session_id};
use kunci_types::{Owner, ResourceName, ResourceScope};

/// The default page size.
const PAGE_DEFAULT: u64 = 100;
/// The largest page size.
const PAGE_MAX: u64 = 1_000;
/// The most bytes that one call reads. Its answer tells where the next call goes on.
const SCAN_BYTES_MAX: u64 = 16 << 20;
/// The largest number that JSON and JavaScript carry exactly.
const NUMBER_MAX: u64 = (1 << 53) - 1;

/// Search this node's audit log, newest records first.
///
/// One call scans at most 16 MiB, so it may return fewer records than requested, or none. `next` says where to continue.
#[cfg_attr(test, utoipa::path(
    get, path = "/audit", tag = "node",
    params(
        ("resource" = Option<String>, Query, description = "Only of this resource."),
        ("prefix" = Option<String>, Query, description = "Only of resources whose names begin like this."),
        ("owner" = Option<String>, Query, description = "Only of this owner."),
        ("kind" = Option<String>, Query, description = "Only of these kinds, with commas between them."),
        ("token" = Option<u64>, Query, description = "Only of the lease with this fencing token."),
        ("sessionId" = Option<String>, Query, description = "Only of this session and its leases."),
        ("from" = Option<String>, Query, description = "Not before this wall time: RFC 3339, or milliseconds since 1970."),
        ("to" = Option<String>, Query, description = "Before this wall time."),
        ("before" = Option<String>, Query, description = "Go on where another answer said `next`."),
        ("limit" = Option<u64>, Query, description = "The largest number of results: 1 to 1,000, default 100."),
    ),
    responses(
        (status = 200, description = "The records; gaps are always among them.", body = AnyAuditBody),
        (status = 404, description = "This node keeps no audit log: `not_found`."),
    )
))]
pub(super) async fn audit(context: HandlerContext, from: CallSource, RawQuery(query): RawQuery) -> Answer {
    let search = search(query.as_deref()).map_err(|invalid| context.service.refuse(invalid))?;
    context.service.admit_here(&from, CallKind::SearchAudit, scope_of(&search.sought))?;
    let Some(audit) = context.service.audit() else {
        let detail = "this node keeps no audit log: it was started with --audit=false";
        return Err(context.service.refuse(Problem::new(Code::NotFound, detail)).into());
    };
    let place = context.searches.take(from.address).map_err(|no_place| {
        let detail = no_place.detail("searches in the audit log that this node does at a time");
        context.service.refuse(Problem::new(Code::Overloaded, detail))
    })?;
    let directory = audit.directory();
    let found = kunci_process::blocking(move || {
        let _place = place;
        search.run(&directory)
    });
    match found.await {
        Ok(Ok(found)) => {
            let body = AnyAuditBody {
                records: found.records,
                next: found.next,
                scanned_bytes: found.scanned_bytes,
                revision: context.service.revision(),
            };
            ok(Ok(Stamped { body, position: context.service.position() }))
        }
        Ok(Err(error)) => {
            tracing::warn!(%error, "can't read the audit log");
            let detail = format!("this node can't read its audit log: {error}");
            Err(context.service.refuse(Problem::new(Code::Overloaded, detail)).into())
        }
        // The node is stopping.
        Err(_) => Err(context.service.refuse(Problem::new(Code::Overloaded, "this node is stopping")).into()),
    }
}

/// The resources that a search can return records about.
fn scope_of(sought: &SearchFilter) -> ResourceScope {
    match (&sought.resource, &sought.prefix) {
        (Some(resource), _) => ResourceScope::Resource(ResourceName::from_log(resource)),
        (None, Some(prefix)) => ResourceScope::Prefix(prefix.as_str().into()),
        (None, None) => ResourceScope::everything(),
    }
}

fn search(query: Option<&str>) -> Result<Search, Invalid> {
    let names =
        ["resource", "prefix", "owner", "kind", "token", "sessionId", "from", "to", "before", "limit"];
    let [resource, prefix, owner, kind, token, session, from, to, before, limit] = parameters(query, names)?;
    let token = token.map(|text| number("token", &text, 1, NUMBER_MAX)).transpose()?;
    let limit = limit.map_or(Ok(PAGE_DEFAULT), |text| number("limit", &text, 1, PAGE_MAX))?;
    resource.as_deref().map(kunci_api::resource).transpose()?;
    if let Some(Err(fault)) = owner.as_deref().map(Owner::parse) {
        return Err(Invalid::Value { field: "owner".to_owned(), text: fault.to_string() });
    }
    let kinds: Vec<String> =
        kind.map(|kinds| kinds.split(',').map(str::to_owned).collect()).unwrap_or_default();
    if let Some(other) = kinds.iter().find(|kind| !audit_kinds().contains(&kind.as_str())) {
        return Err(invalid("kind", other, &format!("one of {}", audit_kinds().join(", "))));
    }
    let sought = SearchFilter {
        resource,
        prefix,
        owner,
        kinds,
        token,
        session: session.map(|text| parse_session_id("sessionId", &text)).transpose()?,
        from_ms: from.map(|text| time("from", &text)).transpose()?,
        to_ms: to.map(|text| time("to", &text)).transpose()?,
    };
    if let Some(before) = &before
        && !Search::is_place(before)
    {
        return Err(invalid("before", before, "what an answer called `next`"));
    }
    Ok(Search {
        sought,
        before,
        limit: usize::try_from(limit).unwrap_or(usize::MAX),
        bytes_max: SCAN_BYTES_MAX,
    })
}

fn time(field: &str, text: &str) -> Result<u64, Invalid> {
    let ms = number(field, text, 0, NUMBER_MAX).ok().or_else(|| time_ms(text));
    ms.ok_or_else(|| invalid(field, text, "a time such as 2026-11-30T03:12:00Z, or milliseconds since 1970"))
}

fn invalid(field: &str, found: &str, expected: &str) -> Invalid {
    Invalid::Value { field: field.to_owned(), text: format!("found `{found}`, expected {expected}") }
}
