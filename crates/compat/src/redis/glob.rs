//! The patterns of `SCAN`, `KEYS` and `PSUBSCRIBE`: `*`, `?`, `[a-c]`, `[^a]`, and `\` before a byte that stands for itself.

use crate::redis::fault::{CommandFault, CommandResult};
use bytes::Bytes;
use kunci_types::ResourceName;

/// A pattern that is no longer than a name, which bounds the time to match it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Glob(Bytes);

impl Glob {
    pub(crate) const ALL: Self = Self(Bytes::from_static(b"*"));

    pub(crate) fn parse(pattern: &Bytes) -> CommandResult<Self> {
        if pattern.len() > ResourceName::BYTES_MAX {
            return Err(CommandFault::refused(format_args!(
                "the pattern has {} bytes: expected at most {}",
                pattern.len(),
                ResourceName::BYTES_MAX
            )));
        }
        Ok(Self(pattern.clone()))
    }

    pub(crate) fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// The bytes with which every match begins.
    pub(crate) fn prefix(&self) -> &[u8] {
        self.0.split(|byte| b"*?[\\".contains(byte)).next().unwrap_or_default()
    }

    /// Whether `text` matches. Only the last `*` is ever tried again, so no pattern takes exponential time.
    pub(crate) fn matches(&self, mut text: &[u8]) -> bool {
        let (mut pattern, mut last_star) = (&self.0[..], None);
        while let Some((byte, rest)) = text.split_first() {
            if let [b'*', after @ ..] = pattern {
                (pattern, last_star) = (after, Some((after, rest)));
            } else if let Some(after) = after_match(pattern, *byte) {
                (pattern, text) = (after, rest);
            } else if let Some((after, from)) = last_star {
                (pattern, text, last_star) = (after, from, from.get(1..).map(|next| (after, next)));
            } else {
                return false;
            }
        }
        pattern.iter().all(|byte| *byte == b'*')
    }
}

/// The rest of the pattern, if its first item matches `byte`.
fn after_match(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [] => None,
        [b'?', rest @ ..] => Some(rest),
        [b'[', b'^', class @ ..] => {
            Some(in_class(class, byte)).filter(|(is_in, _)| !is_in).map(|(_, rest)| rest)
        }
        [b'[', class @ ..] => Some(in_class(class, byte)).filter(|(is_in, _)| *is_in).map(|(_, rest)| rest),
        [b'\\', own, rest @ ..] | [own, rest @ ..] => (*own == byte).then_some(rest),
    }
}

/// Whether `byte` is in the class that `pattern` begins with, and what follows the class.
fn in_class(mut pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_in = false;
    loop {
        let (from, to, rest) = match pattern {
            [] => return (is_in, pattern),
            [b']', rest @ ..] => return (is_in, rest),
            [b'\\', own, rest @ ..] => (own, own, rest),
            [from, b'-', to, rest @ ..] => (from, to, rest),
            [own, rest @ ..] => (own, own, rest),
        };
        is_in |= (from.min(to)..=from.max(to)).contains(&&byte);
        pattern = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_has_wildcards_classes_and_escapes() {
        let matches = |pattern: &'static str| Glob(pattern.into()).matches(b"lock:a:*");
        for pattern in ["*", "lock:*", "*:\\*", "l*:?", "lock:a:***", "lock:[c-a]:[*]", "*[^b]:?", "*a*"] {
            assert!(matches(pattern), "{pattern}");
        }
        for pattern in ["", "lock", "*:a", "lock:?", "lock:a:*??", "lock:[^a]*", "lock:\\*", "lock:["] {
            assert!(!matches(pattern), "{pattern}");
        }
    }

    #[test]
    fn the_prefix_ends_before_the_first_sign() {
        for (pattern, prefix) in [("a/b*", "a/b"), ("a[bc]d", "a"), ("\\*", ""), ("é", "é")] {
            assert_eq!(Glob(pattern.into()).prefix(), prefix.as_bytes());
        }
    }
}
