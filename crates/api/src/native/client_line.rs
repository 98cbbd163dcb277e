//! Any request line of the newest protocol version: one about a lock, in a session or not, or one about a session.

use super::fault::{BadLine, LineFault};
use super::fields::{LineFields, text, whole};
use super::parse::{owner, ttl_or_default};
use super::request::{Line, Tag, Writer};
use crate::invalid::Invalid;
use crate::session::{SessionProof, SessionRequest, parse_secret, parse_session_id, secret_text};
use kunci_types::{FencingToken, Metadata, Owner, SessionSecret};

/// One request line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientLine {
    /// A line of every version. An acquire or a release may name a session, and an acquire may have metadata.
    Lock(Line, Option<SessionProof>, Option<Metadata>),
    /// A request about a session.
    Session(SessionRequest, Option<Tag>),
}

/// The operation of a line about a session. Its response has the same letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SessionOp {
    /// `B`
    Begin,
    /// `K`
    Keep,
    /// `I`
    List,
    /// `F`
    End,
    /// `G`
    EndGuarded,
}

impl SessionOp {
    /// The operation of a request.
    pub const fn of(request: &SessionRequest) -> Self {
        match request {
            SessionRequest::Begin { .. } => Self::Begin,
            SessionRequest::Keep(_) => Self::Keep,
            SessionRequest::List(..) => Self::List,
            SessionRequest::End(_) => Self::End,
            SessionRequest::EndGuarded(_) => Self::EndGuarded,
        }
    }

    pub(super) const fn letter(self) -> &'static str {
        self.form().split_at(1).0
    }

    pub(super) fn of_letter(letter: &str) -> Option<Self> {
        [Self::Begin, Self::Keep, Self::List, Self::End, Self::EndGuarded]
            .into_iter()
            .find(|op| op.letter() == letter)
    }

    /// The syntax of this operation's line.
    pub(super) const fn form(self) -> &'static str {
        match self {
            Self::Begin => "B <secret> <lease_s or -> [owner=<id>] [guard=<secret>] [#<n>]",
            Self::Keep => "K <session> <secret> [#<n>]",
            Self::List => "I <session> <secret> [after=<token>] [#<n>]",
            Self::End => "F <session> <secret> [#<n>]",
            Self::EndGuarded => "G <guard> [#<n>]",
        }
    }
}

impl ClientLine {
    /// Parses a line that is passed without its `\n`.
    ///
    /// # Errors
    /// As [`Line::parse`]. The fault of a line about a session has no subject.
    pub fn parse(bytes: &[u8]) -> Result<Self, BadLine> {
        super::parse::client_line(bytes)
    }

    /// Appends the line and its line break.
    pub fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Lock(line, session, metadata) => line.write_with(session.as_ref(), metadata.as_ref(), out),
            Self::Session(request, tag) => {
                let mut writer = Writer { out };
                writer.session_request(request);
                writer.end(*tag);
            }
        }
    }
}

pub(super) fn session_request(
    op: SessionOp,
    mut fields: LineFields<'_>,
) -> Result<SessionRequest, LineFault> {
    let request = match op {
        SessionOp::Begin => {
            let (own, ttl) =
                (secret("secret", fields.expect("secret")?)?, ttl_or_default(fields.expect("lease_s")?)?);
            let [name, guard] = fields.named(["owner", "guard"])?;
            let guard = guard.map(|raw| secret("guard", raw)).transpose()?;
            return Ok(SessionRequest::Begin {
                secret: own,
                ttl,
                owner: name.map(owner).transpose()?,
                guard,
            });
        }
        SessionOp::List => {
            let proof = proof(fields.expect("session")?, fields.expect("secret")?)?;
            let [after] = fields.named(["after"])?;
            let token = |raw| {
                FencingToken::presented(whole("after", raw)?)
                    .map_err(|cause| LineFault::Token { field: "after", cause })
            };
            return Ok(SessionRequest::List(proof, after.map(token).transpose()?));
        }
        SessionOp::Keep => SessionRequest::Keep(proof(fields.expect("session")?, fields.expect("secret")?)?),
        SessionOp::End => SessionRequest::End(proof(fields.expect("session")?, fields.expect("secret")?)?),
        SessionOp::EndGuarded => SessionRequest::EndGuarded(secret("guard", fields.expect("guard")?)?),
    };
    fields.end()?;
    Ok(request)
}

/// Reads the fields `session=` and `secret=` of an acquire or a release.
pub(super) fn named_proof(id: Option<&str>, secret: Option<&str>) -> Result<Option<SessionProof>, LineFault> {
    let missing = |field| LineFault::Value {
        field,
        text: "the field is missing: expected session= and secret= together".to_owned(),
    };
    match (id, secret) {
        (None, None) => Ok(None),
        (Some(id), Some(secret)) => proof(id, secret).map(Some),
        (Some(_), None) => Err(missing("secret")),
        (None, Some(_)) => Err(missing("session")),
    }
}

fn proof(id: &str, own: &str) -> Result<SessionProof, LineFault> {
    let id = parse_session_id("session", &text("session", id)?).map_err(at("session"))?;
    Ok(SessionProof { id, secret: secret("secret", own)? })
}

fn secret(field: &'static str, raw: &str) -> Result<SessionSecret, LineFault> {
    parse_secret(field, &text(field, raw)?).map_err(at(field))
}

fn at(field: &'static str) -> impl FnOnce(Invalid) -> LineFault {
    move |invalid| {
        let text = if let Invalid::Value { text, .. } = invalid { text } else { invalid.to_string() };
        LineFault::Value { field, text }
    }
}

impl Writer<'_> {
    fn session_request(&mut self, request: &SessionRequest) {
        self.out.extend_from_slice(SessionOp::of(request).letter().as_bytes());
        match request {
            SessionRequest::Begin { secret, ttl, owner, guard } => {
                self.word(&secret_text(secret));
                self.ttl_or_default(*ttl);
                self.text_if(" owner=", owner.as_ref().map(Owner::as_str));
                self.text_if(" guard=", guard.as_ref().map(secret_text).as_deref());
            }
            SessionRequest::Keep(proof) | SessionRequest::End(proof) => self.proof([" ", " "], proof),
            SessionRequest::List(proof, after) => {
                self.proof([" ", " "], proof);
                self.text_if(" after=", after.map(|token| token.to_string()).as_deref());
            }
            SessionRequest::EndGuarded(guard) => self.word(&secret_text(guard)),
        }
    }

    /// Writes the id and the secret, each after its text in `before`.
    pub(super) fn proof(&mut self, before: [&str; 2], proof: &SessionProof) {
        self.text(before[0], &proof.id.to_string());
        self.text(before[1], &secret_text(&proof.secret));
    }
}
