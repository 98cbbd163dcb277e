//! Runs the records of `tests/vectors/wire.txt`, whose head explains them.

use super::*;
use crate::error::{Certainty, Error, ErrorKind, Retry, problem_text};
use crate::keeper::grant::GrantedLease;
use crate::protocol::status::{Sharing, Status};
use kunci_api::wire::native::{Acquire, AnnouncedLeader, ClientLine, Outcome, WaitFor};
use kunci_api::wire::{ListedBody, Proof, TransferArguments, parse_lease_id};
use kunci_types::{
    CallerName, CloseFor, LockDelay, LockMode, LockSet, Metadata, Owner, Permits, RequestId, ResourceName,
    Ttl,
};

const LINES: &str = include_str!("../../../../../tests/vectors/wire.txt");

#[test]
fn each_request_is_written_as_its_line() {
    for (record, line) in pairs("write ", "gives ") {
        let mut written = Vec::new();
        let line_of_request =
            Line { request: request(record), tag: Some(Tag::new(value(record, "tag").parse().unwrap())) };
        let metadata = optional(record, "metadata").map(|text| Metadata::parse(text).unwrap());
        ClientLine::Lock(line_of_request, None, metadata).write(&mut written);
        assert_eq!(String::from_utf8(written).unwrap(), format!("{line}\n"));
    }
}

#[test]
fn each_line_is_read_with_its_meaning() {
    for (line, record) in pairs("read ", "means ") {
        let found = match read(&bytes(line)) {
            Ok(Some(ServerLine::Lock(answer, _) | ServerLine::OfCell(answer, _))) => {
                format!("{} | tag={}", meaning(answer.outcome), or_none(answer.tag.map(Tag::get)))
            }
            Ok(Some(ServerLine::Members(members, _))) => {
                let leader = AnnouncedLeader::parse(&bytes(line));
                format!(
                    "members | members={} | leader={} | term={} | here={}",
                    members.join(";"),
                    or_none(leader.as_ref().map(|leader| &leader.address)),
                    or_none(leader.as_ref().map(|leader| leader.term)),
                    leader.as_ref().is_some_and(|leader| leader.is_here)
                )
            }
            Ok(Some(other)) => format!("{other:?}"),
            Ok(None) => "ignored".to_owned(),
            Err(_) => "bad".to_owned(),
        };
        for part in record.split(" | ") {
            assert!(found.split(" | ").any(|found| found == part), "{line}: expected {part}, found {found}");
        }
    }
}

/// What follows the keywords, for each pair of lines that has them.
fn pairs(first: &str, second: &str) -> Vec<(&'static str, &'static str)> {
    let neighbours = LINES.lines().zip(LINES.lines().skip(1));
    let pairs: Vec<_> = neighbours
        .filter_map(|(one, next)| Some((one.strip_prefix(first)?, next.strip_prefix(second).unwrap())))
        .collect();
    assert!(pairs.len() > 10, "only {} lines begin with {first}", pairs.len());
    pairs
}

fn value<'a>(record: &'a str, name: &str) -> &'a str {
    optional(record, name).unwrap()
}

fn optional<'a>(record: &'a str, name: &str) -> Option<&'a str> {
    record.split(" | ").find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}

fn bytes(line: &str) -> Vec<u8> {
    let mut parts = line.split("\\x");
    let mut bytes = Vec::from(parts.next().unwrap());
    for (digits, rest) in parts.map(|part| part.split_at(2)) {
        bytes.push(u8::from_str_radix(digits, 16).unwrap());
        bytes.extend(rest.bytes());
    }
    bytes
}

fn locks(record: &str) -> LockSet {
    let also = optional(record, "also").into_iter().flat_map(|names| names.split(';'));
    let names = also.chain([value(record, "resource")]).map(|name| ResourceName::parse(name).unwrap());
    let mode = match (optional(record, "mode"), optional(record, "permits")) {
        (Some("shared"), _) => LockMode::Shared,
        (_, Some(permits)) => LockMode::Permits(Permits::parse(permits).unwrap()),
        _ => LockMode::Exclusive,
    };
    LockSet::new(names.collect(), mode).unwrap()
}

fn request(record: &str) -> Request {
    let text = |name| value(record, name);
    let key = || ResourceName::parse(text("resource")).unwrap();
    let lease_id = || parse_lease_id(text("lease_id")).unwrap();
    let request_id = || RequestId::parse(text("request_id")).unwrap();
    let owner = || Some(Owner::parse(text("owner")).unwrap());
    let ms = |name| optional(record, name).map(|ms| ms.parse().unwrap());
    let ttl = ms("ttl_ms").map(Ttl::from_ms);
    match record.split(" | ").next().unwrap() {
        "acquire" => Request::Acquire(Acquire {
            job: None,
            key: key(),
            locks: locks(record),
            ttl,
            wait: match text("wait") {
                "try" => WaitFor::Once,
                "forever" => WaitFor::AsLongAsAllowed,
                ms => WaitFor::UpToMs(ms.parse().unwrap()),
            },
            request_id: Some(request_id()),
            owner: owner(),
            lock_delay: LockDelay::from_ms(text("lock_delay_ms").parse().unwrap()),
        }),
        "renew" => Request::Renew { key: key(), lease_id: lease_id(), ttl },
        "release" => Request::Release {
            key: key(),
            proof: Proof::LeaseId(lease_id()),
            close_for: ms("close_ms").map(CloseFor::from_ms),
            cause: None,
        },
        "transfer" => Request::Transfer(TransferArguments {
            resource: key(),
            lease_id: lease_id(),
            to_owner: owner().unwrap(),
            to_caller: optional(record, "caller").map(|name| CallerName::parse(name).unwrap()),
            ttl,
            request_id: Some(request_id()),
        }),
        "cancel" => Request::Cancel { key: key(), request_id: request_id(), owner: owner() },
        "status" => Request::Status { key: key() },
        "hello" => hello(Some(text("access_token")).filter(|token| *token != "none").map(Secret::new)),
        "ping" => Request::Ping,
        other => panic!("there is no request `{other}`"),
    }
}

fn meaning(outcome: Outcome) -> String {
    match outcome {
        Outcome::Granted(body) => {
            let lease = GrantedLease::read(locks("resource=r"), &body).unwrap();
            format!(
                "granted | token={} | epoch={} | lease_id={} | remaining_ms={} | repeated={}",
                lease.grant_token, lease.epoch, body.lease_id, body.remaining_ms, body.repeated
            )
        }
        Outcome::Renewed(body) => {
            format!(
                "renewed | remaining_ms={} | final={} | queue={}",
                body.remaining_ms, body.is_final, body.queue_length
            )
        }
        Outcome::Released(body) => format!("released | already={}", body.already),
        Outcome::Cancelled { .. } => "cancelled".to_owned(),
        Outcome::Status(body) => format!(
            "status | {} | held={} | holder={} | token={} | remaining_ms={} | held_ms={} | lock_delay_ms={} | metadata={} | queue={}",
            holders(body.status.clone()),
            body.status.held,
            or_none(body.status.holder),
            or_none(body.status.fencing_token),
            or_none(body.status.remaining_ms),
            or_none(body.status.held_ms),
            or_none(body.status.lock_delay_ms),
            or_none(body.status.metadata),
            body.status.queue_length
        ),
        Outcome::Moved { leader, .. } => format!("moved | leader={leader}"),
        Outcome::Welcome(welcome) => format!(
            "welcome | version={} | best_effort={} | cluster={} | leader={}",
            welcome.version,
            welcome.is_best_effort(),
            or_none(welcome.cluster),
            or_none(welcome.leader)
        ),
        Outcome::Pong => "pong".to_owned(),
        Outcome::Ended(said) => {
            let LeaseEnded { token, how } = ended(&said);
            format!("ended | token={token} | ending={how:?}").to_lowercase()
        }
        Outcome::Refused(problem) => refusal(&problem),
    }
}

fn holders(listed: ListedBody) -> String {
    let (holders, sharing, is_closed) = match Status::read(listed).unwrap() {
        Status::Free { is_closed, .. } => return format!("holders=0 | closed={is_closed}"),
        Status::Held { holders, sharing, is_closed, .. } => (holders, sharing, is_closed),
    };
    let mode = match sharing {
        Sharing::Permits { used, of } => format!("permits | permits_used={used} | permits_of={of}"),
        other => format!("{other:?} | permits_used=none | permits_of=none").to_lowercase(),
    };
    format!("holders={holders} | closed={is_closed} | mode={mode}")
}

fn refusal(problem: &Problem) -> String {
    let error = Error::refused(problem.clone());
    let certainty = match error.certainty() {
        Certainty::NotApplied => "not_applied",
        Certainty::Unknown => "unknown",
    };
    let common = format!("code={} | certainty={certainty}", or_none(error.code().map(Code::as_str)));
    if let Some(transient) = Transient::read(&Decision::Refused(Box::new(problem.clone()))) {
        return format!("passing | {common} | pause_ms={}", transient.after.as_millis());
    }
    let retry = match error.retry() {
        Retry::Never => "never".to_owned(),
        Retry::Anytime => "anytime".to_owned(),
        Retry::After(pause) => pause.as_millis().to_string(),
    };
    let kind = match error.kind() {
        ErrorKind::Held { holder, token, remaining, queue_length } => {
            let (token, ms) = (or_none(*token), remaining.as_millis());
            format!("held | holder={holder} | token={token} | remaining_ms={ms} | queue={queue_length}")
        }
        ErrorKind::LeaseEnded(how) => format!("lease_ended | ending={how:?}").to_lowercase(),
        ErrorKind::LockDelay(_) => "lock_delay".to_owned(),
        ErrorKind::ResourceClosed { .. } => "resource_closed".to_owned(),
        ErrorKind::WaitersAhead { .. } => "waiters_ahead".to_owned(),
        ErrorKind::TimedOut => "timed_out".to_owned(),
        ErrorKind::Refused(_) => "refused".to_owned(),
        other => format!("{other:?}").to_lowercase(),
    };
    format!("error | {common} | retry={retry} | kind={kind} | detail={}", problem_text(problem))
}

fn or_none(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| value.to_string())
}
