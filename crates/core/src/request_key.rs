//! The identity of a request: what makes a retry the same request.

use crate::broken::broken;
use crate::maps::Tagged;
use core::fmt;
use kunci_types::{Caller, LeaseId, RequestId};
use triomphe::ThinArc;
use twox_hash::XxHash3_64;

/// The identity of a request: its caller and its request id.
///
/// Its order has no meaning and is the same everywhere: it compares a hash of the text first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestKey {
    hash: u64,
    /// The kind of caller, its name, and the request id. No part can contain the separator, a control character.
    text: ThinArc<(), u8>,
}

const UNPROVEN: u8 = b'o';
const PROVEN: u8 = b'c';
const SEPARATOR: char = '\n';
/// A text of up to this many bytes is put together without an allocation.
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

    pub(crate) fn from_log(text: &str) -> Self {
        Self::of_text(text.as_bytes())
    }

    fn of_text(bytes: &[u8]) -> Self {
        Self { hash: XxHash3_64::oneshot(bytes), text: ThinArc::from_header_and_slice((), bytes) }
    }

    pub(crate) fn as_str(&self) -> &str {
        core::str::from_utf8(&self.text.slice).unwrap_or_else(|_| broken("a text that isn't text"))
    }

    /// The length of its text, which counts for the policy's `state_bytes_max`.
    pub fn byte_count(&self) -> usize {
        self.text.slice.len()
    }

    /// The name of the caller, where authentication gave it.
    pub fn proven_caller(&self) -> Option<&str> {
        let is_proven = self.text.slice.first() == Some(&PROVEN);
        is_proven.then(|| core::str::from_utf8(self.caller().1).ok())?
    }

    /// Whether this is a request of `caller`.
    pub(crate) fn is_of(&self, caller: &Caller) -> bool {
        self.caller() == (kind_of(caller), caller.name().as_bytes())
    }

    /// What is kept of it once the request has ended.
    pub(crate) fn digest(&self) -> RequestDigest {
        let (kind, name) = self.caller();
        let more = XxHash3_64::oneshot_with_seed(self.hash, &self.text.slice) as u32;
        RequestDigest { hash: self.hash, more, caller: hash_of_caller(kind, name) }
    }

    /// The kind and the name of its caller.
    fn caller(&self) -> (u8, &[u8]) {
        let (kind, rest) = self.text.slice.split_first().unwrap_or((&UNPROVEN, &[]));
        (*kind, rest.split(|byte| char::from(*byte) == SEPARATOR).next().unwrap_or(rest))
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
