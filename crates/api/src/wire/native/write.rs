//! Writes a response line, for servers. The order of the fields is always the same.

use super::answer::{Answer, At, Outcome};
use super::coding;
use super::refusal::{code_and_reason, native_field_name, short_detail};
use super::request::{Op, Subject, Tag};
use crate::wire::code::{Applied, Code};
use crate::wire::problem::Problem;
use crate::wire::session_body::SessionGrant;
use crate::wire::view::ListedBody;
use std::borrow::Borrow;

/// The fields of a grant's line. They are borrowed, so that a server can write the line without an allocation.
#[derive(Clone, Copy, Debug)]
pub struct GrantLine<'a, Name> {
    /// The lease's fencing token.
    pub fencing_token: u64,
    /// The text of the lease id.
    pub lease_id: &'a str,
    /// How long the lease lasts, in ms.
    pub remaining_ms: u64,
    /// The request that was granted.
    pub request_id: &'a str,
    /// The name of the mode, unless it is exclusive.
    pub mode: Option<&'a str>,
    /// The fence epoch, unless the mode is exclusive.
    pub fence_epoch: Option<u64>,
    /// Whether the grant was answered before.
    pub repeated: bool,
    /// The scheduled time of a job's run.
    pub scheduled_at: Option<&'a str>,
    /// What the lease has got of a pool.
    pub resources: &'a [Name],
}

impl Answer {
    /// Appends the line and its line break.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.write_in(None, out);
    }

    pub(super) fn write_in(&self, session: Option<SessionGrant>, out: &mut Vec<u8>) {
        self.write_with(out, |out| write_session(session, out));
    }

    /// Appends the line, with the further fields that `more` writes.
    pub(super) fn write_with(&self, out: &mut Vec<u8>, more: impl FnOnce(&mut Vec<u8>)) {
        let op = self.subject.as_ref().map(|subject| subject.op);
        begin_line(out, self.outcome.letter(op), self.subject.as_ref());
        self.outcome.write(op, out);
        more(out);
        end_line(out, self.at, self.tag);
    }
}

impl<Name: Borrow<str>> GrantLine<'_, Name> {
    /// Appends the line and its line break, as an [`Answer`] with [`Outcome::Granted`] does. A grant in a session has further fields.
    pub fn write_in(
        &self,
        session: Option<SessionGrant>,
        subject: &Subject,
        at: At,
        tag: Option<Tag>,
        out: &mut Vec<u8>,
    ) {
        begin_line(out, "A", Some(subject));
        self.write_fields(out);
        write_session(session, out);
        end_line(out, at, tag);
    }

    fn write_fields(&self, out: &mut Vec<u8>) {
        number(out, "token", self.fencing_token);
        text(out, "lease", self.lease_id);
        number(out, "ttl_ms", self.remaining_ms);
        text(out, "req", self.request_id);
        text_if(out, "mode", self.mode);
        number_if(out, "epoch", self.fence_epoch);
        flag(out, "repeated", self.repeated);
        text_if(out, "scheduled_at", self.scheduled_at);
        for (number, name) in self.resources.iter().enumerate() {
            out.extend_from_slice(if number == 0 { b" resources=" } else { b"," });
            coding::encode(name.borrow(), out);
        }
    }
}

fn write_session(session: Option<SessionGrant>, out: &mut Vec<u8>) {
    if let Some(SessionGrant { lost_count, end_age_ms }) = session {
        number(out, "lost", lost_count);
        number(out, "end_age_ms", end_age_ms);
    }
}

fn begin_line(out: &mut Vec<u8>, letter: &str, subject: Option<&Subject>) {
    out.extend_from_slice(letter.as_bytes());
    let Some(Subject { op, key }) = subject else { return word(out, "?") };
    word(out, op.letter());
    if let Some(key) = key {
        out.push(b' ');
        coding::encode(key.as_str(), out);
    }
}

pub(super) fn end_line(out: &mut Vec<u8>, at: At, tag: Option<Tag>) {
    number(out, "at", at.index);
    out.push(b'.');
    coding::decimal(at.place.into(), out);
    if let Some(tag) = tag {
        word(out, "#");
        coding::decimal(tag.get(), out);
    }
    out.push(b'\n');
}

impl Outcome {
    pub(super) fn letter(&self, op: Option<Op>) -> &'static str {
        match self {
            Self::Granted(_) => "A",
            Self::Released(_) => "R",
            Self::Renewed(_) => "N",
            Self::Cancelled { .. } => "C",
            Self::Status(_) => "Q",
            Self::Refused(problem) => match (op, problem.code) {
                (Some(Op::Acquire), Code::TimedOut) => "T",
                (Some(Op::Acquire), Code::Cancelled) => "C",
                (Some(Op::Acquire), Code::Held) => "H",
                _ => "E",
            },
            Self::Moved { .. } => "M",
            Self::Welcome(_) => "W",
            Self::Pong => "P",
            Self::Ended(_) => "L",
        }
    }

    pub(super) fn write(&self, op: Option<Op>, out: &mut Vec<u8>) {
        match self {
            Self::Granted(grant) => GrantLine {
                fencing_token: grant.fencing_token,
                lease_id: &grant.lease_id,
                remaining_ms: grant.remaining_ms,
                request_id: &grant.request_id,
                mode: grant.mode.as_deref(),
                fence_epoch: grant.fence_epoch,
                repeated: grant.repeated,
                scheduled_at: grant.scheduled_at.as_deref(),
                resources: &grant.resources,
            }
            .write_fields(out),
            Self::Released(body) => flag(out, "already", body.already),
            Self::Renewed(body) => {
                number(out, "ttl_ms", body.remaining_ms);
                number_if(out, "queue", Some(body.queue_length).filter(|length| *length > 0));
                flag(out, "final", body.is_final);
            }
            Self::Cancelled { request_id, body } => {
                text_if(out, "req", request_id.as_deref());
                flag(out, "repeated", body.repeated);
            }
            Self::Status(body) => write_status(&body.status, out),
            Self::Refused(problem) => match self.letter(op) {
                "E" => write_error(op, problem, out),
                "H" => write_held(problem, out),
                _ => {
                    text_if(out, "req", problem.request_id.as_deref());
                    flag(out, "repeated", problem.repeated == Some(true));
                }
            },
            Self::Moved { leader, request_id } => {
                text(out, "leader", leader);
                text_if(out, "req", request_id.as_deref());
            }
            Self::Welcome(welcome) => {
                number(out, "version", welcome.version.into());
                text_if(out, "cluster", welcome.cluster.as_deref());
                text_if(out, "leader", welcome.leader.as_deref());
                text_if(out, "caller", welcome.caller.as_deref());
                text_if(out, "agreement", welcome.agreement.as_deref());
            }
            Self::Pong => {}
            Self::Ended(ended) => {
                text(out, "key", &ended.key);
                number(out, "token", ended.token);
                text(out, "reason", &ended.reason);
            }
        }
    }
}

fn write_status(status: &ListedBody, out: &mut Vec<u8>) {
    word(out, if status.held { "held=true" } else { "held=false" });
    text_if(out, "holder", status.holder.as_deref());
    number_if(out, "token", status.fencing_token);
    number_if(out, "ttl_ms", status.remaining_ms);
    number_if(out, "held_ms", status.held_ms);
    number_if(out, "delay_ms", status.lock_delay_ms);
    number(out, "queue", status.queue_length);
    text_if(out, "mode", status.mode.as_deref());
    number_if(out, "epoch", status.fence_epoch);
    number_if(out, "holders", status.holder_count);
    number_if(out, "permits_used", status.permits_used);
    number_if(out, "permits_of", status.permits_of);
    flag(out, "closed", status.closure.is_some());
    text_if(out, "meta", status.metadata.as_deref().map(coding::to_base64).as_deref());
}

fn write_held(problem: &Problem, out: &mut Vec<u8>) {
    text(out, "holder", problem.holder.as_deref().unwrap_or_default());
    number(out, "token", problem.fencing_token.unwrap_or_default());
    number(out, "ttl_ms", problem.remaining_ms.unwrap_or_default());
    number(out, "queue", problem.queue_length.unwrap_or_default());
    text_if(out, "req", problem.request_id.as_deref());
    text_if(out, "mode", problem.mode.as_deref());
    number_if(out, "holders", problem.holders);
    text_if(out, "resource", problem.resource.as_deref());
}

fn write_error(op: Option<Op>, problem: &Problem, out: &mut Vec<u8>) {
    let (code, reason) = code_and_reason(op, problem);
    text(out, "code", code);
    word(out, if problem.applied == Applied::No { "applied=no" } else { "applied=unknown" });
    number_if(out, "retry_ms", problem.retry_after_ms);
    text_if(out, "reason", reason);
    text_if(out, "right", problem.right.as_deref());
    number_if(out, "token", problem.fencing_token);
    number_if(out, "delay_ms", problem.remaining_ms);
    text_if(out, "mode", problem.mode.as_deref());
    number_if(out, "permits_of", problem.permits_of);
    number_if(out, "queue", problem.queue_length);
    text_if(out, "resource", problem.resource.as_deref());
    text_if(out, "field", problem.field.as_deref().map(native_field_name));
    number_if(out, "found_ms", problem.found_ms);
    number_if(out, "min_ms", problem.min_ms);
    number_if(out, "max_ms", problem.max_ms);
    text_if(out, "limit", problem.limit.as_deref());
    number_if(out, "max", problem.max);
    text_if(out, "req", problem.request_id.as_deref());
    text(out, "detail", short_detail(problem));
}

pub(super) fn word(out: &mut Vec<u8>, word: &str) {
    out.push(b' ');
    out.extend_from_slice(word.as_bytes());
}

pub(super) fn name(out: &mut Vec<u8>, name: &str) {
    word(out, name);
    out.push(b'=');
}

pub(super) fn text(out: &mut Vec<u8>, field: &str, text: &str) {
    name(out, field);
    coding::encode(text, out);
}

fn text_if(out: &mut Vec<u8>, field: &str, value: Option<&str>) {
    if let Some(value) = value {
        text(out, field, value);
    }
}

pub(super) fn number(out: &mut Vec<u8>, field: &str, number: u64) {
    name(out, field);
    coding::decimal(number, out);
}

fn number_if(out: &mut Vec<u8>, field: &str, value: Option<u64>) {
    if let Some(value) = value {
        number(out, field, value);
    }
}

/// Writes a flag only if it is set.
pub(super) fn flag(out: &mut Vec<u8>, field: &str, is_set: bool) {
    if is_set {
        name(out, field);
        out.extend_from_slice(b"true");
    }
}
