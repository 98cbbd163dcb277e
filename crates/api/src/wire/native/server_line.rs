//! Any line that a node sends in the newest protocol version: a response about a lock or a session, or the members.

use super::LINE_BYTES_MAX;
use super::answer::{Answer, At, Outcome};
use super::coding;
use super::fields::{self, split, whole};
use super::read::{self, BadAnswer, Named, bad};
use super::request::Tag;
use super::session_op::SessionOp;
use super::write::{end_line, flag, name, number, text, word};
use crate::wire::session_body::{
    GuardEndedBody, KeptBody, SessionBody, SessionEndedBody, SessionGrant, SessionTokensBody,
};
use kunci_types::SlotRange;

/// The most addresses in a line about the members.
pub const MEMBERS_MAX: usize = 16;
/// The most bytes that follow the addresses in their line.
pub(super) const LINE_END_BYTES_MAX: usize = 64;

/// One line from a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerLine {
    /// A line of every version. A grant in a session has further fields.
    Lock(Answer, Option<SessionGrant>),
    /// The response to a request about a session.
    Session(SessionAnswer),
    /// `U`: a notification of the addresses at which the members serve clients.
    /// [`AnnouncedLeader`](super::AnnouncedLeader) reads and writes the leader in such a line.
    Members(Vec<String>, At),
    /// A line of every version, with the fields that a cell of a federation adds.
    OfCell(Answer, CellFields),
}

/// The fields that a cell adds to a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CellFields {
    /// To a welcome: the id of the federation.
    Federation(String),
    /// To an error with the reason `wrong_cell`.
    Owner(Box<OwningCell>),
}

/// The cell that owns a resource, as far as the responding node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwningCell {
    /// Its name.
    pub cell: String,
    /// The id of its cluster.
    pub cluster: String,
    /// Slots of the resource's namespace that it owns, the resource's own among them.
    pub slots: SlotRange,
    /// The addresses at which its members serve clients.
    pub members: Vec<String>,
}

/// The response to a request about a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionAnswer {
    /// The operation of the request.
    pub op: SessionOp,
    /// Its result, or else [`Outcome::Refused`] or [`Outcome::Moved`].
    pub outcome: Result<SessionBody, Outcome>,
    /// The position in the cluster's log at which the request took effect.
    pub at: At,
    /// The tag of the request.
    pub tag: Option<Tag>,
}

impl ServerLine {
    /// Parses a line that is passed without its `\n`.
    ///
    /// # Errors
    /// As [`Answer::parse`].
    pub fn parse(bytes: &[u8]) -> Result<Self, BadAnswer> {
        let (letter, rest, tag) = read::begin(bytes)?;
        let (op, fields) = split(rest);
        let named = || Named::parse(fields.unwrap_or_default());
        if letter == "U" {
            let named = named();
            return Ok(Self::Members(read_members(&named)?, named.at()?));
        }
        if let Some(op) = SessionOp::from_letter(op) {
            let named = named();
            let outcome = match letter {
                "E" | "M" => Err(read::outcome(letter, None, &named)?),
                _ if letter == op.letter() => Ok(read_body(op, &named)?),
                _ => return Err(bad("the result")),
            };
            return Ok(Self::Session(SessionAnswer { op, outcome, at: named.at()?, tag }));
        }
        let (answer, named) = read::answer(letter, rest, tag)?;
        if let Some(fields) = read_cell_fields(letter, &named)? {
            return Ok(Self::OfCell(answer, fields));
        }
        let Some(end_age_ms) = named.number_if("end_age_ms")? else { return Ok(Self::Lock(answer, None)) };
        Ok(Self::Lock(answer, Some(SessionGrant { lost_count: named.number("lost")?, end_age_ms })))
    }

    /// Appends the line and its line break. Addresses that don't fit in a line are left out.
    pub fn write(&self, out: &mut Vec<u8>) {
        let end = out.len() + LINE_BYTES_MAX - LINE_END_BYTES_MAX;
        match self {
            Self::Lock(answer, session) => answer.write_in(*session, out),
            Self::OfCell(answer, fields) => answer.write_with(out, |out| match fields {
                CellFields::Federation(id) => text(out, "federation", id),
                CellFields::Owner(owner) => {
                    text(out, "cell", &owner.cell);
                    text(out, "cluster", &owner.cluster);
                    text(out, "slots", &owner.slots.to_string());
                    write_members(&owner.members, end, out);
                }
            }),
            Self::Session(SessionAnswer { op, outcome, at, tag }) => {
                let letter = outcome.as_ref().map_or_else(|outcome| outcome.letter(None), |_| op.letter());
                out.extend_from_slice(letter.as_bytes());
                word(out, op.letter());
                match outcome {
                    Ok(body) => write_body(body, out),
                    Err(outcome) => outcome.write(None, out),
                }
                end_line(out, *at, *tag);
            }
            Self::Members(addresses, at) => {
                out.extend_from_slice(b"U ?");
                write_members(addresses, end, out);
                end_line(out, *at, None);
            }
        }
    }
}

/// Writes as many addresses as fit before the byte `end`.
pub(super) fn write_members(addresses: &[String], end: usize, out: &mut Vec<u8>) {
    let start = out.len().min(end);
    list(out, "members", addresses.iter().take(MEMBERS_MAX), |address, out| coding::encode(address, out));
    if out.len() > end {
        out.truncate(out[start..=end].iter().rposition(|byte| *byte == b',').map_or(end, |at| start + at));
    }
}

fn read_members(named: &Named<'_>) -> Result<Vec<String>, BadAnswer> {
    let members = named.raw("members").ok_or(bad("members"))?.split(',').take(MEMBERS_MAX);
    let members = members.map(|raw| fields::text("members", raw).map(String::from));
    members.collect::<Result<_, _>>().map_err(|_| bad("members"))
}

fn read_cell_fields(letter: &str, named: &Named<'_>) -> Result<Option<CellFields>, BadAnswer> {
    Ok(match letter {
        "W" => named.text_if("federation")?.map(CellFields::Federation),
        "E" if named.raw("cell").is_some() => Some(CellFields::Owner(Box::new(OwningCell {
            cell: named.text("cell")?,
            cluster: named.text("cluster")?,
            slots: named.raw("slots").and_then(SlotRange::parse).ok_or(bad("slots"))?,
            members: read_members(named)?,
        }))),
        _ => None,
    })
}

fn read_body(op: SessionOp, named: &Named<'_>) -> Result<SessionBody, BadAnswer> {
    Ok(match op {
        SessionOp::Begin | SessionOp::Keep => SessionBody::Kept(KeptBody {
            session_id: named.text("session")?,
            remaining_ms: named.number("ttl_ms")?,
            age_ms: named.number("age_ms")?,
            lost_count: named.number("lost")?,
            repeated: named.flag("repeated"),
            revision: None,
        }),
        SessionOp::List => {
            let tokens = named.raw("tokens").into_iter().flat_map(|tokens| tokens.split(','));
            let fencing_tokens = tokens
                .map(|raw| whole("tokens", raw).map_err(|_| bad("tokens")))
                .collect::<Result<_, _>>()?;
            SessionBody::Tokens(SessionTokensBody {
                fencing_tokens,
                more: named.flag("more"),
                revision: None,
            })
        }
        SessionOp::End => SessionBody::Ended(SessionEndedBody {
            waits_for: Vec::new(),
            ended: true,
            already: named.flag("already"),
            revision: None,
        }),
        SessionOp::EndGuarded => {
            SessionBody::GuardEnded(GuardEndedBody { sessions: named.number("sessions")?, revision: None })
        }
    })
}

fn write_body(body: &SessionBody, out: &mut Vec<u8>) {
    match body {
        SessionBody::Kept(kept) => {
            text(out, "session", &kept.session_id);
            number(out, "ttl_ms", kept.remaining_ms);
            number(out, "age_ms", kept.age_ms);
            number(out, "lost", kept.lost_count);
            flag(out, "repeated", kept.repeated);
        }
        SessionBody::Tokens(page) => {
            list(out, "tokens", page.fencing_tokens.iter().copied(), coding::decimal);
            flag(out, "more", page.more);
        }
        SessionBody::Ended(ended) => flag(out, "already", ended.already),
        SessionBody::GuardEnded(ended) => number(out, "sessions", ended.sessions),
    }
}

/// Writes a field whose items have commas between them, unless there is none.
fn list<T>(out: &mut Vec<u8>, field: &str, items: impl Iterator<Item = T>, write: impl Fn(T, &mut Vec<u8>)) {
    for (number, item) in items.enumerate() {
        if number == 0 {
            name(out, field);
        } else {
            out.push(b',');
        }
        write(item, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_members_are_read_as_they_were_written() {
        let members = ["10.0.0.1:7400", "[::1]:7400", "a,b:7400"].map(str::to_owned).to_vec();
        let line = ServerLine::Members(members, At { index: 4, place: 1 });
        let mut written = Vec::new();

        line.write(&mut written);

        assert_eq!(ServerLine::parse(written.trim_ascii_end()), Ok(line));
    }
}
