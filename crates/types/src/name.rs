//! Resource names and metadata, and the rules for text that they share with ids.
//!
//! A name is accepted as it is or refused. It is never rewritten. Names and ids of up to 23 bytes need no allocation.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use smol_str::SmolStr;
use unicode_normalization::{UnicodeNormalization, is_nfc};

/// Why a text can't be a name, an owner or a request id; byte positions count from 0.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidText {
    /// Nothing was given.
    #[error("{what} is empty: expected 1 to {max} bytes")]
    Empty {
        /// The kind of text, such as `resource name`.
        what: &'static str,
        /// The most bytes it may have.
        max: usize,
    },
    /// Too many bytes.
    #[error("{what} has {bytes} bytes: expected at most {max}")]
    TooLong {
        /// The kind of text, such as `resource name`.
        what: &'static str,
        /// How many bytes were found.
        bytes: usize,
        /// The most bytes it may have.
        max: usize,
    },
    /// A control character.
    #[error("{what} has a control character at byte {at}: remove it")]
    Control {
        /// The kind of text, such as `resource name`.
        what: &'static str,
        /// The byte at which the character begins.
        at: usize,
    },
    /// White space at an end.
    #[error("{what} begins or ends with white space at byte {at}: trim it")]
    EdgeSpace {
        /// The kind of text, such as `resource name`.
        what: &'static str,
        /// The byte at which the white space begins.
        at: usize,
    },
    /// Not in Unicode normalization form C.
    #[error("{what} is not in Unicode NFC at byte {at}: normalize it before sending")]
    NotNfc {
        /// The kind of text, such as `resource name`.
        what: &'static str,
        /// The first byte at which the normalized text would differ.
        at: usize,
    },
    /// Text where 22 characters of unpadded base64url were expected.
    #[error("lease id is malformed: expected 22 characters of unpadded base64url as given with the grant")]
    NotALeaseId,
    /// An identity that doesn't begin with `dns:`, `uri:` or `email:`.
    #[error("identity has no kind: expected dns:, uri: or email: and a name, as in dns:report.jobs.corp")]
    NotAnIdentity,
    /// Something else than hexadecimal digits.
    #[error("{what} is malformed: expected {digits} hexadecimal digits in lower case")]
    NotHex {
        /// The kind of text, such as `resource name`.
        what: &'static str,
        /// How many digits were expected.
        digits: usize,
    },
}

/// Checks `text` against the rules that names, owners and request ids share.
pub(crate) fn check(what: &'static str, text: &str, max: usize) -> Result<(), InvalidText> {
    if text.is_empty() {
        return Err(InvalidText::Empty { what, max });
    }
    if text.len() > max {
        return Err(InvalidText::TooLong { what, bytes: text.len(), max });
    }
    // Almost every name is of these bytes alone, and this loop is vectorized.
    if text.bytes().fold(true, |is_plain, byte| is_plain & byte.is_ascii_graphic()) {
        return Ok(());
    }
    if let Some((at, _)) = text.char_indices().find(|(_, c)| c.is_control()) {
        return Err(InvalidText::Control { what, at });
    }
    if text.starts_with(char::is_whitespace) {
        return Err(InvalidText::EdgeSpace { what, at: 0 });
    }
    if text.ends_with(char::is_whitespace) {
        return Err(InvalidText::EdgeSpace { what, at: text.trim_end().len() });
    }
    check_nfc(what, text)
}

fn check_nfc(what: &'static str, text: &str) -> Result<(), InvalidText> {
    // ASCII is always in NFC.
    if text.is_ascii() {
        return Ok(());
    }
    let mut given = text.chars();
    let mut at = 0;
    for wanted in text.nfc() {
        match given.next() {
            Some(found) if found == wanted => at += found.len_utf8(),
            _ => return Err(InvalidText::NotNfc { what, at }),
        }
    }
    if given.next().is_some() {
        return Err(InvalidText::NotNfc { what, at });
    }
    Ok(())
}

/// Gives a text type its limit, and the functions that need no check.
macro_rules! stored_text {
    ($name:ident, $bytes_max:literal) => {
        impl $name {
            /// The most bytes it may have.
            pub const BYTES_MAX: usize = $bytes_max;

            /// Wraps a text from the replicated log without checking it. It was checked before it entered the log.
            ///
            /// Unicode's tables grow, so a text that one release accepted must not be checked again by another.
            #[inline]
            pub fn from_log(text: &str) -> Self {
                Self(text.into())
            }

            /// The text as it was given.
            #[inline]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }
    };
}
pub(crate) use stored_text;

/// Like `stored_text`, and adds a `parse` that applies the rules of [`check`].
macro_rules! checked_text {
    ($name:ident, $what:literal, $bytes_max:literal) => {
        $crate::name::stored_text!($name, $bytes_max);

        impl $name {
            /// Checks and wraps a text.
            ///
            /// # Errors
            ///
            /// [`InvalidText`] if it is empty or too long, has a control character or white space at an end, or
            /// isn't in Unicode NFC.
            pub fn parse(text: &str) -> Result<Self, InvalidText> {
                $crate::name::check($what, text, Self::BYTES_MAX)?;
                Ok(Self(text.into()))
            }
        }
    };
}
pub(crate) use checked_text;

/// Name of what is locked: 1 to 256 bytes of UTF-8 in NFC, no control characters, no white space at its ends.
///
/// Compared byte by byte: case counts, and `orders` and `orders/42` are unrelated.
///
/// # Example
/// ```
/// use kunci_types::ResourceName;
/// let name = ResourceName::parse("orders/42").unwrap();
/// assert_eq!(name.namespace().as_str(), "orders");
/// assert_eq!(
///     ResourceName::parse("a\u{7}b").unwrap_err().to_string(),
///     "resource name has a control character at byte 1: remove it"
/// );
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourceName(SmolStr);

checked_text!(ResourceName, "resource name", 256);

impl ResourceName {
    /// In the name of a Redis key that is no valid name itself, this stands before the bytes that are escaped.
    pub const ESCAPE_MARK: &str = "%bytes:";
    /// The most bytes of such a name: enough for a key of 1 KiB in which every byte is escaped.
    pub const ESCAPED_BYTES_MAX: usize = 3_100;

    /// Checks and wraps a name that a list of locks may show. Unlike [`Self::parse`], it also takes the long name of a Redis
    /// key, which can be read, closed and forced, but not acquired.
    ///
    /// # Errors
    ///
    /// As [`Self::parse`].
    pub fn parse_listed(text: &str) -> Result<Self, InvalidText> {
        let max = if text.contains(Self::ESCAPE_MARK) { Self::ESCAPED_BYTES_MAX } else { Self::BYTES_MAX };
        check("resource name", text, max).map(|()| Self(text.into()))
    }

    /// The longest beginning of a text with which a name could begin, if names had any length.
    pub fn valid_start(text: &str) -> &str {
        let text = text.split(char::is_control).next().filter(|_| !text.starts_with(char::is_whitespace));
        let text = text.unwrap_or_default();
        if is_nfc(text) {
            return text;
        }
        // Each beginning of a text in NFC is in NFC too.
        let ends: Vec<usize> = text.char_indices().map(|(end, _)| end).collect();
        &text[..ends[ends.partition_point(|end| is_nfc(&text[..*end])) - 1]]
    }

    /// The part before the first `/`, or the whole name.
    pub fn namespace(&self) -> Namespace {
        Namespace(self.namespace_str().into())
    }

    /// The text of its namespace, as a key for maps by namespace.
    pub fn namespace_str(&self) -> &str {
        // For a short name, this loop is faster than `str::find`, which has a setup cost.
        let name = self.as_str();
        name.bytes().position(|byte| byte == b'/').map_or(name, |slash| &name[..slash])
    }
}

/// The part of a resource name before its first `/`. Quotas and permissions are given to namespaces.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Namespace(SmolStr);

impl Borrow<str> for ResourceName {
    #[inline]
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for Namespace {
    #[inline]
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Namespace {
    /// The namespace's text, possibly empty (for names that begin with `/`).
    #[inline]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Free text of a lease, shown to every client that may read the lock: up to 1 KiB of UTF-8.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Metadata(Arc<str>);

stored_text!(Metadata, 1024);

impl Metadata {
    /// Checks and wraps metadata.
    ///
    /// # Errors
    ///
    /// [`InvalidText::TooLong`] if it has more than [`Metadata::BYTES_MAX`] bytes.
    pub fn parse(text: &str) -> Result<Self, InvalidText> {
        if text.len() > Self::BYTES_MAX {
            return Err(InvalidText::TooLong { what: "metadata", bytes: text.len(), max: Self::BYTES_MAX });
        }
        Ok(Self(text.into()))
    }
}

macro_rules! shown_as_text {
    ($($name:ident),*) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }
        impl From<$name> for String {
            fn from(text: $name) -> String {
                (*text.0).to_owned()
            }
        }
    )*};
}
pub(crate) use shown_as_text;

shown_as_text!(ResourceName, Namespace, Metadata);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_at_fault_is_refused_with_the_position() {
        let fault = |text: &str| ResourceName::parse(text).unwrap_err();
        assert!(matches!(fault(""), InvalidText::Empty { .. }));
        assert!(matches!(fault(&"a".repeat(257)), InvalidText::TooLong { bytes: 257, .. }));
        assert!(matches!(fault("ab\u{0}c"), InvalidText::Control { at: 2, .. }));
        assert!(matches!(fault("é\u{85}"), InvalidText::Control { at: 2, .. }));
        assert!(matches!(fault(" a"), InvalidText::EdgeSpace { at: 0, .. }));
        assert!(matches!(fault("ab\u{3000}"), InvalidText::EdgeSpace { at: 2, .. }));
        assert!(matches!(fault("x/e\u{301}"), InvalidText::NotNfc { at: 2, .. }));
    }

    #[test]
    fn names_at_their_limits_are_taken_as_they_are() {
        for text in ["a", "orders/42", "é", "a b", &"z".repeat(256)] {
            assert_eq!(ResourceName::parse(text).unwrap().as_str(), text);
        }
    }

    #[test]
    fn the_namespace_ends_at_the_first_slash() {
        let namespace = |text: &str| String::from(ResourceName::parse(text).unwrap().namespace());
        assert_eq!(namespace("orders/42/x"), "orders");
        assert_eq!(namespace("orders"), "orders");
        assert_eq!(namespace("/x"), "");
    }
}
