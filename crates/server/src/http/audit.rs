//! The endpoints that read this node's audit log.
//!
//! One call reads a limited number of bytes, and only a few calls run at a time.

use super::answer::{Answer, ok};
use super::context::HandlerContext;
use crate::audit::{AuditCursor, AuditScan, NameIndex, ScanStart, Search, SearchFilter, time_ms};
use crate::http_format::query::{number, parameters};
use crate::service::{CallKind, CallSource, Refused, Stamped};
use axum::extract::RawQuery;
#[cfg(test)]
use kunci_api::wire::AuditScanBody;
use kunci_api::wire::{AuditBody, Code, Invalid, Problem, audit_kinds, parse_session_id};
use kunci_types::{CallerName, Owner, ResourceName, ResourceScope};
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// The default page size.
const PAGE_DEFAULT: u64 = 100;
/// The largest page size.
const PAGE_MAX: u64 = 1_000;
/// The most bytes that one call reads. Its answer tells where the next call goes on.
const SCAN_BYTES_MAX: u64 = 16 << 20;
/// How long a call that begins at the end of the log waits for the newest records. A broken disk leaves the older ones readable.
const FLUSHED_WITHIN: Duration = Duration::from_secs(1);
/// The largest number that JSON and JavaScript carry exactly.
const NUMBER_MAX: u64 = (1 << 53) - 1;

/// Search this node's audit log, newest records first.
///
/// One call reads at most 16 MiB, so it may return fewer records than requested, or none. `next` says where to continue.
#[cfg_attr(test, utoipa::path(
    get, path = "/audit", tag = "node",
    params(
        ("resource" = Option<String>, Query, description = "Only of this resource."),
        ("prefix" = Option<String>, Query, description = "Only of resources whose names begin like this."),
        ("owner" = Option<String>, Query, description = "Only of this owner."),
        ("caller" = Option<String>, Query, description = "Only of this authenticated caller."),
        ("address" = Option<String>, Query, description = "Only of clients at this IP address, without a port."),
        ("kind" = Option<String>, Query, description = "Only of these kinds, with commas between them."),
        ("token" = Option<u64>, Query, description = "Only of the lease with this fencing token."),
        ("sessionId" = Option<String>, Query, description = "Only of this session and its leases."),
        ("from" = Option<String>, Query, description = "Not before this wall time: RFC 3339, or milliseconds since 1970."),
        ("to" = Option<String>, Query, description = "Before this wall time."),
        ("before" = Option<String>, Query, description = "Go on where another answer said `next`."),
        ("limit" = Option<u64>, Query, description = "The largest number of results: 1 to 1,000, default 100."),
    ),
    responses(
        (status = 200, description = "The records. Gaps are among them, unless `kind` leaves them out.", body = AuditBody),
        (status = 404, description = "This node keeps no audit log: `not_found`."),
    )
))]
pub(super) async fn audit(context: HandlerContext, from: CallSource, RawQuery(query): RawQuery) -> Answer {
    let search = search(query.as_deref()).map_err(|invalid| context.service.refuse(invalid))?;
    let (scope, is_from_end) = (scope_of(&search.sought), search.before.is_none());
    let found =
        read_files(&context, &from, scope, is_from_end, move |directory, names| search.run(directory, names))
            .await?;
    let body = AuditBody {
        records: found.records,
        next: found.next.map(|next| next.to_string()),
        scanned_bytes: found.scanned_bytes,
        revision: context.service.revision(),
    };
    ok(Ok(Stamped { body, position: context.service.position() }))
}

/// Read this node's audit log from a cursor on, in either direction.
///
/// One call reads at most 4 MiB of one file, so it may return no record. Without a cursor, `next` is the end of the log.
#[cfg_attr(test, utoipa::path(
    get, path = "/audit/scan", tag = "node",
    params(
        ("resource" = Option<String>, Query, description = "Only of this resource."),
        ("prefix" = Option<String>, Query, description = "Only of resources whose names begin like this."),
        ("owner" = Option<String>, Query, description = "Only of this owner."),
        ("caller" = Option<String>, Query, description = "Only of this authenticated caller."),
        ("address" = Option<String>, Query, description = "Only of clients at this IP address, without a port."),
        ("kind" = Option<String>, Query, description = "Only of these kinds, with commas between them."),
        ("token" = Option<u64>, Query, description = "Only of the lease with this fencing token."),
        ("sessionId" = Option<String>, Query, description = "Only of this session and its leases."),
        ("from" = Option<String>, Query, description = "Not before this wall time: RFC 3339, or milliseconds since 1970."),
        ("to" = Option<String>, Query, description = "Before this wall time."),
        ("after" = Option<String>, Query, pattern = r"^[0-9]{1,19}\.[0-9]{1,19}$", description = "Scan forwards from this cursor; the log begins at `0.0`."),
        ("before" = Option<String>, Query, description = "Scan backwards from this cursor."),
        ("limit" = Option<u64>, Query, description = "The largest number of results: 1 to 1,000, default 100."),
    ),
    responses(
        (status = 200, description = "The records, and where to go on.", body = AuditScanBody),
        (status = 404, description = "This node keeps no audit log: `not_found`."),
    )
))]
pub(super) async fn scan_audit(
    context: HandlerContext,
    from: CallSource,
    RawQuery(query): RawQuery,
) -> Answer {
    let scan = scan(query.as_deref()).map_err(|invalid| context.service.refuse(invalid))?;
    let (scope, is_from_end) = (scope_of(&scan.sought), matches!(scan.start, ScanStart::End));
    let (mut body, _) =
        read_files(&context, &from, scope, is_from_end, move |directory, names| scan.run(directory, names))
            .await?;
    (body.node_id, body.revision) = (context.service.cluster_ids().node_id.get(), context.service.revision());
    ok(Ok(Stamped { body, position: context.service.position() }))
}

/// Checks the client's right, and calls `read` with the audit log's directory and index on a thread that may block.
/// A read from the end of the log has all that the node has applied before the call.
async fn read_files<T: Send + 'static>(
    context: &HandlerContext,
    from: &CallSource,
    scope: ResourceScope,
    is_from_end: bool,
    read: impl FnOnce(&Path, &NameIndex) -> io::Result<T> + Send + 'static,
) -> Result<T, Box<Refused>> {
    context.service.admit_here(from, CallKind::SearchAudit, scope)?;
    let Some(audit) = context.service.audit() else {
        let detail = "this node keeps no audit log: it was started with --audit=false";
        return Err(context.service.refuse(Problem::new(Code::NotFound, detail)));
    };
    if is_from_end {
        audit.flush(FLUSHED_WITHIN).await;
    }
    let overloaded = |detail: String| context.service.refuse(Problem::new(Code::Overloaded, detail));
    let place = context.searches.take(from.address);
    let place = place.map_err(|no_place| {
        overloaded(no_place.detail("searches in the audit log that this node does at a time"))
    })?;
    let (directory, names) = (audit.directory(), audit.names());
    let found = kunci_process::blocking(move || {
        let _place = place;
        read(&directory, &names)
    });
    found.await.map_err(|_| overloaded("this node is stopping".to_owned()))?.map_err(|error| {
        tracing::warn!(%error, "can't read the audit log");
        overloaded(format!("this node can't read its audit log: {error}"))
    })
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
    let names = [
        "resource",
        "prefix",
        "owner",
        "caller",
        "address",
        "kind",
        "token",
        "sessionId",
        "from",
        "to",
        "before",
        "limit",
    ];
    let [filters @ .., before, limit] = parameters(query, names)?;
    let before = before.map(|before| cursor("before", &before)).transpose()?;
    Ok(Search { sought: filter(filters)?, before, limit: page_size(limit)?, bytes_max: SCAN_BYTES_MAX })
}

fn scan(query: Option<&str>) -> Result<AuditScan, Invalid> {
    let names = [
        "resource",
        "prefix",
        "owner",
        "caller",
        "address",
        "kind",
        "token",
        "sessionId",
        "from",
        "to",
        "after",
        "before",
        "limit",
    ];
    let [filters @ .., after, before, limit] = parameters(query, names)?;
    let start = match (after, before) {
        (None, None) => ScanStart::End,
        (Some(after), None) => ScanStart::After(cursor("after", &after)?),
        (None, Some(before)) => ScanStart::Before(cursor("before", &before)?),
        (Some(_), Some(before)) => return Err(invalid("before", &before, "either `after` or `before`")),
    };
    Ok(AuditScan { sought: filter(filters)?, start, limit: page_size(limit)? })
}

fn cursor(field: &str, text: &str) -> Result<AuditCursor, Invalid> {
    AuditCursor::parse(text).ok_or_else(|| invalid(field, text, "what an answer called `next`"))
}

fn page_size(limit: Option<String>) -> Result<usize, Invalid> {
    let limit = limit.map_or(Ok(PAGE_DEFAULT), |text| number("limit", &text, 1, PAGE_MAX))?;
    Ok(usize::try_from(limit).unwrap_or(usize::MAX))
}

fn filter(
    [resource, prefix, owner, caller, address, kind, token, session, from, to]: [Option<String>; 10],
) -> Result<SearchFilter, Invalid> {
    let token = token.map(|text| number("token", &text, 1, NUMBER_MAX)).transpose()?;
    resource.as_deref().map(kunci_api::wire::listed_resource).transpose()?;
    if let Some(Err(fault)) = owner.as_deref().map(Owner::parse) {
        return Err(Invalid::Value { field: "owner".to_owned(), text: fault.to_string() });
    }
    if let Some(Err(fault)) = caller.as_deref().map(CallerName::parse) {
        return Err(Invalid::Value { field: "caller".to_owned(), text: fault.to_string() });
    }
    let kinds: Vec<String> =
        kind.map(|kinds| kinds.split(',').map(str::to_owned).collect()).unwrap_or_default();
    if let Some(other) = kinds.iter().find(|kind| !audit_kinds().contains(&kind.as_str())) {
        return Err(invalid("kind", other, &format!("one of {}", audit_kinds().join(", "))));
    }
    Ok(SearchFilter {
        resource,
        prefix,
        owner,
        caller,
        address: address.as_deref().map(ip_address).transpose()?,
        kinds,
        token,
        session: session.map(|text| parse_session_id("sessionId", &text)).transpose()?,
        from_ms: from.map(|text| time("from", &text)).transpose()?,
        to_ms: to.map(|text| time("to", &text)).transpose()?,
    })
}

fn ip_address(text: &str) -> Result<IpAddr, Invalid> {
    text.parse().map_err(|_| invalid("address", text, "an IP address without a port, such as 10.0.0.5"))
}

fn time(field: &str, text: &str) -> Result<u64, Invalid> {
    let ms = number(field, text, 0, NUMBER_MAX).ok().or_else(|| time_ms(text));
    ms.ok_or_else(|| invalid(field, text, "a time such as 2026-11-30T03:12:00Z, or milliseconds since 1970"))
}

fn invalid(field: &str, found: &str, expected: &str) -> Invalid {
    Invalid::Value { field: field.to_owned(), text: format!("found `{found}`, expected {expected}") }
}
