//! Parses a response line, for clients. Unknown fields are ignored, because a later release may add some.

use super::GRANT_LINE_BYTES_MAX;
use super::answer::{Answer, At, Ended, Outcome, Welcome};
use super::coding::from_base64;
use super::fields::{split, take_tag, text, whole};
use super::refusal::{json_field_name, problem_from_code, with_operation_fields};
use super::request::{Op, Subject, Tag};
use crate::wire::code::Applied;
use crate::wire::grant::{CancelBody, GrantBody, ReleaseBody, RenewBody};
use crate::wire::problem::Problem;
use crate::wire::view::{ListedBody, StatusBody};
use kunci_types::ResourceName;

/// An answer that can't be read: the server speaks something else, or the connection is broken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the answer can't be read: {what} is missing or malformed")]
pub struct BadAnswer {
    /// What is at fault.
    pub what: &'static str,
}

/// Most responses have at most this many fields.
const FIELDS_MOSTLY: usize = 8;

pub(super) fn bad(what: &'static str) -> BadAnswer {
    BadAnswer { what }
}

impl Answer {
    /// Parses a line that is passed without its `\n`. A `\r` at its end is ignored.
    ///
    /// # Errors
    /// [`BadAnswer`] if the line is too long or not UTF-8, or a part of it is missing or malformed.
    pub fn parse(bytes: &[u8]) -> Result<Self, BadAnswer> {
        let (letter, rest, tag) = begin(bytes)?;
        answer(letter, rest, tag).map(|(answer, _)| answer)
    }
}

/// Splits a line into its first letter, the rest, and its tag.
pub(super) fn begin(bytes: &[u8]) -> Result<(&str, &str, Option<Tag>), BadAnswer> {
    let bytes = bytes.strip_suffix(b"\r").unwrap_or(bytes);
    if bytes.len() > GRANT_LINE_BYTES_MAX {
        return Err(bad("the end of the line"));
    }
    let line = str::from_utf8(bytes).map_err(|_| bad("text"))?;
    let (line, tag) = take_tag(line).map_err(|_| bad("the tag"))?;
    let (letter, rest) = split(line);
    Ok((letter, rest.ok_or(bad("the operation"))?, tag))
}

/// Reads the parts that [`begin`] returned, and gives the named fields too.
pub(super) fn answer<'a>(
    letter: &str,
    rest: &'a str,
    tag: Option<Tag>,
) -> Result<(Answer, Named<'a>), BadAnswer> {
    let (op, rest) = split(rest);
    let (subject, rest) = match op {
        "?" => (None, rest),
        letter => {
            let op = Op::from_letter(letter).ok_or(bad("the operation"))?;
            let (key, rest) = if op.has_key() {
                let (raw, rest) = split(rest.ok_or(bad("the key"))?);
                (Some(key(raw)?), rest)
            } else {
                (None, rest)
            };
            (Some(Subject { op, key }), rest)
        }
    };
    let named = Named::parse(rest.unwrap_or_default());
    let outcome = outcome(letter, subject.as_ref(), &named)?;
    Ok((Answer { subject, outcome, at: named.at()?, tag }, named))
}

fn key(raw: &str) -> Result<ResourceName, BadAnswer> {
    let text = text("key", raw).map_err(|_| bad("the key"))?;
    ResourceName::parse(&text).map_err(|_| bad("the key"))
}

pub(super) fn outcome(
    letter: &str,
    subject: Option<&Subject>,
    named: &Named<'_>,
) -> Result<Outcome, BadAnswer> {
    let op = subject.map(|subject| subject.op);
    let outcome = match letter {
        "A" => Outcome::Granted(GrantBody {
            acquired: true,
            lease_id: named.text("lease")?,
            fencing_token: named.number("token")?,
            resources: named.list("resources")?,
            mode: named.text_if("mode")?,
            fence_epoch: named.number_if("epoch")?,
            scheduled_at: named.text_if("scheduled_at")?,
            remaining_ms: named.number("ttl_ms")?,
            request_id: named.text("req")?,
            repeated: named.flag("repeated"),
            ..GrantBody::default()
        }),
        "R" => {
            Outcome::Released(ReleaseBody { released: true, already: named.flag("already"), revision: None })
        }
        "N" => Outcome::Renewed(RenewBody {
            renewed: true,
            new_expires_at: None,
            remaining_ms: named.number("ttl_ms")?,
            queue_length: named.number_if("queue")?.unwrap_or(0),
            is_final: named.flag("final"),
            revision: None,
        }),
        "C" if op == Some(Op::Acquire) => named.ended(Problem::cancelled())?,
        "C" => {
            let body = CancelBody { cancelled: true, repeated: named.flag("repeated"), revision: None };
            Outcome::Cancelled { request_id: named.text_if("req")?, body }
        }
        "T" => named.ended(Problem::timed_out())?,
        "Q" => {
            let resource = subject.and_then(|subject| subject.key.as_ref()).map(ToString::to_string);
            Outcome::Status(Box::new(named.status(resource.unwrap_or_default())?))
        }
        "H" => named.held()?,
        "M" => Outcome::Moved { leader: named.text("leader")?, request_id: named.text_if("req")? },
        "W" => Outcome::Welcome(Welcome {
            version: u32::try_from(named.number("version")?).map_err(|_| bad("version"))?,
            cluster: named.text_if("cluster")?,
            leader: named.text_if("leader")?,
            caller: named.text_if("caller")?,
            agreement: named.text_if("agreement")?,
        }),
        "P" => Outcome::Pong,
        "L" => Outcome::Ended(Ended {
            key: named.text("key")?,
            token: named.number("token")?,
            reason: named.text("reason")?,
        }),
        "E" => with_operation_fields(op, named.refused()?).into(),
        _ => return Err(bad("the result")),
    };
    // The line's letter must fit the operation: for example, a release can't time out.
    if outcome.letter(op) == letter { Ok(outcome) } else { Err(bad("the result")) }
}

/// The `name=value` fields of an answer, in their order.
pub(super) struct Named<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Named<'a> {
    pub(super) fn parse(fields: &'a str) -> Self {
        let mut named = Vec::with_capacity(FIELDS_MOSTLY);
        named.extend(fields.split(' ').filter_map(|field| field.split_once('=')));
        Self(named)
    }

    pub(super) fn raw(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }

    pub(super) fn text_if(&self, name: &'static str) -> Result<Option<String>, BadAnswer> {
        let decoded = self.raw(name).map(|raw| text(name, raw).map_err(|_| bad(name))).transpose()?;
        Ok(decoded.map(String::from))
    }

    pub(super) fn text(&self, name: &'static str) -> Result<String, BadAnswer> {
        self.text_if(name)?.ok_or(bad(name))
    }

    fn list(&self, name: &'static str) -> Result<Vec<String>, BadAnswer> {
        let items = self.raw(name).into_iter().flat_map(|raw| raw.split(','));
        items.map(|raw| text(name, raw).map(String::from).map_err(|_| bad(name))).collect()
    }

    pub(super) fn number_if(&self, name: &'static str) -> Result<Option<u64>, BadAnswer> {
        self.raw(name).map(|raw| whole(name, raw).map_err(|_| bad(name))).transpose()
    }

    pub(super) fn number(&self, name: &'static str) -> Result<u64, BadAnswer> {
        self.number_if(name)?.ok_or(bad(name))
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.raw(name) == Some("true")
    }

    pub(super) fn at(&self) -> Result<At, BadAnswer> {
        let parts = self.raw("at").and_then(|raw| raw.split_once('.'));
        let at = parts
            .and_then(|(index, place)| Some(At { index: index.parse().ok()?, place: place.parse().ok()? }));
        at.ok_or(bad("at"))
    }

    fn status(&self, resource: String) -> Result<StatusBody, BadAnswer> {
        let status = ListedBody {
            resource,
            held: match self.raw("held") {
                Some("true") => true,
                Some("false") => false,
                _ => return Err(bad("held")),
            },
            holder: self.text_if("holder")?,
            fencing_token: self.number_if("token")?,
            remaining_ms: self.number_if("ttl_ms")?,
            held_ms: self.number_if("held_ms")?,
            lock_delay_ms: self.number_if("delay_ms")?,
            queue_length: self.number("queue")?,
            mode: self.text_if("mode")?,
            fence_epoch: self.number_if("epoch")?,
            holder_count: self.number_if("holders")?,
            permits_used: self.number_if("permits_used")?,
            permits_of: self.number_if("permits_of")?,
            closure: self.flag("closed").then(Box::default),
            metadata: self.raw("meta").map(|raw| from_base64(raw).ok_or(bad("meta"))).transpose()?,
            ..ListedBody::default()
        };
        Ok(StatusBody { status, ..StatusBody::default() })
    }

    /// An acquire that ended without a grant.
    fn ended(&self, problem: Problem) -> Result<Outcome, BadAnswer> {
        let repeated = self.flag("repeated").then_some(true);
        let problem = Problem { request_id: self.text_if("req")?, repeated, ..problem };
        Ok(with_operation_fields(Some(Op::Acquire), problem).into())
    }

    fn held(&self) -> Result<Outcome, BadAnswer> {
        let (holder, token) = (self.text("holder")?, self.number("token")?);
        let problem = Problem {
            queue_length: Some(self.number("queue")?),
            request_id: self.text_if("req")?,
            mode: self.text_if("mode")?,
            holders: self.number_if("holders")?,
            resource: self.text_if("resource")?,
            ..Problem::held(&holder, token, self.number("ttl_ms")?)
        };
        Ok(with_operation_fields(Some(Op::Acquire), problem).into())
    }

    fn refused(&self) -> Result<Problem, BadAnswer> {
        let problem = problem_from_code(self.text("code")?, self.text_if("detail")?.unwrap_or_default());
        Ok(Problem {
            // Unless the line says `applied=no`, the request may have taken effect.
            applied: if self.raw("applied") == Some("no") { Applied::No } else { Applied::Unknown },
            retry_after_ms: self.number_if("retry_ms")?,
            reason: self.text_if("reason")?.or(problem.reason),
            right: self.text_if("right")?,
            fencing_token: self.number_if("token")?,
            remaining_ms: self.number_if("delay_ms")?,
            mode: self.text_if("mode")?,
            permits_of: self.number_if("permits_of")?,
            queue_length: self.number_if("queue")?,
            resource: self.text_if("resource")?,
            field: self.text_if("field")?.map(json_field_name),
            found_ms: self.number_if("found_ms")?,
            min_ms: self.number_if("min_ms")?,
            max_ms: self.number_if("max_ms")?,
            limit: self.text_if("limit")?,
            max: self.number_if("max")?,
            request_id: self.text_if("req")?,
            ..problem
        })
    }
}
