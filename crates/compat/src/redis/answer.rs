//! Redis responses, and their encoding in RESP2 and RESP3.

use bytes::Bytes;
use std::borrow::Cow;

/// The version of the protocol that a connection speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RespVersion {
    Two,
    Three,
}

/// One answer. Clients tell the types apart: `+OK` is not the text `OK`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RedisAnswer {
    Status(Cow<'static, str>),
    /// Begins with the prefix that clients match, such as `ERR`.
    Error(String),
    Integer(i64),
    Text(Bytes),
    Nil,
    /// Nil where a list is expected.
    NilList,
    List(Vec<Self>),
    /// Names and values, in turn.
    Map(Vec<Self>),
    /// What a subscriber is sent.
    Push(Vec<Self>),
}

impl RedisAnswer {
    pub(crate) const OK: Self = Self::status("OK");

    pub(crate) const fn status(text: &'static str) -> Self {
        Self::Status(Cow::Borrowed(text))
    }

    pub(crate) fn text(bytes: impl AsRef<[u8]>) -> Self {
        Self::Text(Bytes::copy_from_slice(bytes.as_ref()))
    }

    pub(crate) fn text_or_nil(bytes: Option<impl AsRef<[u8]>>) -> Self {
        bytes.map_or(Self::Nil, Self::text)
    }

    /// A count, a time or a flag.
    pub(crate) fn number(number: impl TryInto<i64>) -> Self {
        Self::Integer(number.try_into().unwrap_or(i64::MAX))
    }

    pub(crate) fn write(&self, version: RespVersion, out: &mut Vec<u8>) {
        match (self, version) {
            (Self::Status(text), _) => line(out, b'+', text),
            (Self::Error(text), _) => line(out, b'-', text),
            (Self::Integer(number), _) => line(out, b':', &number.to_string()),
            (Self::Text(bytes), _) => {
                line(out, b'$', &bytes.len().to_string());
                out.extend_from_slice(bytes);
                out.extend_from_slice(b"\r\n");
            }
            (Self::Nil | Self::NilList, RespVersion::Three) => line(out, b'_', ""),
            (Self::Nil, RespVersion::Two) => line(out, b'$', "-1"),
            (Self::NilList, RespVersion::Two) => line(out, b'*', "-1"),
            (Self::List(items) | Self::Map(items) | Self::Push(items), _) => {
                let (sign, count) = match (self, version) {
                    (Self::Map(_), RespVersion::Three) => (b'%', items.len() / 2),
                    (Self::Push(_), RespVersion::Three) => (b'>', items.len()),
                    _ => (b'*', items.len()),
                };
                line(out, sign, &count.to_string());
                items.iter().for_each(|item| item.write(version, out));
            }
        }
    }
}

/// A line break within `text` becomes a space, because a client would read what follows it as the next response.
fn line(out: &mut Vec<u8>, sign: u8, text: &str) {
    out.push(sign);
    out.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(answer: &RedisAnswer) -> [String; 2] {
        [RespVersion::Two, RespVersion::Three].map(|version| {
            let mut out = Vec::new();
            answer.write(version, &mut out);
            String::from_utf8(out).unwrap()
        })
    }

    #[test]
    fn nil_maps_and_pushes_differ_between_the_versions() {
        let items = vec![RedisAnswer::text("a"), RedisAnswer::Nil];
        assert_eq!(written(&RedisAnswer::NilList), ["*-1\r\n", "_\r\n"]);
        assert_eq!(written(&RedisAnswer::Map(items)), ["*2\r\n$1\r\na\r\n$-1\r\n", "%1\r\n$1\r\na\r\n_\r\n"]);
        assert_eq!(written(&RedisAnswer::Push(vec![RedisAnswer::OK])), ["*1\r\n+OK\r\n", ">1\r\n+OK\r\n"]);
    }

    #[test]
    fn an_error_is_one_line_whatever_it_quotes() {
        assert_eq!(written(&RedisAnswer::Error("ERR a\r\n+OK".into()))[0], "-ERR a  +OK\r\n");
    }
}
