//! Why a request line of the native protocol can't be parsed.

use super::coding::CodingFault;
use super::request::{Op, Subject, Tag};
use kunci_types::{InvalidText, InvalidToken};

/// A request line that can't be read, with the parts that could be read, which the response echoes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct BadLine {
    /// The operation and key, when both could be read.
    pub subject: Option<Subject>,
    /// The tag, when it could be read.
    pub tag: Option<Tag>,
    /// What is wrong.
    pub why: LineFault,
}

/// What is wrong with a line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineFault {
    /// Too many bytes before the end of the line.
    #[error(
        "the line is too long: expected at most 4096 bytes before its end, or 65536 for an acquire with any= before also="
    )]
    TooLong,
    /// The line of a pool, while the node is short of memory.
    #[error(
        "the node's memory for unfinished requests is used up, so a line can have only 4096 bytes: try again later"
    )]
    NoRoom,
    /// Nothing between two line ends.
    #[error("the line is empty: expected a request such as `A orders/42 30 60`")]
    Empty,
    /// The line isn't valid UTF-8.
    #[error("the line isn't UTF-8: percent-encode what is no text")]
    NotUtf8,
    /// A letter that is no operation.
    #[error(
        "the line begins with no operation: expected one of A, N, R, C, X, Q, B, K, I, F, G, H, P and a space"
    )]
    UnknownOp,
    /// The head of an HTTP request.
    #[error("this is the native protocol, not HTTP: a connection keeps the protocol that it began with")]
    Http,
    /// The line ended too early.
    #[error("{field} is missing: expected `{}`", .op.form())]
    Missing {
        /// The operation.
        op: Op,
        /// The name of the missing field.
        field: &'static str,
    },
    /// A field that this operation doesn't have.
    #[error("unknown field: expected `{}`, one space between fields, and the tag last", .op.form())]
    Unknown {
        /// The operation.
        op: Op,
    },
    /// A named field appears twice.
    #[error("{field} is there twice: expected it once at most")]
    Twice {
        /// Its name.
        field: &'static str,
    },
    /// A field isn't percent-encoded as it should be.
    #[error("{field}: {cause}")]
    Coding {
        /// The name of the field, as messages show it.
        field: &'static str,
        /// What is wrong.
        cause: CodingFault,
    },
    /// The field isn't a number of seconds.
    #[error(
        "{field} isn't a number of seconds: expected digits with at most three decimals, such as 30 or 0.5"
    )]
    Seconds {
        /// The name of the field, as messages show it.
        field: &'static str,
    },
    /// The field isn't a whole number.
    #[error("{field} isn't a whole number: expected digits without leading zeros")]
    Number {
        /// The name of the field, as messages show it.
        field: &'static str,
    },
    /// A text, such as a name or an id, has a wrong length or a character that isn't allowed.
    #[error("{field}: {cause}")]
    Text {
        /// The name of the field, as messages show it.
        field: &'static str,
        /// What is wrong with it, and at which byte.
        cause: InvalidText,
    },
    /// A value that isn't possible, or not together with the others.
    #[error("{field}: {text}")]
    Value {
        /// The name of the field, as messages show it.
        field: &'static str,
        /// What was found and what was expected.
        text: String,
    },
    /// A number outside the range of fencing tokens.
    #[error("{field}: {cause}")]
    Token {
        /// The name of the field, as messages show it.
        field: &'static str,
        /// What is wrong with it.
        cause: InvalidToken,
    },
}

impl LineFault {
    /// Whether the line itself is broken, and not just a value in it: a client that sends many such lines doesn't
    /// speak this protocol.
    pub fn breaks_grammar(&self) -> bool {
        !matches!(self, Self::Text { .. } | Self::Value { .. } | Self::Token { .. })
    }

    /// Whether the connection must be closed, because the line begins an HTTP request. A web page can make a browser send
    /// HTTP with any body to any port, so the lines that follow must not be run as requests.
    pub fn ends_connection(&self) -> bool {
        matches!(self, Self::Http)
    }

    /// The field at fault, by its name in the grammar.
    pub fn field(&self) -> Option<&'static str> {
        match self {
            Self::TooLong
            | Self::NoRoom
            | Self::Empty
            | Self::NotUtf8
            | Self::UnknownOp
            | Self::Http
            | Self::Unknown { .. } => None,
            Self::Missing { field, .. }
            | Self::Twice { field }
            | Self::Coding { field, .. }
            | Self::Seconds { field }
            | Self::Number { field }
            | Self::Text { field, .. }
            | Self::Value { field, .. }
            | Self::Token { field, .. } => Some(field),
        }
    }
}
