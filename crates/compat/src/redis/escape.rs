//! Writes any bytes as the text of a name, and reads them back.
//!
//! The text is the longest beginning of the bytes that a name can have, then a mark, and then the other bytes, percent-encoded. For
//! example, `jobs/\xff` becomes `jobs/%bytes:%FF`. So a right, a closure or a pattern for a prefix covers all keys with that prefix.
//! Stored keys have these names, so the format can't change.

use kunci_types::ResourceName;
use std::fmt::Write as _;

/// The signs that aren't encoded. They need no quotes in a shell or in JSON.
const KEPT_SIGNS: &[u8] = b"-_.:/{}@=+";

/// The beginning of `bytes` that needs no escape.
pub(super) fn valid_start(bytes: &[u8]) -> &str {
    ResourceName::valid_start(bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid()))
}

/// The text for `start` followed by `rest`. The encoded part can't contain the mark, so the last mark is the one that counts.
pub(super) fn escaped(start: &str, rest: &[u8]) -> String {
    let mut text = [start, ResourceName::ESCAPE_MARK].concat();
    for byte in rest {
        if byte.is_ascii_alphanumeric() || KEPT_SIGNS.contains(byte) {
            text.push(char::from(*byte));
        } else {
            _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// The bytes for a text of [`escaped`]. It also reads some texts that [`escaped`] wouldn't write.
pub(super) fn unescaped(text: &str) -> Option<Vec<u8>> {
    let (start, rest) = text.rsplit_once(ResourceName::ESCAPE_MARK)?;
    let mut parts = rest.split('%');
    let mut bytes = [start, parts.next()?].concat().into_bytes();
    for part in parts {
        let (digits, kept) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(kept.as_bytes());
    }
    Some(bytes)
}
