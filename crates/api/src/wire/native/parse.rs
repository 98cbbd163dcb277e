//! Parses a request line.
//!
//! Every error names the field at fault. Percent-decoding allocates only for a field that is encoded.

use super::client_line::ClientLine;
use super::coding::from_base64;
use super::fault::{BadLine, LineFault};
use super::fields::{AnyOp, LineFields, ms, owner, split, take_tag, text, ttl_or_default, whole};
use super::parse_session::{named_proof, session_request};
use super::request::{Acquire, Hello, Line, Op, Request, Secret, Subject, WaitFor};
use super::session_op::SessionOp;
use super::{LINE_BYTES_MAX, request_bytes_max};
use crate::wire::acquire::{job_field, locks_field};
use crate::wire::lease_id::parse_lease_id;
use crate::wire::mode::lock_mode;
use crate::wire::request::Proof;
use crate::wire::session::{SessionProof, TTL_BESIDE_SESSION};
use crate::wire::transfer::TransferArguments;
use kunci_types::{
    CallerName, CloseFor, FencingToken, InvalidText, JobFields, JobOptions, LeaseId, LockDelay, LockMode,
    LockSet, Metadata, Permits, Reason, RequestId, ResourceName, Ttl,
};

impl Line {
    /// Parses a line that is passed without its `\n`. A `\r` at its end is ignored.
    ///
    /// # Errors
    /// [`BadLine`] if the line is too long, empty, not UTF-8, or has a missing or malformed field. It holds the
    /// fault, and the parts that the response echoes.
    pub fn parse(bytes: &[u8]) -> Result<Self, BadLine> {
        match ClientLine::parse(bytes)? {
            ClientLine::Lock(line, None, None) => Ok(line),
            ClientLine::Lock(Self { request, tag }, ..) => {
                let subject = request.subject();
                Err(BadLine { why: LineFault::Unknown { op: subject.op }, subject: Some(subject), tag })
            }
            ClientLine::Session(_, tag) => Err(BadLine { subject: None, tag, why: LineFault::UnknownOp }),
        }
    }
}

impl ClientLine {
    /// Parses a line that is passed without its `\n`.
    ///
    /// # Errors
    /// As [`Line::parse`]. The fault of a line about a session has no subject.
    pub fn parse(bytes: &[u8]) -> Result<Self, BadLine> {
        let bytes = bytes.strip_suffix(b"\r").unwrap_or(bytes);
        let at_fault = |why| BadLine { subject: None, tag: None, why };
        if bytes.len() > LINE_BYTES_MAX && bytes.len() > request_bytes_max(bytes) {
            return Err(at_fault(LineFault::TooLong));
        }
        if bytes.is_empty() {
            return Err(at_fault(LineFault::Empty));
        }
        let line = str::from_utf8(bytes).map_err(|_| at_fault(LineFault::NotUtf8))?;
        let (line, tag) = take_tag(line).map_err(at_fault)?;
        let at_fault = |why| BadLine { subject: None, tag, why };
        let (letter, rest) = split(line);
        let Some(op) = Op::from_letter(letter) else {
            let unknown = || at_fault(if is_http(line) { LineFault::Http } else { LineFault::UnknownOp });
            let op = SessionOp::from_letter(letter).ok_or_else(unknown)?;
            let request = session_request(op, LineFields::new(AnyOp::Session(op), rest)).map_err(at_fault)?;
            return Ok(Self::Session(request, tag));
        };
        let mut fields = LineFields::new(AnyOp::Lock(op), rest);
        let key =
            if op.has_key() { Some(fields.expect("key").and_then(key).map_err(at_fault)?) } else { None };
        let subject = Subject { op, key: key.clone() };
        match request(op, key, fields) {
            Ok((request, session, metadata)) => Ok(Self::Lock(Line { request, tag }, session, metadata)),
            Err(why) => Err(BadLine { subject: Some(subject), tag, why }),
        }
    }
}

/// A request, the session that it names, and its metadata.
type ParsedRequest = (Request, Option<SessionProof>, Option<Metadata>);

/// Whether the line is an HTTP request line or a `Host` header.
fn is_http(line: &str) -> bool {
    let is_host = line.get(..5).is_some_and(|name| name.eq_ignore_ascii_case("host:"));
    is_host || line.rsplit_once(' ').is_some_and(|(_, version)| version.starts_with("HTTP/"))
}

fn request(
    op: Op,
    key: Option<ResourceName>,
    mut fields: LineFields<'_>,
) -> Result<ParsedRequest, LineFault> {
    let request = match (op, key) {
        (Op::Hello, _) => return Ok((Request::Hello(hello(fields)?), None, None)),
        (Op::Acquire, Some(key)) => return acquire(key, fields),
        (Op::Cancel, Some(key)) => return Ok((cancel(key, fields)?, None, None)),
        (Op::Release, Some(key)) => return release(key, fields),
        (Op::Transfer, Some(key)) => return Ok((Request::Transfer(transfer(key, fields)?), None, None)),
        (Op::Ping, _) => Request::Ping,
        (Op::Renew, Some(key)) => {
            let lease_id = lease_id(fields.expect("lease_id")?)?;
            let ttl = fields.next().map(|raw| ms("lease_s", raw)).transpose()?.map(Ttl::from_ms);
            Request::Renew { key, lease_id, ttl }
        }
        (Op::Status, Some(key)) => Request::Status { key },
        (op, None) => return Err(LineFault::Missing { op, field: "key" }),
    };
    fields.end()?;
    Ok((request, None, None))
}

fn hello(mut fields: LineFields<'_>) -> Result<Hello, LineFault> {
    let version = whole("version", fields.expect("version")?)?;
    let version = u32::try_from(version).ok().filter(|version| *version > 0);
    let version = version.ok_or(LineFault::Number { field: "version" })?;
    let [token] = fields.named(["token"])?;
    let token = token.map(|raw| text("token", raw)).transpose()?.map(Secret::new);
    Ok(Hello { version, token })
}

fn cancel(key: ResourceName, mut fields: LineFields<'_>) -> Result<Request, LineFault> {
    let request_id = request_id("request_id", fields.expect("request_id")?)?;
    let [given] = fields.named(["owner"])?;
    Ok(Request::Cancel { key, request_id, owner: given.map(owner).transpose()? })
}

fn acquire(key: ResourceName, mut fields: LineFields<'_>) -> Result<ParsedRequest, LineFault> {
    let ttl = ttl_or_default(fields.expect("lease_s")?)?;
    let wait = match fields.expect("wait_s")? {
        "try" => WaitFor::Once,
        raw => match ms("wait_s", raw)? {
            0 => WaitFor::AsLongAsAllowed,
            ms => WaitFor::UpToMs(ms),
        },
    };
    let [id, given, delay, word, permits, also, session, secret, meta, any, of_job @ ..] = fields.named([
        "req",
        "owner",
        "delay",
        "mode",
        "permits",
        "also",
        "session",
        "secret",
        "meta",
        "any",
        "cron",
        "tz",
        "every",
        "at_least",
        "attempts",
        "retry_after",
        "again",
        "terminal",
    ])?;
    let session = named_proof(session, secret)?;
    if session.is_some() && ttl.is_some() {
        return Err(value("lease_s", &TTL_BESIDE_SESSION));
    }
    let delay = delay.map(|raw| ms("delay", raw)).transpose()?.unwrap_or(0);
    let locks = locks(key.clone(), mode(word, permits)?, also, any)?;
    let acquire = Acquire {
        job: job(&locks, of_job)?,
        locks,
        key,
        ttl,
        wait,
        request_id: id.map(|raw| request_id("req", raw)).transpose()?,
        owner: given.map(owner).transpose()?,
        lock_delay: LockDelay::from_ms(delay),
    };
    Ok((Request::Acquire(acquire), session, meta.map(metadata).transpose()?))
}

fn job(locks: &LockSet, fields: [Option<&str>; 8]) -> Result<Option<Box<JobOptions>>, LineFault> {
    if fields.iter().all(Option::is_none) {
        return Ok(None);
    }
    let [cron, tz, every, at_least, attempts, retry_after, again, terminal] = fields;
    let time = |field, raw: Option<&str>| raw.map(|raw| ms(field, raw)).transpose();
    let (cron, tz) =
        (cron.map(|raw| text("cron", raw)).transpose()?, tz.map(|raw| text("tz", raw)).transpose()?);
    let attempts = attempts.map(|raw| raw.parse().map_err(|_| value("attempts", &"expected a whole number")));
    let fields = JobFields {
        cron: cron.as_deref(),
        tz: tz.as_deref(),
        every_ms: time("every", every)?,
        at_least_ms: time("at_least", at_least)?,
        attempts: attempts.transpose()?,
        retry_after_ms: time("retry_after", retry_after)?,
        is_again: flag("again", again)?,
        has_terminal: flag("terminal", terminal)?,
    };
    let refused = |error| value(job_field(error, ["every", "at_least", "mode", "also"]), &error);
    Ok(JobOptions::new(locks, fields).map_err(refused)?.map(Box::new))
}

fn flag(field: &'static str, raw: Option<&str>) -> Result<bool, LineFault> {
    match raw {
        None => Ok(false),
        Some("true") => Ok(true),
        Some(_) => Err(value(field, &"expected true; otherwise leave the field out")),
    }
}

fn metadata(raw: &str) -> Result<Metadata, LineFault> {
    let text =
        from_base64(raw).ok_or_else(|| value("meta", &"expected UTF-8 text in base64url without padding"))?;
    Metadata::parse(&text).map_err(at("meta"))
}

fn mode(word: Option<&str>, permits: Option<&str>) -> Result<LockMode, LineFault> {
    let word = word.map(|raw| text("mode", raw)).transpose()?;
    let permits =
        permits.map(|raw| Permits::parse(&text("permits", raw)?).map_err(|cause| value("permits", &cause)));
    lock_mode(word.as_deref(), permits.transpose()?).map_err(|cause| value("mode", &cause))
}

fn locks(
    key: ResourceName,
    mode: LockMode,
    also: Option<&str>,
    any: Option<&str>,
) -> Result<LockSet, LineFault> {
    if also.is_none() && any.is_none() {
        return Ok(LockSet::one(key, mode));
    }
    let mut names = vec![key];
    for raw in also.into_iter().flat_map(|also| also.split(',')) {
        names.push(ResourceName::parse(&text("also", raw)?).map_err(at("also"))?);
    }
    LockSet::asked(names, mode, any.map(|raw| whole("any", raw)).transpose()?)
        .map_err(|cause| value(locks_field(&cause, ["mode", "also"]), &cause))
}

fn release(key: ResourceName, mut fields: LineFields<'_>) -> Result<ParsedRequest, LineFault> {
    let proof = proof(fields.expect("lease_id")?)?;
    let [close, done, cause, session, secret] =
        fields.named(["close", "done", "cause", "session", "secret"])?;
    if done.is_some_and(|raw| raw != "true") {
        return Err(value("done", &"expected true; leave the field out after a failure"));
    }
    let close_for = close.map(|raw| ms("close", raw)).transpose()?.or(done.map(|_| 0)).map(CloseFor::from_ms);
    let cause = cause.map(|raw| text("cause", raw)).transpose()?.and_then(|text| Reason::clipped(&text));
    Ok((Request::Release { key, proof, close_for, cause }, named_proof(session, secret)?, None))
}

fn transfer(resource: ResourceName, mut fields: LineFields<'_>) -> Result<TransferArguments, LineFault> {
    let lease_id = lease_id(fields.expect("lease_id")?)?;
    let ttl = fields.next_unnamed().map(|raw| ms("lease_s", raw)).transpose()?.map(Ttl::from_ms);
    let [to, caller, id] = fields.named(["owner", "caller", "req"])?;
    let caller = caller.map(|raw| CallerName::parse(&text("caller", raw)?).map_err(at("caller")));
    Ok(TransferArguments {
        resource,
        lease_id,
        to_owner: owner(to.ok_or(LineFault::Missing { op: Op::Transfer, field: "owner" })?)?,
        to_caller: caller.transpose()?,
        ttl,
        request_id: id.map(|raw| request_id("req", raw)).transpose()?,
    })
}

fn value(field: &'static str, cause: &impl ToString) -> LineFault {
    LineFault::Value { field, text: cause.to_string() }
}

fn at(field: &'static str) -> impl FnOnce(InvalidText) -> LineFault {
    move |cause| LineFault::Text { field, cause }
}

fn key(raw: &str) -> Result<ResourceName, LineFault> {
    ResourceName::parse(&text("key", raw)?).map_err(at("key"))
}

fn request_id(field: &'static str, raw: &str) -> Result<RequestId, LineFault> {
    RequestId::parse(&text(field, raw)?).map_err(at(field))
}

fn lease_id(raw: &str) -> Result<LeaseId, LineFault> {
    parse_lease_id(&text("lease_id", raw)?).map_err(at("lease_id"))
}

fn proof(raw: &str) -> Result<Proof, LineFault> {
    let Some(named) = raw.strip_prefix("token=") else { return lease_id(raw).map(Proof::LeaseId) };
    let missing = LineFault::Missing { op: Op::Release, field: "owner" };
    let (number, name) = named.split_once(",owner=").ok_or(missing)?;
    let token = FencingToken::presented(whole("token", number)?)
        .map_err(|cause| LineFault::Token { field: "token", cause })?;
    Ok(Proof::OwnerToken { owner: owner(name)?, token })
}
