//! The identity of a request: what makes a retry the same request.

use crate::broken::broken;
use crate::maps::HashOrdered;
use alloc::string::String;
use core::fmt;
use kunci_types::{Caller, LeaseId, RequestId};
use triomphe::ThinArc;
use twox_hash::XxHash3_64;

/// The identity of a request: its caller and its request id.
///
/// Its order has no meaning and is the same everywhere: it compares a hash of the text first, so that a look-up among
/// millions compares adjacent numbers instead of following a pointer at every step.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestKey {
    hash: u64,
    /// The kind of caller, its name, and the request id. No part can contain the separator, a control character.
    text: ThinArc<(), u8>,
}

const UNPROVEN: u8 = b'o';
const PROVEN: u8 = b'c';
const SEPARATOR: char = '\n';

impl RequestKey {
    /// The identity of `request_id` when `caller` uses it.
    pub fn new(caller: &Caller, request_id: &RequestId) -> Self {
        let name = caller.name();
        #[cfg(kunci_plants)]
        let name = crate::planted::name_in_requests(name);
        let mut text = String::with_capacity(2 + name.len() + request_id.as_str().len());
        text.push(kind_of(caller).into());
        text.push_str(name);
        text.push(SEPARATOR);
        text.push_str(request_id.as_str());
        Self::from_log(&text)
    }

    /// The identity of a transfer. It belongs to the recipient, but another caller chooses it. With the old lease's id in
    /// it, it can't be one of the recipient's own requests.
    pub(crate) fn of_transfer(to: &Caller, request_id: &RequestId, from: LeaseId) -> Self {
        let from = u128::from_be_bytes(*from.as_bytes());
        Self::from_log(&alloc::format!("{}{SEPARATOR}{from:x}", Self::new(to, request_id).as_str()))
    }

    pub(crate) fn from_log(text: &str) -> Self {
        let bytes = text.as_bytes();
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

impl HashOrdered for RequestKey {
    fn order_bits(&self) -> u64 {
        self.hash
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

fn kind_of(caller: &Caller) -> u8 {
    match caller {
        Caller::Unproven(_) => UNPROVEN,
        Caller::Proven(_) => PROVEN,
    }
}

fn hash_of_caller(kind: u8, name: &[u8]) -> u32 {
    (XxHash3_64::oneshot(name) as u32) << 1 | u32::from(kind == PROVEN)
}
