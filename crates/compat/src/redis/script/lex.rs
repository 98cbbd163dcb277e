//! Splits a script into tokens: words, numbers, strings and operators.

use super::value::number_of;
use super::{check_text, unreadable};
use crate::redis::fault::{CommandResult, shown};
use bytes::Bytes;
use std::fmt;

/// Operators and punctuation. Longer ones come first, so that `<=` isn't read as `<`.
const SIGNS: [&str; 24] = [
    "==", "~=", "<=", ">=", "..", "<", ">", "=", "+", "-", "*", "/", "%", "#", "(", ")", "[", "]", "{", "}",
    ",", ";", ".", ":",
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum LuaToken<'a> {
    /// A name, a keyword or a sign.
    Word(&'a str),
    Number(f64),
    /// What stands between the quotes.
    Text(&'a [u8]),
    End,
}

impl fmt::Display for LuaToken<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Word(word) => write!(f, "'{}'", shown(word.as_bytes())),
            Self::Number(_) => f.write_str("a number"),
            Self::Text(_) => f.write_str("a text"),
            Self::End => f.write_str("the end"),
        }
    }
}

/// Each token with its line; the last one is [`LuaToken::End`].
pub(super) fn tokens(mut rest: &[u8]) -> CommandResult<Vec<(LuaToken<'_>, usize)>> {
    let (mut tokens, mut line) = (Vec::new(), 1);
    while !rest.is_empty() {
        let (token, length) = first(rest, line)?;
        tokens.extend(token.map(|token| (token, line)));
        line += rest[..length].iter().filter(|byte| **byte == b'\n').count();
        rest = &rest[length..];
    }
    tokens.push((LuaToken::End, line));
    Ok(tokens)
}

/// The bytes that a [`LuaToken::Text`] stands for.
pub(super) fn unescaped(quoted: &[u8], line: usize) -> CommandResult<Bytes> {
    let (mut text, mut bytes) = (Vec::new(), quoted.iter());
    while let Some(&byte) = bytes.next() {
        text.push(match (byte == b'\\').then(|| bytes.next()).flatten() {
            None => byte,
            Some(b'n') => b'\n',
            Some(b'r') => b'\r',
            Some(b't') => b'\t',
            Some(same @ (b'\\' | b'"' | b'\'')) => *same,
            Some(other) => {
                return Err(unreadable(
                    line,
                    format_args!("the escape \\{} isn't known", other.escape_ascii()),
                ));
            }
        });
    }
    check_text(text.len())?;
    Ok(text.into())
}

/// The token at the start of `rest`, unless it is space or a comment, and its length.
fn first(rest: &[u8], line: usize) -> CommandResult<(Option<LuaToken<'_>>, usize)> {
    let span = |holds: fn(u8) -> bool| rest.iter().take_while(|byte| holds(**byte)).count();
    Ok(match rest {
        [space, ..] if space.is_ascii_whitespace() => (None, 1),
        [b'-', b'-', b'[', b'[', ..] => {
            let end = rest.windows(2).position(|pair| pair == b"]]");
            (None, end.ok_or_else(|| unreadable(line, "a comment has no end"))? + 2)
        }
        [b'-', b'-', b'[', b'=', ..] => return Err(unreadable(line, "'--[=' isn't known: use '--[['")),
        [b'-', b'-', ..] => (None, span(|byte| !matches!(byte, b'\n' | b'\r'))),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            let digits = &rest[..span(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_'))];
            let malformed = || unreadable(line, format_args!("'{}' is no number", shown(digits)));
            (Some(LuaToken::Number(number_of(digits).ok_or_else(malformed)?)), digits.len())
        }
        [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => {
            let word = &rest[..span(|byte| byte.is_ascii_alphanumeric() || byte == b'_')];
            (Some(LuaToken::Word(str::from_utf8(word).unwrap_or_default())), word.len())
        }
        [quote @ (b'"' | b'\''), ..] => {
            let mut end = 1;
            loop {
                match rest.get(end) {
                    None | Some(b'\n' | b'\r') => return Err(unreadable(line, "a text has no end")),
                    Some(byte) if byte == quote => break (Some(LuaToken::Text(&rest[1..end])), end + 1),
                    Some(byte) => end += if *byte == b'\\' { 2 } else { 1 },
                }
            }
        }
        _ => {
            let sign = SIGNS.iter().find(|sign| rest.starts_with(sign.as_bytes()));
            let unknown = || unreadable(line, format_args!("the sign '{}' isn't known", shown(&rest[..1])));
            let sign = sign.ok_or_else(unknown)?;
            (Some(LuaToken::Word(sign)), sign.len())
        }
    })
}
