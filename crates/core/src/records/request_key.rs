//! The identity of a request: what makes a retry the same request.

use crate::broken::broken;
use crate::maps::Tagged;
use core::cmp::Ordering;
use core::fmt;
use kunci_types::{Caller, LeaseId, RequestId, SecretHash};
use triomphe::ThinArc;
use twox_hash::XxHash3_64;

/// The identity of a request: its caller and its request id.
///
/// Its order has no meaning and is the same everywhere: it compares a hash of the text first.
#[derive(Clone)]
pub struct RequestKey {
    hash: u64,
    /// The kind of caller, its name, and the request id. No part can contain the separator, a control character.
    text: KeyText,
}

#[derive(Clone)]
enum KeyText {
    /// The length, and the bytes followed by zeros.
    Inline(u8, [u8; INLINE_BYTES_MAX]),
    Shared(ThinArc<(), u8>),
}

const UNPROVEN: u8 = b'o';
const PROVEN: u8 = b'c';
const SEPARATOR: char = '\n';
/// A text of up to this many bytes needs no allocation: enough for a UUID and a name of 24 bytes.
const INLINE_BYTES_MAX: usize = 62;
/// A text of up to this many bytes is put together on the stack.
const SHORT_BYTES_MAX: usize = 128;

impl RequestKey {
    /// The identity of `request_id` when `caller` uses it.
    pub fn new(caller: &Caller, request_id: &RequestId) -> Self {
        with_text(caller, request_id, Self::of_text)
    }

    /// The [tag](Tagged::tag) that [`RequestKey::new`] would have.
    pub(crate) fn tag_of(caller: &Caller, request_id: &RequestId) -> u32 {
        with_text(caller, request_id, XxHash3_64::oneshot) as u32
    }

    /// The identity of a transfer request. It belongs to the recipient, but the sender chooses the request id. The old lease's id
    /// is included, so that it can't collide with one of the recipient's own requests.
    pub(crate) fn of_transfer(to: &Caller, request_id: &RequestId, from: LeaseId) -> Self {
        let from = u128::from_be_bytes(*from.as_bytes());
        Self::from_log(&alloc::format!("{}{SEPARATOR}{from:x}", Self::new(to, request_id).as_str()))
    }

    /// The identity of a moved request whose caller has used its id in the new cell too. Its retries count as reuse of the id.
    pub(crate) fn renamed(&self, unique: u64) -> Self {
        Self::from_log(&alloc::format!("{}{SEPARATOR}{SEPARATOR}{unique:x}", self.as_str()))
    }

    /// The identity under which the end of the session with this secret is remembered. No caller's request has it.
    pub(crate) fn of_session(secret: SecretHash) -> Self {
        Self::from_log(&alloc::format!("s{SEPARATOR}{:x}", u128::from_be_bytes(*secret.as_bytes())))
    }

    pub(crate) fn from_log(text: &str) -> Self {
        Self::of_text(text.as_bytes())
    }

    fn of_text(bytes: &[u8]) -> Self {
        let mut inline = [0; INLINE_BYTES_MAX];
        let text = match inline.get_mut(..bytes.len()) {
            Some(room) => {
                room.copy_from_slice(bytes);
                KeyText::Inline(bytes.len() as u8, inline)
            }
            None => KeyText::Shared(ThinArc::from_header_and_slice((), bytes)),
        };
        Self { hash: XxHash3_64::oneshot(bytes), text }
    }

    fn bytes(&self) -> &[u8] {
        match &self.text {
            KeyText::Inline(length, bytes) => &bytes[..usize::from(*length)],
            KeyText::Shared(text) => &text.slice,
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        core::str::from_utf8(self.bytes()).unwrap_or_else(|_| broken("a text that isn't text"))
    }

    /// The length of its text, which counts for the policy's `state_bytes_max`.
    pub fn byte_count(&self) -> usize {
        self.bytes().len()
    }

    /// The name of the caller, where authentication gave it.
    pub fn proven_caller(&self) -> Option<&str> {
        let is_proven = self.bytes().first() == Some(&PROVEN);
        is_proven.then(|| core::str::from_utf8(self.caller().1).ok())?
    }

    /// Whether this is a request of `caller`.
    pub(crate) fn is_of(&self, caller: &Caller) -> bool {
        self.caller() == (kind_of(caller), caller.name().as_bytes())
    }

    /// What is kept of it once the request has ended.
    pub(crate) fn digest(&self) -> RequestDigest {
        let (kind, name) = self.caller();
        let more = XxHash3_64::oneshot_with_seed(self.hash, self.bytes()) as u32;
        RequestDigest { hash: self.hash, more, caller: hash_of_caller(kind, name) }
    }

    /// The kind and the name of its caller.
    fn caller(&self) -> (u8, &[u8]) {
        let (kind, rest) = self.bytes().split_first().unwrap_or((&UNPROVEN, &[]));
        (*kind, rest.split(|byte| *byte == SEPARATOR as u8).next().unwrap_or(rest))
    }
}

impl PartialEq for RequestKey {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for RequestKey {}

impl PartialOrd for RequestKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RequestKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.hash.cmp(&other.hash).then_with(|| self.bytes().cmp(other.bytes()))
    }
}

impl Tagged for RequestKey {
    fn tag(&self) -> u32 {
        self.hash as u32
    }
}

impl fmt::Debug for RequestKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Request ids stay out of logs: a reader could use one to take over the request.
        f.write_str("RequestKey(..)")
    }
}

/// A [`RequestKey`] in 16 bytes: 96 bits of hash, and 32 of the caller alone. So no choice of a request id gives the digest
/// of another caller's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestDigest {
    pub(crate) hash: u64,
    pub(crate) more: u32,
    pub(crate) caller: u32,
}

impl RequestDigest {
    pub(crate) fn is_of(self, caller: &Caller) -> bool {
        self.caller == hash_of_caller(kind_of(caller), caller.name().as_bytes())
    }

    pub(crate) fn bits(self) -> u128 {
        u128::from(self.caller) << 96 | u128::from(self.more) << 64 | u128::from(self.hash)
    }
}

/// Calls `with` with the text of a key.
fn with_text<T>(caller: &Caller, request_id: &RequestId, with: impl FnOnce(&[u8]) -> T) -> T {
    let name = caller.name();
    #[cfg(kunci_inject)]
    let name = crate::injected::name_in_requests(name);
    let parts = [&[kind_of(caller)], name.as_bytes(), &[SEPARATOR as u8], request_id.as_str().as_bytes()];
    let (mut text, mut length) = ([0; SHORT_BYTES_MAX], 0);
    for part in parts {
        let Some(room) = text.get_mut(length..length + part.len()) else { return with(&parts.concat()) };
        room.copy_from_slice(part);
        length += part.len();
    }
    with(&text[..length])
}

fn kind_of(caller: &Caller) -> u8 {
    match caller {
        Caller::Unproven(_) => UNPROVEN,
        Caller::Proven(_) => PROVEN,
    }
}

fn hash_of_caller(kind: u8, name: &[u8]) -> u32 {
    (XxHash3_64::oneshot(name) as u32) << 1 | u32::from(kind == PROVEN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_keeps_its_text_on_both_sides_of_the_inline_limit() {
        let texts =
            [INLINE_BYTES_MAX - 1, INLINE_BYTES_MAX, INLINE_BYTES_MAX + 1].map(|bytes| "o".repeat(bytes));
        for text in &texts {
            let key = RequestKey::from_log(text);
            assert_eq!((key.as_str(), key.byte_count()), (text.as_str(), text.len()));
            assert_eq!(texts.iter().filter(|other| RequestKey::from_log(other) == key).count(), 1);
        }
    }
}
